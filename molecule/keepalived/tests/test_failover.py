"""Which faults move an address: real faults on two hosts, watched from a third."""

from __future__ import annotations

import contextlib
import functools
import json
import shlex
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

import pytest

from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.containers import Nodes

nodes = ("vrrp1", "vrrp2")
addresses = {
    "public1": "198.18.13.101",
    "public2": "198.18.13.102",
    "internal": "198.18.13.103",
    "second": "198.18.113.104",  # this machine is not in that network
    "public6": "fd00:198:18:13::101",
}
hold = "/run/keepalived/hold"
LIMIT_SECONDS = 2.0


def run(*command: str) -> str:
    result = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert result.returncode == 0, f"{' '.join(command)}: {result.stderr}"
    return result.stdout


def podman(*arguments: str) -> str:
    """Runs podman on a host, and clears the cached information about the hosts' processes."""
    process.cache_clear()
    return run("podman", *arguments)


def freeze(node: str) -> None:
    process.cache_clear()
    Nodes("bulkhead-keepalived").freeze(node)


@functools.cache
def process(node: str) -> tuple[str, str]:
    """Returns the host's state and the pid of its first process on this machine."""
    shown = run(
        "podman", "inspect", "--format={{.State.Status}} {{.State.Pid}}", f"bulkhead-keepalived-{node}"
    )
    state, number = shown.split()
    return state, number


def on(node: str, command: str) -> str:
    """Runs a command without SSH, which needs the network under test, at a fifth of `podman exec`'s cost."""
    inside = ("--mount", "--uts", "--ipc", "--net", "--pid")
    return run("nsenter", "--target", process(node)[1], *inside, "sh", "-c", command)


def state(node: str) -> str:
    return process(node)[0]


def bridge() -> str:
    """This machine's interface in the hosts' network."""
    return str(json.loads(run("ip", "-json", "route", "get", "198.18.13.11"))[0]["dev"])


def other(node: str) -> str:
    return nodes[1 - nodes.index(node)]


def owners() -> dict[str, list[str]]:
    """The running hosts that have each address."""
    # A former owner keeps the address on lo for its open connections.
    show = "ip -oneline address show | grep -v ' lo '"
    shown = {node: on(node, show) for node in nodes if state(node) == "running"}
    return {
        name: [node for node, text in shown.items() if f" {address}/" in text]
        for name, address in addresses.items()
    }


def until(wanted: Callable[[], bool], what: str, seconds: float = 15.0) -> float:
    """Waits for a condition and returns the seconds it took."""
    started = time.monotonic()
    reached = poll_until(wanted, seconds=seconds, poll_seconds=0.05)
    assert reached, f"not within {seconds} s: {what}; owners: {owners()}"
    return time.monotonic() - started


def all_on(node: str) -> bool:
    return all(holders == [node] for holders in owners().values())


def is_healthy() -> bool:
    ready = "/usr/local/lib/bulkhead/keepalived-state"
    is_ready = all("fault" not in (text := on(node, ready)) and "init" not in text for node in nodes)
    return is_ready and all(len(holders) == 1 for holders in owners().values())


def gather(node: str) -> None:
    """Puts every address on one host, the way an operation does."""
    for name in addresses:
        on(other(node), f"echo 1 > {hold}/{name}")
    until(lambda: all_on(node), f"every address on {node}")
    on(other(node), f"rm -f {hold}/*")
    until(is_healthy, "both are ready")


@pytest.fixture(autouse=True)
def repaired() -> Iterator[None]:
    until(is_healthy, "both hosts are ready before the test")
    yield
    for node in nodes:
        if state(node) == "paused":
            podman("unpause", f"bulkhead-keepalived-{node}")
        on(node, f"rm -f {hold}/*; systemctl kill -s CONT haproxy || :; systemctl start haproxy keepalived")
    until(is_healthy, "both hosts are ready after the test")


