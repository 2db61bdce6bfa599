"""When the guard renews, releases or keeps an address, with a fake clock."""

import json
import os
import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from bulkhead.node.load_balancers import address_guard as guard_program
from bulkhead.node.load_balancers import address_witness as witness_program
from tests.scenario import wait_until

Claim = guard_program.Claim

V = "public1"
ROOT = Path(__file__).resolve().parents[3]
TICK = guard_program.TICK_SECONDS


class World:
    """Two load balancers and three witnesses, tick by tick."""

    def __init__(self, witnesses: int = 3) -> None:
        self.now = 1000.0
        self.names = {"lb1": "lb2", "lb2": "lb1"}
        witness_names = [f"eye{number}" for number in range(witnesses)]
        self.guards = {
            name: guard_program.Guard(name, [other], witness_names, [V, "internal"], self.now)
            for name, other in self.names.items()
        }
        self.boards = {witness: witness_program.Board() for witness in witness_names}
        self.present: dict[str, set[str]] = {"lb1": {V}, "lb2": set()}
        self.cut: set[frozenset[str]] = set()
        self.frozen: set[str] = set()
        self.hung: set[str] = set()  # keepalived does nothing there
        self.marks = dict.fromkeys(self.names, self.now)
        self.renewed: dict[str, set[str]] = {}
        self.given_up: dict[str, set[str]] = {name: set() for name in self.names}

    def joined(self, first: str, other: str) -> bool:
        return frozenset((first, other)) not in self.cut

    def run(self, seconds: float) -> None:
        for _ in range(round(seconds / TICK)):
            self.now += TICK
            for name, guard in self.guards.items():
                if name in self.frozen:
                    continue
                if name not in self.hung:
                    self.marks[name] = self.now
                self.renewed[name], self.given_up[name] = guard.tick(
                    self.now, self.marks[name], self.present[name]
                )
                other = self.names[name]
                if self.joined(name, other) and other not in self.frozen:
                    self.guards[other].record_peer(name, self.now, guard.claim(self.now))
                for witness, board in self.boards.items():
                    if self.joined(name, witness):
                        response = board.answer({"node": name, "owns": guard.claim(self.now)}, self.now)
                        claims = {
                            peer: Claim(self.now - claim["age"], claim["owns"])
                            for peer, claim in response["claims"].items()
                        }
                        guard.record_witness(witness, claims, self.now)

    def cut_off(self, name: str, *others: str) -> None:
        self.cut |= {frozenset((name, other)) for other in others}


@pytest.fixture
def world() -> World:
    world = World()
    world.run(2)
    assert world.renewed == {"lb1": {V}, "lb2": set()}
    assert world.given_up == {"lb1": set(), "lb2": set()}
    return world


def test_peer_can_take_over_from_a_frozen_owner(world: World) -> None:
    world.frozen = {"lb1"}
    world.run(0.3)  # before keepalived can take it
    assert world.given_up["lb2"] == set()
    world.run(5)
    assert world.given_up["lb2"] == set()


def test_resumed_guard_renews_nothing_until_keepalived_has_run(world: World) -> None:
    world.frozen = {"lb1"}
    world.run(0.7)
    world.frozen, world.hung = set(), {"lb1"}
    world.run(0.3)
    assert world.renewed["lb1"] == set(), "keepalived has not been awake since"
    assert world.guards["lb1"].claim(world.now) == {}, "and nothing is claimed"
    world.hung = set()
    world.run(TICK)
    assert world.renewed["lb1"] == set(), "one check may have started before the freeze"
    world.run(2 * TICK)
    assert world.renewed["lb1"] == {V}


def test_ownership_from_before_a_freeze_is_ignored(world: World) -> None:
    world.run(60)
    world.frozen = {"lb1"}
    world.run(3)
    world.present["lb2"] = {V}
    world.run(1)
    world.cut_off("lb1", "lb2")
    world.frozen = set()
    world.run(1.5)
    assert world.given_up == {"lb1": {V}, "lb2": set()}, "the host that was frozen yields"


def test_an_owner_whose_keepalived_hangs_renews_nothing(world: World) -> None:
    world.hung = {"lb1"}
    world.run(guard_program.AWAKE_SECONDS + 2 * TICK)
    assert world.renewed["lb1"] == set()


