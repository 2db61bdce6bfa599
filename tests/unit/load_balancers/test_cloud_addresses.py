"""Which load balancer asks the cloud to route an address to it, and when it waits."""

import json
import os
import subprocess
import sys
from itertools import pairwise
from pathlib import Path

import pytest

from bulkhead.node.load_balancers import cloud_addresses
from bulkhead.node.load_balancers.address_guard import Claim, Guard
from bulkhead.node.load_balancers.cloud_addresses import (
    CONTEST_SECONDS,
    OWNER_POLL_SECONDS,
    POLL,
    TAKE,
    Keeper,
)
from bulkhead.node.owners import Owners

V = "public1"
STEP = 0.1


class World:
    """Simulates time in steps. A load balancer owns the address if its name is in `owners`."""

    def __init__(self, *owners: str) -> None:
        self.now = 1000.0
        self.keepers = {name: Keeper(f"eni-{name}", V, jitter=lambda: 0.0) for name in ("lb1", "lb2")}
        self.owners = set(owners)
        self.away: set[str] = set()  # frozen or dead
        self.split = False
        self.place = ""
        self.taken: list[str] = []
        self.refuses = False
        self.silent_since = -1.0

    def told(self, name: str) -> Owners:
        other = "lb2" if name == "lb1" else "lb1"
        heard = not self.split and other not in self.away
        if heard:
            self.silent_since = -1.0
        elif self.silent_since < 0:
            self.silent_since = self.now
        return Owners(
            at=self.now,
            here=frozenset({V} if name in self.owners else ()),
            elsewhere=frozenset({V} if heard and other in self.owners else ()),
            silent=frozenset({other} if not heard and self.now - self.silent_since > 1 else ()),
        )

    def run(self, seconds: float) -> None:
        for _ in range(round(seconds / STEP)):
            self.now += STEP
            for name, keeper in self.keepers.items():
                if name in self.away:
                    continue
                owners = self.told(name)
                step = keeper.next(owners, self.now)
                if step and self.refuses:
                    keeper.failed("RequestLimitExceeded", self.now)
                elif step == TAKE:
                    self.place = keeper.interface
                    self.taken.append(name)
                    keeper.took(self.now)
                elif step == POLL:
                    keeper.looked(self.place, owners, self.now)


@pytest.fixture
def world() -> World:
    world = World("lb1")
    world.run(10)
    assert (world.place, world.taken) == ("eni-lb1", ["lb1"]), "one call, and none after that"
    return world


def test_new_owner_takes_the_address_immediately(world: World) -> None:
    world.away, world.owners = {"lb1"}, {"lb2"}
    world.run(STEP)
    assert world.place == "eni-lb2"


def test_late_api_call_is_corrected(world: World) -> None:
    """lb1 was frozen in the middle of a call, which arrives after lb2 has taken over."""
    world.away, world.owners = {"lb1"}, {"lb2"}
    world.run(10)
    world.away, world.place = set(), "eni-lb1"
    world.run(OWNER_POLL_SECONDS + STEP)
    assert world.place == "eni-lb2"
    assert world.taken == ["lb1", "lb2", "lb2"]


def test_returning_owner_does_not_trust_its_cached_route(world: World) -> None:
    world.owners = {"lb2"}
    world.run(STEP)
    world.owners = {"lb1"}
    world.run(STEP)
    assert world.taken == ["lb1", "lb2", "lb1"]


def test_two_connected_owners_do_not_move_the_route(world: World) -> None:
    world.owners = {"lb1", "lb2"}
    world.run(60)
    assert world.taken == ["lb1"]


def test_split_brain_does_not_make_the_route_flap(world: World) -> None:
    world.split, world.owners = True, {"lb1", "lb2"}
    world.run(CONTEST_SECONDS)
    assert world.taken == ["lb1", "lb2"], "the loser waits"
    world.run(3600 - CONTEST_SECONDS)
    assert len(world.taken) < 20, f"{len(world.taken)} moves in an hour"
    world.split, world.owners = False, {"lb1"}
    world.run(OWNER_POLL_SECONDS + STEP)
    assert world.place == "eni-lb1", "once they hear each other, the owner has it again without a wait"


def test_owner_reclaims_the_route_from_a_dead_host(world: World) -> None:
    world.split, world.owners = True, {"lb1", "lb2"}
    world.run(CONTEST_SECONDS / 2)
    world.away = {"lb2"}
    world.run(2 * CONTEST_SECONDS)
    assert world.place == "eni-lb1"


def test_failed_calls_back_off_exponentially(world: World) -> None:
    world.refuses, world.owners = True, {"lb2"}
    keeper, times = world.keepers["lb2"], []
    for _ in range(600):
        before = keeper.failures
        world.run(STEP)
        if keeper.failures != before:
            times.append(world.now)
    gaps = [round(later - earlier) for earlier, later in pairwise(times)]
    assert gaps[:4] == [1, 1, 2, 4]
    assert max(gaps) == 8
    assert keeper.seen(world.told("lb2"), world.now).problem == "RequestLimitExceeded"
    world.refuses = False
    world.run(9)
    assert world.place == "eni-lb2"


def test_a_report_from_before_a_freeze_moves_nothing() -> None:
    keeper = Keeper("eni-lb1", V)
    old = Owners(at=1000.0, here=frozenset({V}))
    assert keeper.next(old, 1000.1) == TAKE
    assert keeper.next(old, 1003.0) == ""


def test_guard_reports_owners_and_silent_peers() -> None:
    guard = Guard("lb1", ["lb2"], ["eye1"], [V, "internal"], 100.0)
    guard.tick(100.0, 100.0, {V})
    guard.record_peer("lb2", 100.0, {"internal": 5.0})
    assert guard.owners() == Owners(100.0, frozenset({V}), frozenset({"internal"}), frozenset())
    guard.tick(100.5, 100.5, {V})
    assert guard.owners().elsewhere == frozenset(), "a dead peer's claims expire before keepalived takes over"
    guard.record_witness("eye1", {"lb2": Claim(100.45, {"internal": 5.5})}, 100.5)
    assert guard.owners().elsewhere == {"internal"}, "heard through a witness"
    for at in (101.0, 101.5, 102.0):
        guard.tick(at, at, {V})
    assert guard.owners().silent == {"lb2"}


def test_owners_survive_encoding() -> None:
    owners = Owners(12.5, frozenset({V}), frozenset({"internal"}), frozenset({"lb2"}))
    assert Owners.decode(owners.encode()) == owners


def test_cloud_sdk_is_imported_lazily() -> None:
    """The role installs boto3 only on hosts in AWS, and address-guard loads neither."""
    program = (
        "import sys; from bulkhead.node.load_balancers import cloud_addresses, address_guard; "
        "sys.exit('boto3' in sys.modules)"
    )
    environment = {**os.environ, "PYTHONPATH": str(Path(cloud_addresses.__file__).parents[3])}
    subprocess.run([sys.executable, "-c", program], env=environment, check=True)


def test_the_state_is_written_when_it_changes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cloud_addresses, "STATE", tmp_path / "state.json")
    board = cloud_addresses.Board()
    keeper = Keeper("eni-lb1", V)
    board.note(V, keeper.seen(Owners(), 0))
    assert json.loads((tmp_path / "state.json").read_text()) == {
        V: {"owner": False, "here": None, "place": "", "problem": "", "waits": False, "owners": 0}
    }
