"""The rules of a pair's claim, alone and in random interleavings with a model of DRBD."""

import random
from collections.abc import Iterator
from dataclasses import dataclass, replace

import pytest

from bulkhead.node.errors import Refusal
from bulkhead.node.filers.claim import Claim, Member, StaleError
from bulkhead.node.filers.state import FilerState, parse

A, B = Member("a", "b", is_first=True), Member("b", "a", is_first=False)
PRIMARY = FilerState("Connected", "Primary", "Secondary", "UpToDate", "UpToDate")
STANDBY = FilerState("Connected", "Secondary", "Primary", "UpToDate", "UpToDate")
IDLE = replace(STANDBY, peer_role="Secondary")
BOOTED = FilerState("WFConnection", "Secondary", "Unknown", "Consistent", "DUnknown")
FROZEN = FilerState("WFConnection", "Primary", "Unknown", "UpToDate", "DUnknown", is_suspended=True)


@pytest.mark.parametrize(
    ("line", "state"),
    [
        ("", FilerState()),
        (" 0: cs:Unconfigured", FilerState()),
        (" 0: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----", PRIMARY),
        (" 0: cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C s-----", FROZEN),
        (
            " 0: cs:StandAlone ro:Primary/Unknown ds:UpToDate/DUnknown   s-----",
            replace(FROZEN, connection="StandAlone"),
        ),
        (
            " 0: cs:SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate C r-----\n sync'ed:  7.1%",
            replace(STANDBY, connection="SyncTarget", disk="Inconsistent", synced_percent=7),
        ),
    ],
)
def test_state_is_parsed(line: str, state: FilerState) -> None:
    assert parse(f"version: 8.4.11 (api:1/proto:86-101)\n{line}\n") == state


@pytest.mark.parametrize(
    ("member", "before", "state", "after"),
    [
        (A, Claim("a", "b"), PRIMARY, Claim("a")),
        (B, Claim("a", "b"), STANDBY, Claim("a", "b")),
        (A, Claim("a"), replace(PRIMARY, peer_disk="Diskless"), Claim("a", "b")),
        (A, Claim("a", "b"), replace(PRIMARY, disk="Diskless"), Claim("a", "a")),
        (B, Claim("a"), replace(STANDBY, peer_disk="Diskless"), Claim("a", "a")),
        (A, Claim("a"), replace(FROZEN, is_suspended=False, peer_disk="Outdated"), Claim("a", "b")),
        (A, Claim("a"), FROZEN, Claim("a")),
        (B, None, PRIMARY, Claim("b")),
        (A, None, IDLE, Claim("a")),
        (B, None, IDLE, None),
        (A, None, STANDBY, None),
        (A, None, BOOTED, None),
        (A, None, FROZEN, None),
    ],
)
def test_claim_follows_what_a_host_observes(
    member: Member, before: Claim | None, state: FilerState, after: Claim | None
) -> None:
    assert member.revised(before, state) == after


@pytest.mark.parametrize(
    ("claim", "state"),
    [
        (Claim("a", "b"), BOOTED),
        (Claim("a", "former name"), BOOTED),
        (Claim("a"), replace(BOOTED, disk="Outdated")),
        (None, BOOTED),
    ],
)
def test_stale_copy_takes_over_only_if_the_loss_is_accepted(claim: Claim | None, state: FilerState) -> None:
    with pytest.raises(StaleError):
        B.taken_over(claim, state)
    assert B.taken_over(claim, state, accept_data_loss=True) == Claim("b", "a")


@pytest.mark.parametrize("disk", ["Inconsistent", "Diskless", "Unknown"])
def test_incomplete_copy_never_takes_over(disk: str) -> None:
    with pytest.raises(Refusal, match="no complete copy"):
        B.taken_over(Claim("a"), replace(BOOTED, disk=disk), accept_data_loss=True)


@dataclass
class Host:
    member: Member
    is_primary: bool = False
    is_connected: bool = True  # its own belief
    is_alone: bool = False  # DRBD has the handler's permission
    is_current: bool = True  # it has every acknowledged write
    connections: int = 0


class World:
    """Each action is a generator, and any other can run where it yields."""

    def __init__(self) -> None:
        self.hosts = {"a": Host(A, is_primary=True), "b": Host(B)}
        self.claim, self.revision = Claim("a"), 0
        self.writers: set[str] = set()

    def peer(self, host: Host) -> Host:
        return self.hosts[host.member.peer]

    def state(self, host: Host) -> FilerState:
        if host.is_connected:
            return PRIMARY if host.is_primary else STANDBY
        if host.is_alone:
            return replace(FROZEN, is_suspended=False, peer_disk="Outdated")
        return FROZEN if host.is_primary else BOOTED

    def swap(self, revision: int, claim: Claim) -> bool:
        if revision != self.revision:
            return False
        self.claim, self.revision = claim, revision + 1
        return True

    def write(self, host: Host) -> Iterator[None]:
        if host.is_primary and (host.is_alone or (host.is_connected and self.peer(host).is_connected)):
            assert host.is_current, "a stale copy serves"
            self.peer(host).is_current &= not host.is_alone
            self.writers.add(host.member.name)
        yield

    def lose_peer(self, host: Host) -> Iterator[None]:
        host.is_connected = False
        yield

    def reconnect(self, host: Host) -> Iterator[None]:
        both = (host, self.peer(host))
        if not any(own.is_connected or (own.is_primary and not own.is_current) for own in both):
            for own in () if all(own.is_primary for own in both) else both:
                own.is_connected, own.is_alone, own.is_current = True, False, True
                own.connections += 1
        yield

    def fence(self, host: Host) -> Iterator[None]:
        """Also for a promotion without the peer."""
        claim, revision, connections = self.claim, self.revision, host.connections
        if host.is_connected or not host.member.may_run_alone(claim):
            return
        yield
        if self.swap(revision, host.member.alone):
            yield
            if host.connections == connections:
                host.is_primary = host.is_alone = True

    def watch(self, host: Host) -> Iterator[None]:
        claim, revision = self.claim, self.revision
        yield
        revised = host.member.revised(claim, self.state(host))
        yield
        if revised != claim:
            self.swap(revision, revised)
        elif claim.primary != host.member.name:
            host.is_primary = host.is_alone = False
        elif host.is_connected and self.peer(host).is_connected and not self.peer(host).is_primary:
            host.is_primary = True

    def take_over(self, host: Host) -> Iterator[None]:
        claim, revision = self.claim, self.revision
        yield
        try:
            taken = host.member.taken_over(claim, self.state(host))
        except Refusal:
            return
        yield
        self.swap(revision, taken)


def test_no_interleaving_lets_a_stale_copy_serve() -> None:
    failovers = 0
    for seed in range(500):
        # Not a secret: the seed makes a failure repeatable.
        choice, world, running = random.Random(seed).choice, World(), []  # noqa: S311
        actions = (world.write, world.lose_peer, world.reconnect, world.fence, world.watch, world.take_over)
        for _ in range(300):
            running.append(choice(actions)(world.hosts[choice("ab")]))
            for _ in range(2):
                if running and next(action := choice(running), "finished"):
                    running.remove(action)
            assert not all(host.is_alone for host in world.hosts.values()), f"two writers with seed {seed}"
        failovers += len(world.writers) == 2
    assert failovers > 100