def test_partition_between_the_pair_moves_nothing(world: World) -> None:
    world.cut_off("lb1", "lb2")
    world.run(0.3)  # before keepalived can take it
    assert world.given_up == {"lb1": set(), "lb2": {V}}
    world.run(60)
    assert world.given_up == {"lb1": set(), "lb2": {V}}
    world.cut = set()
    world.run(0.3)
    assert world.given_up == {"lb1": set(), "lb2": set()}


def test_older_owner_wins_a_split_brain(world: World) -> None:
    world.present["lb2"] = {V}
    world.cut_off("lb1", "lb2")
    world.run(2)
    assert world.given_up == {"lb1": set(), "lb2": {V}}
    assert world.guards["lb1"].announced(world.now) == {V}, "neighbours have learned the other"
    world.present["lb2"] = set()
    world.run(guard_program.ANNOUNCE_SECONDS + 1)
    assert world.guards["lb1"].announced(world.now) == set()


def test_simultaneous_takeover_leaves_one_owner() -> None:
    world = World()
    world.present = {"lb1": {V}, "lb2": {V}}
    world.cut_off("lb1", "lb2")
    world.run(2)
    assert world.given_up == {"lb1": set(), "lb2": {V}}


def test_peer_takes_over_when_the_owner_dies_during_a_partition(world: World) -> None:
    world.cut_off("lb1", "lb2")
    world.run(5)
    world.frozen = {"lb1"}
    world.run(0.5)
    assert world.given_up["lb2"] == set()


def test_isolated_host_releases_all_addresses(world: World) -> None:
    world.cut_off("lb1", "lb2", "eye0", "eye1", "eye2")
    world.run(1.5)
    assert world.given_up == {"lb1": {V, "internal"}, "lb2": set()}
    world.cut = set()
    world.run(0.5)
    assert world.given_up == {"lb1": set(), "lb2": set()}


def test_witness_majority_is_required_without_the_peer(world: World) -> None:
    world.frozen = {"lb2"}
    world.cut_off("lb1", "eye0")
    world.run(3)
    assert world.given_up["lb1"] == set()
    world.cut_off("lb1", "eye1")
    world.run(3)
    assert world.given_up["lb1"] == {V, "internal"}


def test_witness_loss_is_harmless_while_the_peers_are_connected(world: World) -> None:
    for name in world.names:
        world.cut_off(name, *world.boards)
    world.run(10)
    assert world.given_up == {"lb1": set(), "lb2": set()}
    assert world.renewed["lb1"] == {V}


def test_without_witnesses_no_address_is_released() -> None:
    world = World(witnesses=0)
    world.cut_off("lb1", "lb2")
    world.run(5)
    assert world.given_up == {"lb1": set(), "lb2": set()}


def test_unknown_senders_are_ignored(world: World) -> None:
    guard = world.guards["lb2"]
    guard.record_peer("lb9", world.now)
    guard.record_witness("eye9", {"lb1": Claim(world.now, {V: 1.0})}, world.now)
    assert "lb9" not in guard.direct
    assert "eye9" not in guard.last_contact


def test_claim_of_an_unknown_address_is_ignored(world: World) -> None:
    world.cut_off("lb1", "lb2")
    guard = world.guards["lb2"]
    world.run(0.3)
    guard.relayed = {"lb1": Claim(world.now, {"../hold/x": 1.0})}
    assert guard.given_up(world.now) == set()


def test_witness_expires_old_claims(world: World) -> None:
    board = witness_program.Board()
    board.answer({"node": "lb1", "owns": {V: 3.0}}, 10.0)
    assert board.answer({"node": "lb2", "owns": {}}, 11.0)["claims"] == {
        "lb1": {"age": 1.0, "owns": {V: 3.0}}
    }
    assert board.answer({"node": "lb2", "owns": {}}, 20.0)["claims"] == {}


def test_heartbeat_time_is_stable_until_its_file_changes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise each read of the same mark, on another clock, would count as a new keepalived heartbeat."""
    file = tmp_path / "mark"
    monkeypatch.setattr(guard_program, "MARK", file)
    marks = guard_program.Marks()
    assert marks.last() == 0.0
    file.touch()
    first = marks.last()
    assert 0 <= guard_program.now() - first < 5
    assert {marks.last() for _ in range(50)} == {first}
    long_ago = file.stat().st_mtime - 100
    os.utime(file, (long_ago, long_ago))
    assert 95 < guard_program.now() - marks.last() < 110
    ahead = long_ago + 10_000
    os.utime(file, (ahead, ahead))
    assert marks.last() <= guard_program.now(), "even after the clock was set back"


# Runs in a separate network namespace. Simulates keepalived changing addresses between a check and a renewal.
RENEWALS = """
import json, socket, subprocess, sys
sys.path.insert(0, sys.argv[1])
from bulkhead.node.load_balancers.address_guard import Kernel