class Probe:
    """Connects to each address repeatedly and records the longest gap between connections.

    The gap is accurate to `patience`, the timeout of each attempt.
    """

    def __init__(self, patience: float = 0.3) -> None:
        self.patience = patience
        self.gaps = dict.fromkeys(addresses, 0.0)
        self.answers = dict.fromkeys(addresses, 0)
        self.stop = threading.Event()
        self.threads = [threading.Thread(target=self.ask, args=(name,)) for name in ("public1", "internal")]

    def ask(self, name: str) -> None:
        last = time.monotonic()
        while not self.stop.is_set():
            with (
                contextlib.suppress(OSError),
                socket.create_connection((addresses[name], 80), timeout=self.patience) as connection,
            ):
                connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
                if connection.recv(64).startswith(b"HTTP/1.0 200"):
                    self.gaps[name] = max(self.gaps[name], time.monotonic() - last)
                    self.answers[name] += 1
                    last = time.monotonic()
            self.stop.wait(0.02)

    def __enter__(self) -> Probe:
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop.set()
        for thread in self.threads:
            thread.join()

    def verdict(self, what: str) -> None:
        worst = max(self.gaps.values())
        print(f"\n{what}: {sum(self.answers.values())} answers, longest gap {worst * 1000:.0f} ms")
        assert min(self.answers[name] for name in ("public1", "internal")) > 0
        assert worst < LIMIT_SECONDS


def moved(what: str, fault: Callable[[], object]) -> None:
    """Applies the fault to vrrp1, which owns all addresses. They must all move to vrrp2 soon."""
    gather("vrrp1")
    with Probe() as probe:
        fault()
        until(lambda: all_on("vrrp2"), "every address on vrrp2")
        time.sleep(1)  # the probe checks that the state is stable
    probe.verdict(what)


def test_each_vip_has_exactly_one_owner_and_responds() -> None:
    assert is_healthy()
    for name, address in addresses.items():
        if address.startswith("198.18.13."):  # this machine has no route to the hosts' other networks
            with socket.create_connection((address, 80), timeout=2):
                pass
        else:
            owner = owners()[name][0]
            on(other(owner), f"timeout 2 bash -c 'exec 3<>/dev/tcp/{address}/80'")


def test_frozen_owner_loses_its_vips_and_does_not_preempt() -> None:
    moved("owner frozen", lambda: freeze("vrrp1"))
    podman("unpause", "bulkhead-keepalived-vrrp1")
    took = until(lambda: all_on("vrrp2"), "one owner after the thaw", LIMIT_SECONDS + 1)
    print(f"thawed: one owner after {took * 1000:.0f} ms")
    with Probe() as probe:
        time.sleep(1)
        assert all_on("vrrp2")
    probe.verdict("after the thaw")


def test_an_owner_whose_haproxy_died_loses_its_addresses() -> None:
    moved("HAProxy killed", lambda: on("vrrp1", "systemctl kill -s KILL haproxy"))


def test_an_owner_whose_haproxy_hangs_loses_its_addresses() -> None:
    moved("HAProxy hanging", lambda: on("vrrp1", "systemctl kill -s STOP haproxy"))


def test_a_killed_keepalived_leaves_one_owner() -> None:
    gather("vrrp1")
    show = "systemctl show -p ActiveState,MainPID keepalived"
    before = on("vrrp1", show)
    with Probe() as probe:
        on("vrrp1", "systemctl kill -s KILL keepalived")
        # systemd may not have noticed yet, so wait for a new process.
        until(lambda: "=active" in (current := on("vrrp1", show)) and current != before, "it runs again")
        until(is_healthy, "one owner each")
        time.sleep(1)  # the probe checks that the state is stable
        assert is_healthy()
    probe.verdict("keepalived killed")


def test_a_stopped_keepalived_hands_over_at_once() -> None:
    moved("keepalived stopped", lambda: on("vrrp1", "systemctl stop keepalived"))


