"""Planned moves between two real hosts: no connection breaks, no request waits, and no state is left."""

from __future__ import annotations

import itertools
import json
import os
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from typing import Any

import pytest
from test_failover import (
    addresses,
    bridge,
    gather,
    is_healthy,
    on,
    other,
    owners,
    podman,
    repaired,
    run,
    until,
)

from bulkhead.config.inventory import VirtualAddress
from bulkhead.operations.tiers.load_balancers import handover
from bulkhead.operations.tiers.load_balancers.balancers import (
    HAND_OVER,
    HOLD_SECONDS,
    HandOverState,
    OpenConnections,
    parse,
)
from bulkhead.operations.tiers.load_balancers.move import Move
from tests.scenario import SOAK

__all__ = ["repaired"]  # the fixture of the other file is used here too

nodes = ("vrrp1", "vrrp2")
OWN = {"vrrp1": ("198.18.13.11", "fd00:198:18:13::11"), "vrrp2": ("198.18.13.12", "fd00:198:18:13::12")}
MOVES = 20 if SOAK else 6  # three times there and back
STREAM_PIECES = 80  # 50 ms each, so a stream outlasts a move and the check after it
# The offset of tcpi_total_retrans, a connection's retransmissions, in `struct tcp_info` of <linux/tcp.h>.
SENT_AGAIN = slice(100, 104)
SHORT_SECONDS = 3


@dataclass
class Pair:
    """The load balancer interface of handover.py, on the scenario's hosts."""

    before_hold: Callable[[], object] = lambda: None

    def hand_over_states(self) -> Mapping[str, HandOverState]:
        return {node: parse(json.loads(on(node, f"{HAND_OVER} tell"))) for node in nodes}

    def connections(self, hosts: Collection[str]) -> Mapping[str, OpenConnections]:
        return {host: json.loads(on(host, f"{HAND_OVER} connections")) for host in hosts}

    def owners(self, address: str) -> list[str]:
        shown = {node: on(node, f"ip -oneline address show to {address}") for node in nodes}
        return [node for node, text in shown.items() if "eth" in text]

    def own(self, host: str, address: str) -> str:
        return OWN[host][":" in address]

    def carry(self, host: str, address: str, of: str, seconds: int) -> None:
        on(host, f"{HAND_OVER} carry {address} {self.own(of, address)} {seconds}")

    def keep(self, host: str, address: str, seconds: int) -> None:
        on(host, f"{HAND_OVER} keep {address} {seconds}")

    def end(self, host: str, address: str) -> None:
        on(host, f"{HAND_OVER} end {address}")

    def drop(self, host: str, address: str) -> None:
        on(host, f"{HAND_OVER} drop {address}")

    def hold(self, name: str, hosts: list[str]) -> None:
        self.before_hold()
        for host in hosts:
            on(host, f"{HAND_OVER} hold {name} {HOLD_SECONDS}")

    def release(self, name: str, hosts: list[str]) -> None:
        for host in hosts:
            on(host, f"{HAND_OVER} unhold {name}")

    def requests_paused(self) -> AbstractContextManager[None]:
        """The scenario has no HAProxy that could hold requests."""
        return nullcontext()

    def command(self, host: str, command: str) -> str:
        return f"{host}: {command}"


def move_of(name: str, source: str) -> Move:
    kind = "internal" if name == "internal" else "public"
    return Move(VirtualAddress(name, addresses[name], kind, other(source)), source, other(source))


def hand_over(name: str, source: str, seconds: int = 60, pair: Any = None) -> None:
    """`pair` is a Pair, which implements only the load balancer methods that a move needs."""
    pair = pair or Pair()
    handover.move(move_of(name, source), pair.hand_over_states(), list(nodes), pair, seconds=seconds)


def finish(name: str, source: str, seconds: float) -> handover.CutConnections:
    """After `hand_over`: waits for the old owner's connections."""
    pair: Any = Pair()
    moves = {name: (move_of(name, source), time.monotonic() + seconds)}
    (left,) = handover.finish(moves, pair.hand_over_states(), pair, print)
    return left


