"""The pair's claim in etcd, and the rules for changing it. No I/O.

A caller reads the claim, then DRBD's state, and writes the result only if the claim is still the same. Then a
primary that loses its peer in between either finds the new claim, or makes the write fail.
"""

from __future__ import annotations

from dataclasses import dataclass

from bulkhead.node.errors import Refusal
from bulkhead.node.filers.state import DETACHED, INCONSISTENT, OUTDATED, PRIMARY, UP_TO_DATE, FilerState


@dataclass(frozen=True)
class Claim:
    primary: str  # the only host that may serve, and continue without its peer
    stale: str = ""  # the host that may lack acknowledged writes

    def __str__(self) -> str:
        return f"{self.primary} as the primary" + (f", and {self.stale} as stale" if self.stale else "")


@dataclass(frozen=True)
class Member:
    name: str
    peer: str
    is_first: bool  # it starts as the primary

    def may_run_alone(self, claim: Claim | None) -> bool:
        return claim is not None and claim.primary == self.name and claim.stale != self.name

    @property
    def alone(self) -> Claim:
        return Claim(self.name, stale=self.peer)

    def revised(self, claim: Claim | None, state: FilerState) -> Claim | None:
        """The claim with what this host has observed."""
        if claim is None:  # a new pair, or a new etcd
            is_idle = state.in_sync and state.peer_role != PRIMARY
            if not ((state.is_primary and not state.is_suspended) or (is_idle and self.is_first)):
                return None
            claim = Claim(self.name)
        # A standby can believe that it is connected when the primary has already continued without it.
        if claim.stale and not (claim.primary == self.name and state.is_connected):
            return claim
        if state.in_sync:
            return Claim(claim.primary)
        if state.disk in DETACHED and state.peer_disk == UP_TO_DATE:
            return Claim(claim.primary, stale=self.name)
        if state.disk == UP_TO_DATE and state.peer_disk in (*DETACHED, INCONSISTENT, OUTDATED):
            return Claim(claim.primary, stale=self.peer)
        return claim

    def taken_over(self, claim: Claim | None, state: FilerState, *, accept_data_loss: bool = False) -> Claim:
        """The claim that makes this host the primary. Raises Refusal if writes could be lost."""
        if state.synced_percent is not None and not state.has_usable_disk:
            raise Refusal(f"it is resynchronizing ({state.synced_percent}%)")
        if not (state.has_usable_disk or state.disk == OUTDATED):
            raise Refusal(f"it has no complete copy (DRBD's disk is {state.disk})")
        if accept_data_loss and not state.is_connected:
            return self.alone
        if claim is None:
            raise StaleError("etcd has no record of which copy is current")
        if state.disk == OUTDATED or claim.stale not in ("", self.peer):
            raise StaleError(f"its copy is stale, because {self.peer} has continued without it")
        return Claim(self.name, claim.stale)


class StaleError(Refusal):
    """The copy is intact, but may lack acknowledged writes."""

    code = 4