def ip(*words):
    return subprocess.run(["ip", *words], check=True, capture_output=True, text=True).stdout


ip("link", "add", "eth0", "type", "veth", "peer", "name", "eth1")
ip("link", "set", "eth0", "up")
own, addresses = "192.0.2.11/24", ("192.0.2.101/24", "2001:db8::101/64")
ip("address", "add", own, "dev", "eth0")
index, kernel, found = socket.if_nametoindex("eth0"), Kernel(), []
for between, many in (((), False), (("delete",), False), ((), True), (("delete",), True)):
    for address in addresses:
        ip("address", "replace", address, "dev", "eth0", *(["nodad"] if ":" in address else []))
    kernel.present()
    if many:  # overflows the netlink buffer, so later events are lost
        kernel.changes.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
        for _ in range(10):
            ip("address", "add", "192.0.2.50/24", "dev", "eth0")
            ip("address", "delete", "192.0.2.50/24", "dev", "eth0")
    for what in between:
        for address in addresses:
            ip("address", what, address, "dev", "eth0")
    for address in addresses:
        kernel.renew(address, index, 60)
    shown = json.loads(ip("-json", "address", "show", "dev", "eth0"))[0]["addr_info"]
    found.append({each["local"]: each["valid_life_time"] for each in shown if each["scope"] == "global"})
print(json.dumps(found))
"""


def test_renewal_does_not_restore_a_removed_address() -> None:
    """Uses the real kernel, which adds a missing address when asked to renew it."""
    result = subprocess.run(
        [
            "unshare",
            "--map-root-user",
            "--net",
            sys.executable,
            "-c",
            RENEWALS,
            str(ROOT),
        ],
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    lifetimes: list[dict[str, Any]] = json.loads(result.stdout)
    forever = 2**32 - 1
    present, absent = (
        {"192.0.2.11": forever, "192.0.2.101": 60, "2001:db8::101": 60},
        {"192.0.2.11": forever},
    )
    assert lifetimes == [present, absent, present, absent], "also after lost netlink events"


# --- shutdown -----------------------------------------------------------------------------------------------


class Ending:
    """The guard's loop on an address of lo, with a clock and a kernel that only record calls."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.now, self.listened = 1000.0, 0
        self.renewed: list[int] = []
        self.index = socket.if_nametoindex("lo")
        self.does: Callable[[], None] = lambda: None
        for name in ("Kernel", "Marks"):
            monkeypatch.setattr(guard_program, name, lambda: self)
        monkeypatch.setattr(guard_program, "Network", lambda _settings: self)
        monkeypatch.setattr(guard_program, "YIELD", folder)
        monkeypatch.setattr(guard_program, "now", lambda: self.now)
        monkeypatch.setattr(guard_program.signal, "signal", lambda *_: None)
        address = {"name": V, "address": "192.0.2.101/24", "interface": "lo"}
        settings = {"node": "lb1", "address": "192.0.2.11", "port": 1, "peers": {}, "witnesses": {}}
        self.file = folder.parent / "settings"
        self.file.write_text(json.dumps({**settings, "addresses": [address]}))

    def present(self) -> dict[tuple[int, str], int]:
        return {(self.index, "192.0.2.101"): 1}

    def renew(self, _address: str, _index: int, seconds: int = guard_program.LIFETIME_SECONDS) -> None:
        self.renewed.append(seconds)

    def last(self) -> float:
        return self.now

    def announce(self, _owns: dict[str, float], _claims: dict[str, Any]) -> None:
        pass

    def listen(self, _guard: Any, seconds: float) -> None:
        self.now += seconds
        self.listened += 1
        if self.listened == 3:
            self.does()