@dataclass
class Clients:
    """Keeps opening short and long connections to several addresses at once."""

    names: tuple[str, ...]
    waits: list[float] = field(default_factory=list)
    unanswered: list[str] = field(default_factory=list)  # first packets that had to be sent again, after 1 s
    failed: list[str] = field(default_factory=list)
    streams: list[int] = field(default_factory=list)
    stop: threading.Event = field(default_factory=threading.Event)
    threads: list[threading.Thread] = field(default_factory=list)

    def begin(self) -> None:
        work: list[tuple[Callable[[str], None], str]] = []
        for name in self.names:
            work += [(self.ask, name), (self.ask, name), (self.stream, name), (self.stream, name)]
        self.threads = [threading.Thread(target=target, args=(name,)) for target, name in work]
        for thread in self.threads:
            thread.start()

    def end(self) -> None:
        self.stop.set()
        for thread in self.threads:
            thread.join()

    def get(self, name: str, path: str) -> int:
        with socket.create_connection((addresses[name], 80), timeout=10) as connection:
            tcp_info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, SENT_AGAIN.stop)
            if any(tcp_info[SENT_AGAIN]):
                self.unanswered.append(name)
            connection.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
            response = b""
            while data := connection.recv(65536):
                response += data
        head, _, body = response.partition(b"\r\n\r\n")
        assert b" 200 " in head.splitlines()[0]
        expected = next(
            int(line.split()[1]) for line in head.splitlines() if line.startswith(b"Content-Length")
        )
        assert len(body) == expected, f"{len(body)} of {expected} bytes"
        return len(body)

    def ask(self, name: str) -> None:
        while not self.stop.is_set():
            started = time.monotonic()
            try:
                self.get(name, "/")
                self.waits.append(time.monotonic() - started)
            except (OSError, AssertionError, IndexError, StopIteration) as error:
                self.failed.append(f"{name}: request: {error!r}")
            self.stop.wait(0.01)

    def stream(self, name: str) -> None:
        while not self.stop.is_set():
            try:
                self.streams.append(self.get(name, f"/stream/{STREAM_PIECES}"))
            except (OSError, AssertionError, IndexError, StopIteration) as error:
                self.failed.append(f"{name}: stream: {error!r}")


@pytest.fixture(autouse=True)
def clean() -> Iterator[None]:
    yield
    for node in nodes:
        for address in addresses.values():
            on(node, f"{HAND_OVER} end {address}; {HAND_OVER} drop {address}")


def nothing_stays() -> bool:
    states = Pair().hand_over_states()
    held = [on(node, "ls /run/keepalived/hold") for node in nodes]
    return not any((*held, *(state.kept or state.carried for state in states.values())))


def test_repeated_hand_overs_under_load_break_no_connection() -> None:
    gather("vrrp1")
    clients = Clients(("public1", "public2", "internal"))
    clients.begin()
    try:
        for _, source in zip(range(MOVES), itertools.cycle(nodes), strict=False):
            for name in clients.names:
                hand_over(name, source)
            time.sleep(1)  # some streams last into the next move, and others finish
            assert all(owners()[name] == [other(source)] for name in clients.names)
    finally:
        clients.end()
    print(
        f"\n{MOVES} moves of {len(clients.names)} addresses: {len(clients.waits)} requests, longest "
        f"{max(clients.waits) * 1000:.0f} ms; {len(clients.streams)} streams whole; "
        f"{len(clients.failed)} broken"
    )
    assert clients.failed == []
    assert len(clients.streams) >= 2 * len(clients.names)
    assert clients.unanswered == []


@pytest.fixture
def ipv6_here() -> Iterator[None]:
    """Gives this machine, the client, an address in the hosts' IPv6 network."""
    own = ("fd00:198:18:13::1/64", "dev", bridge())
    run("ip", "address", "replace", *own, "nodad")
    yield
    run("ip", "address", "delete", *own)


@pytest.mark.usefixtures("ipv6_here")
@pytest.mark.parametrize("name", ["public1", "public6"])
def test_hand_over_finishes_when_the_old_owners_connections_have_closed(name: str) -> None:
    gather("vrrp1")
    clients = Clients((name,))
    clients.begin()
    try:
        time.sleep(0.5)  # the streams have started
        hand_over(name, "vrrp1")
        clients.stop.set()
        started = time.monotonic()
        left = finish(name, "vrrp1", 300)
    finally:
        clients.end()
    print(
        f"\n{addresses[name]}: {len(clients.waits)} requests, {len(clients.streams)} streams whole, "
        f"{len(clients.failed)} broken"
    )
    assert clients.failed == []
    assert left.cut == {}
    assert 1 < time.monotonic() - started < 300, "it must wait for the streams, but not for the deadline"
    assert nothing_stays()


