"""Filers, which may have the only copy of a volume: how they restart, join and leave."""

from collections.abc import Collection, Mapping, Sequence

from bulkhead.config.filers import PAIR_UNITS, Pair, pairs_of
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.node.filers.state import UP_TO_DATE, FilerState
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.membership import Membership
from bulkhead.operations.skeleton.service import (
    START_SECONDS,
    STATUS,
    LiveTier,
    Report,
    Service,
    UnitService,
    wait_until_passes,
)
from bulkhead.operations.tiers.filer_pairs import Pairs

NOTICE = "Requests and tasks that use a filer's volumes wait while it restarts."
_SWITCH_NOTICE = "Requests and tasks that use a pair's volume wait while its standby takes over."
_PROGRESS_SECONDS = 30.0


class Filers(Membership):
    group = "filers"
    minimum = 0
    more_units = ("volume-backup*", *PAIR_UNITS)

    @property
    def _pairs(self) -> Mapping[str, Pair]:
        return pairs_of(self.survey.inventory.variables.get("volumes"))

    def _volumes(self, filers: Collection[str]) -> dict[str, str]:
        """The states of their volumes, by id."""
        return {
            volume["id"]: volume.get("state", "")
            for volume in self.survey.inventory.variables.get("volumes") or []
            if volume.get("filer") in filers or volume.get("peer") in filers
        }

    def _state(self, name: str) -> FilerState:
        node = self.survey.nodes.get(name)
        return (node and node.filer_pair) or FilerState()

    def serves(self, name: str) -> bool:
        return self._state(name).is_primary if name in self._pairs else super().serves(name)

    def check_inventory(self, leaving: Collection[str]) -> None:
        for name in leaving:
            if (pair := self._pairs.get(name)) and not pair.is_retired:
                raise RefusedError(
                    f"{name} is in the pair of {pair.volume}, which needs two filers.",
                    hint=f"To exchange the machine, run: bulkhead host.replace {name}",
                )
        self.check_data(leaving)
        if volumes := self._volumes(leaving):
            raise RefusedError(
                f"The inventory has retired volumes on {listed(leaving)}: {listed(volumes)}.",
                hint="Delete them from `volumes`, then run this command again.",
            )

    def check_data(self, leaving: Collection[str]) -> None:
        last = [name for name in leaving if not self._has_current_peer(name, leaving)]
        if volumes := [name for name, state in self._volumes(last).items() if state != "retired"]:
            raise RefusedError(
                f"{listed(last)} has the only copy of the volumes {listed(volumes)}.",
                hint="Its peer must be in sync, or have taken over (filers.failover). Check: bulkhead status"
                if last[0] in self._pairs
                else f"Move their repositories (bulkhead volumes.evacuate {volumes[0]}), set "
                "`state: retired`, and converge.",
            )

    def _has_current_peer(self, name: str, leaving: Collection[str]) -> bool:
        if name not in self._pairs or (peer := self._pairs[name].peer_of(name)) in leaving:
            return False
        state = self._state(peer)
        return state.in_sync or (state.is_serving and state.disk == UP_TO_DATE)

    def after_join(self, name: str) -> list[str]:
        if not self._volumes([name]) or (name in self._pairs and self._has_current_peer(name, [name])):
            return []
        return [f"If the disks of {name} were lost too, restore its volumes: bulkhead volumes.restore --help"]


class _FilerService(UnitService):
    """The primary of a pair hands over its volume. A single filer has no drain."""

    def __init__(self, tier: LiveTier, remote: Pairs) -> None:
        super().__init__(tier.record, tier.hosts, remote)
        self._remote = remote
        self._pairs = pairs_of(tier.inventory.cluster.variables.get("volumes"))

    def _state(self, host: str) -> FilerState:
        return self._remote.states([host]).get(host, FilerState())

    def order(self) -> list[str]:
        states = self._remote.states(host for host in self.hosts if host in self._pairs)
        return sorted(self.hosts, key=lambda host: host in states and states[host].is_primary)

    def check(self, hosts: Sequence[str]) -> list[str]:
        super().check(hosts)
        single = [NOTICE] if any(host not in self._pairs for host in hosts) else []
        has_primary = any(host in self._pairs and self._state(host).is_primary for host in hosts)
        return single + ([_SWITCH_NOTICE] if has_primary else [])

    def require_spare(self, host: str) -> None:
        if not (pair := self._pairs.get(host)):
            return
        peer = pair.peer_of(host)
        state = self._state(peer) if peer in self.hosts else FilerState()
        if not (state.disk == UP_TO_DATE and (state.is_serving or state.is_connected)):
            raise RefusedError(
                f"{pair.volume} needs {host}, because {peer} is down or not in sync.", hint=STATUS
            )

    def leave(self, host: str, report: Report) -> None:
        # Asks the peer: a primary that misses one poll must not pass for the standby.
        if (pair := self._pairs.get(host)) and not self._state(pair.peer_of(host)).is_serving:
            report(f"switching {pair.volume} over to {pair.peer_of(host)}")
            self._remote.claim(pair, pair.peer_of(host))
            self._remote.wait_until_served(pair, pair.peer_of(host), report)

    def rejoin(self, host: str, report: Report) -> None:
        """A resync has no deadline: a full one can take hours."""
        if host not in self._pairs:
            return

        def require_connected() -> None:
            if not ((state := self._state(host)).in_sync or state.synced_percent is not None):
                raise RefusedError("it does not replicate with its peer.", hint=STATUS)

        while True:
            wait_until_passes(require_connected, host, START_SECONDS)
            state = poll_until(
                lambda: self._state(host), lambda own: own.in_sync, seconds=_PROGRESS_SECONDS, poll_seconds=2
            )
            if state.in_sync:
                return
            if state.synced_percent is not None:
                report(f"resynchronizing {self._pairs[host].volume}: {state.synced_percent}%")

    def wait_healthy(self, host: str) -> None:
        def require_in_sync() -> None:
            if not self._state(host).in_sync:
                raise RefusedError("it is not in sync with its peer.", hint=STATUS)

        if host in self._pairs:
            wait_until_passes(require_in_sync, host, START_SECONDS)
        else:
            super().wait_healthy(host)


def service(tier: LiveTier) -> Service:
    if not pairs_of(tier.inventory.cluster.variables.get("volumes")):
        return tier.without_drain(NOTICE)
    return _FilerService(tier, Pairs(*tier.access))