@pytest.fixture
def ending(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Ending:
    (tmp_path / "yield").mkdir()
    return Ending(tmp_path / "yield", monkeypatch)


@pytest.mark.parametrize(
    ("error", "seconds"),
    [(SystemExit(0), guard_program.FOR_EVER), (OSError("a bug"), guard_program.RESTART_SECONDS)],
)
def test_only_a_clean_exit_makes_addresses_permanent(
    ending: Ending, error: BaseException, seconds: int
) -> None:
    def exits() -> None:
        raise error

    ending.does = exits
    with pytest.raises(type(error)):
        guard_program.main([str(ending.file)])
    assert ending.renewed == [guard_program.LIFETIME_SECONDS] * 3 + [seconds]


@pytest.mark.parametrize("error", [SystemExit(0), TimeoutError("the kernel was asked before the sleep")])
def test_exit_after_a_freeze_renews_nothing(ending: Ending, error: BaseException) -> None:
    def exits() -> None:
        ending.now += 2
        raise error

    ending.does = exits
    with pytest.raises(type(error)):
        guard_program.main([str(ending.file)])
    assert ending.renewed == [guard_program.LIFETIME_SECONDS] * 3


def test_crash_loop_does_not_remove_addresses(ending: Ending, monkeypatch: pytest.MonkeyPatch) -> None:
    def fails(*_: Any) -> None:
        raise OSError("a bug")

    monkeypatch.setattr(guard_program.Guard, "tick", fails)
    with pytest.raises(OSError, match="a bug"):
        guard_program.main([str(ending.file)])
    assert ending.renewed == [guard_program.RESTART_SECONDS]


def three_peers(*cut: str) -> dict[str, set[str]]:
    """What each host releases after 2 s without these links, such as `12`. lb1 has the address."""
    names = ["lb1", "lb2", "lb3"]
    peers = {name: [other for other in names if other != name] for name in names}
    guards = {name: guard_program.Guard(name, peers[name], peers[name], [V], 0.0) for name in names}
    given_up = {}
    for now in (TICK * number for number in range(1, 41)):
        for name, guard in guards.items():
            given_up[name] = guard.tick(now, now, {V} if name == "lb1" else set())[1]
            claims = {
                peer: Claim(now - claim["age"], claim["owns"]) for peer, claim in guard.testimony(now).items()
            }
            for other in peers[name]:
                if "".join(sorted((name[-1], other[-1]))) not in cut:
                    guards[other].record_peer(name, now, guard.claim(now))
                    guards[other].record_witness(name, claims, now)
    return {name: addresses for name, addresses in given_up.items() if addresses}


@pytest.mark.parametrize(
    ("cut", "blocked"), [((), []), (("12",), ["lb2"]), (("12", "13"), ["lb1"]), (("23",), [])]
)
def test_three_load_balancers_are_witnesses_of_each_other(cut: tuple[str, ...], blocked: list[str]) -> None:
    assert three_peers(*cut) == {name: {V} for name in blocked}


def udp(address: str, port: int = 0) -> socket.socket:
    bound = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    bound.bind((address, port))
    bound.settimeout(0.2)
    return bound


def claim(node: str) -> bytes:
    return json.dumps({"node": node, "owns": {V: 1.0}}).encode()


def test_guard_ignores_claims_from_other_ports() -> None:
    with udp("127.0.0.2") as peer, udp("127.0.0.2") as other_user:
        port = peer.getsockname()[1]
        settings = {"node": "lb1", "address": "127.0.0.1", "port": port}
        network = guard_program.Network({**settings, "peers": {"lb2": "127.0.0.2"}, "witnesses": {}})
        guard = guard_program.Guard("lb1", ["lb2"], [], [V], 0.0)
        with network.socket:
            for sender, heard in ((other_user, []), (peer, ["lb2"])):
                sender.sendto(claim("lb2"), ("127.0.0.1", port))
                network.listen(guard, 0.2)
                assert list(guard.newest) == heard


def test_witness_ignores_claims_from_other_ports() -> None:
    def relayed() -> dict[str, Any] | None:
        other_user.sendto(claim("lb2"), ("127.0.0.1", port))
        guard.sendto(claim("lb1"), ("127.0.0.1", port))
        try:
            return dict(json.loads(guard.recv(1000)))
        except TimeoutError:  # it is still starting
            return None

    with udp("127.0.0.2") as guard, udp("127.0.0.2") as other_user:
        port = guard.getsockname()[1]
        program = f"import sys, {witness_program.__name__} as witness; witness.main(sys.argv[1:])"
        command = [sys.executable, "-c", program, "127.0.0.1", str(port), "127.0.0.2"]
        with subprocess.Popen(command, cwd=ROOT) as witness:
            try:
                wait_until(relayed, 30, "the witness's response")
                assert relayed() == {"claims": {}}
            finally:
                witness.kill()