def test_held_vip_moves_alone_and_does_not_return_after_the_hold() -> None:
    gather("vrrp1")
    on("vrrp1", f"echo 1 > {hold}/public1")
    until(lambda: owners()["public1"] == ["vrrp2"], "public1 on vrrp2", LIMIT_SECONDS)
    assert [owners()[name] for name in ("public2", "internal", "second", "public6")] == [["vrrp1"]] * 4
    on("vrrp1", f"rm {hold}/public1")
    until(is_healthy, "vrrp1 is ready again")
    time.sleep(1)  # three times as long as an election: nothing may change
    assert owners()["public1"] == ["vrrp2"]


def test_vip_leaves_a_downed_interface_although_the_host_is_reachable_on_another() -> None:
    gather("vrrp1")
    on("vrrp1", "ip link set eth1 down")
    try:
        until(lambda: owners()["second"] == ["vrrp2"], "second on vrrp2")
        assert [owners()[name] for name in ("public1", "public2", "internal", "public6")] == [["vrrp1"]] * 4
    finally:
        on("vrrp1", "ip link set eth1 up")


def test_host_without_haproxy_takes_no_vip() -> None:
    gather("vrrp1")
    on("vrrp2", "systemctl stop haproxy")
    until(lambda: "backup" not in on("vrrp2", "/usr/local/lib/bulkhead/keepalived-state"), "vrrp2 in fault")
    on("vrrp1", "systemctl stop keepalived")
    time.sleep(1)  # three times as long as an election: nothing may change
    assert not any(owners().values())
    on("vrrp2", "systemctl start haproxy")
    until(lambda: all_on("vrrp2"), "vrrp2 takes them once its HAProxy responds")


def test_rebooted_host_does_not_preempt() -> None:
    moved("node off", lambda: podman("stop", "--time=0", "bulkhead-keepalived-vrrp1"))
    on("vrrp2", f"echo 0 > {hold}/public1")  # 0 holds nothing back
    podman("start", "bulkhead-keepalived-vrrp1")
    booted = "systemctl is-system-running --wait 2>&1 || :"
    until(lambda: "running" in on("vrrp1", booted), "vrrp1 is up")
    until(is_healthy, "vrrp1 is ready again")
    assert all_on("vrrp2")


@contextlib.contextmanager
def cut(node: str, *others: str) -> Iterator[None]:
    """Drops all packets between a host and these addresses, in all its networks."""
    four, six = (
        ", ".join(address for address in others if (":" in address) is is_ipv6) for is_ipv6 in (False, True)
    )
    rules = ["add table inet bulkhead_test"]
    for hook, side in (("input", "saddr"), ("output", "daddr")):
        chain = f"inet bulkhead_test {hook}"
        rules += [
            f"add chain {chain} {{ type filter hook {hook} priority -5; }}",
            f"add rule {chain} ip {side} {{ {four} }} drop",
            f"add rule {chain} ip6 {side} {{ {six} }} drop",
        ]
    on(node, f"printf '%s\\n' {' '.join(map(shlex.quote, rules))} | nft --file -")
    try:
        yield
    finally:
        on(node, "nft delete table inet bulkhead_test")


PEER = ("198.18.13.12", "198.18.113.12", "fd00:198:18:13::12")
WITNESS = "198.18.13.21"


def test_partition_between_the_load_balancers_moves_no_vip() -> None:
    """Each learns from the witness that the other is alive."""
    gather("vrrp1")
    with Probe() as probe:
        with cut("vrrp1", *PEER):
            time.sleep(3)  # several times as long as an election: nothing may change
            assert all_on("vrrp1"), f"{owners()}"
        time.sleep(1)  # nothing may move when the partition heals either
        assert all_on("vrrp1"), f"{owners()}"
    probe.verdict("cut between the two")
    until(is_healthy, "both are ready")


def test_isolated_host_gives_up_all_vips() -> None:
    gather("vrrp1")
    with cut("vrrp1", *PEER, WITNESS):
        took = until(lambda: all_on("vrrp2"), "every address on vrrp2, and on no other")
        time.sleep(1)  # check that the state is stable
        assert all_on("vrrp2")
    print(f"\nalone: one owner after {took * 1000:.0f} ms")
    until(is_healthy, "both are ready")
    assert all_on("vrrp2"), "a VIP failed back by itself"