def test_ssh_session_survives_failover_and_failback() -> None:
    gather("vrrp1")
    to_address = (f"HostName={addresses['public1']}", "HostKeyAlias=vrrp1", "ControlPath=none")
    options = [f"-o{option}" for option in to_address]
    command = ["ssh", "-F", f"{os.environ['BULKHEAD_STATE']}/ssh_config", *options, "vrrp1", "cat"]
    echoes = {"during": 0, "after": 0}
    with (
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as session,
        ThreadPoolExecutor() as beside,
    ):
        assert session.stdin
        assert session.stdout

        def echo(when: str) -> None:
            line = os.urandom(5000).hex().encode() + b"\n"  # several packets
            session.stdin.write(line)
            session.stdin.flush()
            assert session.stdout.readline() == line, f"the session broke; echoes until then: {echoes}"
            echoes[when] += 1

        for source in nodes:
            moving = beside.submit(hand_over, "public1", source)
            while not moving.done():
                echo("during")
            moving.result()
            assert owners()["public1"] == [other(source)]
            for _ in range(100):
                echo("after")
        session.stdin.close()
        assert session.wait(timeout=10) == 0
    print(f"\nechoes of 10 kB over one SSH session, two moves: {echoes}")


def test_idle_connection_is_reset_at_the_deadline() -> None:
    gather("vrrp1")
    with socket.create_connection((addresses["internal"], 80), timeout=15) as connection:
        hand_over("internal", "vrrp1")
        assert finish("internal", "vrrp1", SHORT_SECONDS).cut == {"80": 1}
        with pytest.raises(ConnectionResetError):
            connection.recv(1)
    assert nothing_stays()


@pytest.mark.parametrize("steps", [1, 2, 3])
def test_hand_over_expires_when_its_controller_dies(steps: int) -> None:
    """The controller dies after each step in turn. Every change expires without cleanup."""
    gather("vrrp1")
    pair, address = Pair(), addresses["public1"]
    everything = (
        lambda: pair.carry("vrrp2", address, "vrrp1", SHORT_SECONDS),
        lambda: pair.keep("vrrp1", address, SHORT_SECONDS),
        lambda: on("vrrp1", f"{HAND_OVER} hold public1 {SHORT_SECONDS}"),
    )
    for step in everything[:steps]:
        step()
    owner = "vrrp2" if steps == len(everything) else "vrrp1"
    until(lambda: owners()["public1"] == [owner], f"public1 on {owner}")
    took = until(nothing_stays, "everything has expired", 3 * SHORT_SECONDS + 10)
    print(f"\nnothing left after {took:.1f} s")
    until(is_healthy, "both are ready")
    assert owners()["public1"] == [owner]


@pytest.mark.parametrize("dies", nodes)
@pytest.mark.parametrize("moved", [False, True])
def test_vip_stays_reachable_when_a_host_dies_during_a_hand_over(dies: str, moved: bool) -> None:
    """The host dies after the setup but before the address is released, or after the address has moved."""

    def die() -> None:
        podman("stop", "--time=0", f"bulkhead-keepalived-{dies}")

    gather("vrrp1")
    try:
        if moved:
            hand_over("public1", "vrrp1", SHORT_SECONDS)
            die()
        else:
            with pytest.raises(AssertionError, match="nsenter"):  # the unreachable host is reported
                hand_over("public1", "vrrp1", SHORT_SECONDS, Pair(before_hold=die))
        took = until(lambda: owners()["public1"] == [other(dies)], f"public1 on {other(dies)}", 5)
        with socket.create_connection((addresses["public1"], 80), timeout=5):
            pass
        print(f"\n{dies} died: public1 on {other(dies)} after {took:.1f} s")
    finally:
        podman("start", f"bulkhead-keepalived-{dies}")
        until(
            lambda: "running" in on(dies, "systemctl is-system-running --wait 2>&1 || :"), f"{dies} is up", 60
        )
        run("podman", "exec", f"bulkhead-keepalived-{dies}", HAND_OVER, "tell")
    until(nothing_stays, "everything has expired", 3 * SHORT_SECONDS + 10)
