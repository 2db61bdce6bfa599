"""Addresses that move by calls to AWS's API, under load: what clients lose, and where the packets go."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from bulkhead.cluster import archive
from bulkhead.config.inventory import VirtualAddress
from bulkhead.node.waiting import poll_until
from bulkhead.operations.commands.drills import picture
from bulkhead.operations.commands.drills.load import NEW, Sample
from bulkhead.operations.commands.drills.recording import PacketPath, Recording, gaps
from bulkhead.operations.commands.drills.watch import ClaimReader
from bulkhead.operations.skeleton.containers import Nodes
from bulkhead.operations.tiers.load_balancers import handover
from bulkhead.operations.tiers.load_balancers.balancers import HandOverState
from bulkhead.operations.tiers.load_balancers.move import Move

LAB = "bulkhead-cloud-addresses"
BALANCERS = ("lb1", "lb2")
ADDRESSES = (
    VirtualAddress("public", "198.18.33.101", "public", "lb1", in_cloud=True),
    VirtualAddress("internal", "198.18.33.103", "internal", "lb1", in_cloud=True),
)
OWN = {"lb1": "198.18.33.11", "lb2": "198.18.33.12", "eye1": "198.18.33.21"}
VPC = "198.18.33.5"
HOLD = "/run/keepalived/hold"
SEEN = "/run/bulkhead-cloud-addresses/state.json"
# keepalived's detection, the calls, and the time that a busy machine takes for both.
LIMIT_SECONDS = 4.0
PATIENCE_SECONDS = 0.5
PACE_SECONDS = 0.05
nodes = Nodes(LAB)


def run(*command: str, text: str | None = None) -> str:
    result = subprocess.run(command, input=text, capture_output=True, text=True, timeout=60)
    assert result.returncode == 0, f"{' '.join(command)}: {result.stderr}"
    return result.stdout


def inside(node: str, *command: str) -> list[str]:
    """Runs a command on the host without SSH, which depends on the network under test."""
    spaces = ("--mount", "--uts", "--ipc", "--net", "--pid")
    return ["nsenter", "--target", nodes.process(node), *spaces, *command]


def on(node: str, command: str) -> str:
    return run(*inside(node, "sh", "-c", command))


def owners(name: str) -> list[str]:
    address = next(vip.address for vip in ADDRESSES if vip.name == name)
    running = [node for node in BALANCERS if nodes.state(node) == "running"]
    return [node for node in running if f" {address}/" in on(node, "ip -o addr show dev eth0")]


def places() -> dict[str, str]:
    """Where the network sends the packets of each address."""
    locations = {}
    for line in on("vpc", "cat /run/vpc/paths").splitlines():
        _, address, host = json.loads(line)
        locations[next(vip.name for vip in ADDRESSES if vip.address == address)] = host
    return locations


def until(wanted: Callable[[], object], what: str, seconds: float = 30.0) -> None:
    reached = poll_until(wanted, seconds=seconds, poll_seconds=0.1)
    assert reached, f"not within {seconds} s: {what}; {places()}, {owners('public')}, {owners('internal')}"


def all_on(node: str) -> bool:
    everywhere = {vip.name: node for vip in ADDRESSES}
    return all(owners(name) == [node] for name in everywhere) and places() == everywhere


def is_healthy() -> bool:
    """Whether all load balancers are ready. After a boot, a host responds before its services do."""
    command = "systemctl is-system-running; /usr/local/lib/bulkhead/keepalived-state || echo fault"
    states = [on(node, command).split() for node in BALANCERS]
    return not any({"starting", "fault", "init"} & set(host_states) for host_states in states)


def gather(node: str) -> None:
    """Puts every address on one load balancer, the way an operation does."""
    other = BALANCERS[1 - BALANCERS.index(node)]
    on(other, f"echo 1 | tee {HOLD}/public {HOLD}/internal")
    until(lambda: all_on(node), f"everything on {node}")
    on(other, f"rm -f {HOLD}/*")
    until(is_healthy, "both are ready")


@pytest.fixture(autouse=True)
def routes() -> Iterator[None]:
    """This machine is the client: its packets for the addresses go through the network."""
    bridge = json.loads(run("ip", "-json", "route", "get", VPC))[0]["dev"]
    for vip in ADDRESSES:
        run("ip", "route", "replace", f"{vip.address}/32", "via", VPC, "dev", bridge)
    yield
    nodes.heal()
    for vip in ADDRESSES:
        run("ip", "route", "delete", f"{vip.address}/32", "via", VPC)
    until(is_healthy, "both are ready")


class Watched:
    """Sends requests to each address on new connections, and records load balancer and network state."""

    def __init__(self, struck: str) -> None:
        owned = {vip.name: struck for vip in ADDRESSES}
        self.recording = Recording(ADDRESSES, BALANCERS, struck, owned, moments=("fault", "healed"))
        self.samples: list[Sample] = []
        self.claims: list[Any] = []
        self.stop = threading.Event()
        self.readers = [
            subprocess.Popen(
                inside(node, *archive.interpreter(), "owned", "600"),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
            )
            for node in BALANCERS
        ]
        self.threads = [
            *(threading.Thread(target=self.request, args=(vip.address,)) for vip in ADDRESSES),
            *(threading.Thread(target=self.listen, args=(n,), daemon=True) for n in range(len(BALANCERS))),
        ]

    def request(self, address: str) -> None:
        """Does not wait for the previous response, so requests continue while one hangs."""
        asking = []
        while not self.stop.wait(PACE_SECONDS):
            asking.append(threading.Thread(target=self.ask, args=(address,)))
            asking[-1].start()
        for thread in asking:
            thread.join()

    def ask(self, address: str) -> None:
        started, problem = time.time(), "no answer"
        try:
            with socket.create_connection((address, 80), timeout=PATIENCE_SECONDS) as connection:
                connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
                response = b""
                while data := connection.recv(4096):
                    response += data
                problem = "" if b" 200 " in response else "cut"
        except OSError as error:
            problem = type(error).__name__
        self.samples.append(Sample(started, time.time(), NEW, address, problem, broken=bool(problem)))

    def listen(self, number: int) -> None:
        process, reader = self.readers[number], None
        assert process.stdin
        assert process.stdout
        process.stdin.write(b"{}")
        process.stdin.close()
        reader = ClaimReader(BALANCERS[number], {vip.address for vip in ADDRESSES}, self.claims)
        for line in process.stdout:
            reader.receive(line)

    def __enter__(self) -> Watched:
        self.recording.started = time.time()
        for thread in self.threads:
            thread.start()
        self.stop.wait(2)  # a baseline with only the load
        assert self.samples, "no request has finished"
        assert all(sample.good for sample in self.samples), "requests are lost before the fault"
        self.recording.fault_at = self.recording.healed_at = time.time()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop.wait(2)  # check that the state is stable
        self.recording.finished = time.time()
        self.stop.set()
        for thread in self.threads[: len(ADDRESSES)]:
            thread.join()
        for process in self.readers:
            process.kill()
            process.wait()
        self.recording.samples, self.recording.claims = self.samples, self.claims
        lines = map(json.loads, on("vpc", "cat /run/vpc/paths").splitlines())
        self.recording.reached = [PacketPath(at, address, host) for at, address, host in lines]

    def verdict(self, what: str, limit: float = LIMIT_SECONDS) -> None:
        """Prints and draws the result, and fails if clients got no response for too long."""
        label = f"{what}: addresses move by calls to the cloud"
        drawn = picture.svg(self.recording, self.recording.started, self.recording.finished, label=label)
        file = Path(os.environ["BULKHEAD_STATE"]) / "log" / f"{what.replace(' ', '-')}.svg"
        file.write_text(drawn)
        print(f"\n{what}: {file}")
        for vip in ADDRESSES:
            samples = [sample for sample in self.samples if sample.address == vip.address]
            since, till = gaps(self.recording)[vip.address]
            gap = till - since
            lost = Counter(sample.error for sample in samples if not sample.good)
            print(f"  {vip.name}: {len(samples)} requests, lost {lost.total()} {dict(lost)}, gap {gap:.2f} s")
            assert gap < limit, f"{vip.name}: no response for {gap:.2f} s"


def test_vips_fail_over_when_the_owner_loses_power() -> None:
    gather("lb1")
    with Watched("lb1") as watched:
        nodes.inject("lb1", "kill")
        until(lambda: all_on("lb2"), "everything on lb2")
    watched.verdict("owner killed")


def test_vips_stay_with_the_new_owner_when_a_frozen_one_thaws() -> None:
    """A call sent before the freeze may arrive after it. The new owner corrects its effect."""
    gather("lb1")
    with Watched("lb1") as watched:
        nodes.freeze("lb1")
        until(lambda: all_on("lb2"), "everything on lb2")
        nodes.thaw("lb1")
        watched.recording.healed_at = time.time()
        time.sleep(3)  # check that the state is stable
        assert all_on("lb2")
    watched.verdict("owner frozen")


def cut(node: str, *others: str) -> None:
    """Drops the packets between a host and others."""
    drops = ", ".join(OWN[other] for other in others)
    rules = f"""table ip test {{
  chain hears {{ type filter hook input priority -310; ip saddr {{ {drops} }} drop; }}
  chain says {{ type filter hook output priority -310; ip daddr {{ {drops} }} drop; }}
}}"""
    run(*inside(node, "nft", "--file", "-"), text=rules)


def test_isolated_owner_gives_up_its_vips_although_it_reaches_the_api() -> None:
    """It gives its addresses up. It still reaches the API, and must not take them back there."""
    gather("lb1")
    with Watched("lb1") as watched:
        cut("lb1", "lb2", "eye1")
        try:
            until(lambda: all_on("lb2"), "everything on lb2, and on no other")
            time.sleep(6)  # longer than the interval between two polls of the cloud
            assert all_on("lb2")
        finally:
            on("lb1", "nft delete table ip test")
            watched.recording.healed_at = time.time()
    watched.verdict("owner cut off")


def test_partition_between_the_load_balancers_moves_no_vip() -> None:
    gather("lb1")
    before = on("vpc", "cat /run/vpc/paths")
    cut("lb1", "lb2")
    try:
        time.sleep(8)  # check that nothing moves
    finally:
        on("lb1", "nft delete table ip test")
    assert all_on("lb1")
    assert on("vpc", "cat /run/vpc/paths") == before


def test_misplaced_vip_is_reassigned() -> None:
    """Simulates a late API call or a manual change in the console."""
    gather("lb1")
    before = len(on("vpc", "cat /run/vpc/paths"))
    program = (
        "import json; from bulkhead.node.load_balancers.cloud import CloudAddress;"
        "from bulkhead.node.load_balancers.cloud_addresses import connect;"
        "settings = json.load(open('/etc/keepalived/cloud-addresses.json'));"
        "cloud = connect(settings['cloud']);"
        "[cloud.take(CloudAddress.of(each)) for each in settings['addresses']]"
    )
    keys = "AWS_EC2_METADATA_DISABLED=true AWS_ACCESS_KEY_ID=lab AWS_SECRET_ACCESS_KEY=lab"
    on("lb2", f'{keys} PYTHONPATH=/usr/local/lib/bulkhead/installed python3 -c "{program}"')
    until(lambda: on("vpc", "cat /run/vpc/paths")[before:].count("lb2") >= len(ADDRESSES), "both have moved")
    until(lambda: all_on("lb1"), "everything back on lb1", 10)


def test_failover_during_an_api_outage_completes_afterwards() -> None:
    gather("lb1")
    rules = """table ip down {
  chain api { type filter hook input priority 0; tcp dport 5000 drop; }
}"""
    run(*inside("vpc", "nft", "--file", "-"), text=rules)
    try:
        on("lb1", f"echo 1 | tee {HOLD}/public {HOLD}/internal")
        until(lambda: owners("public") == owners("internal") == ["lb2"], "keepalived has moved them")
        until(lambda: "imeout" in on("lb2", f"cat {SEEN}"), "the problem is known", 60)
        assert places() == {"public": "lb1", "internal": "lb1"}
    finally:
        on("vpc", "nft delete table ip down")
        on("lb1", f"rm -f {HOLD}/*")
    until(lambda: all_on("lb2"), "everything on lb2", 60)


class Pair:
    """The load balancer interface that a planned move needs, implemented on the scenario's hosts."""

    program = "/usr/local/lib/bulkhead/hand-over"

    def owners(self, address: str) -> list[str]:
        return owners(next(vip.name for vip in ADDRESSES if vip.address == address))

    def in_place(self, host: str, name: str) -> bool:
        seen = json.loads(on(host, f"cat {SEEN}"))[name]
        return bool(seen["owner"] and seen["here"])

    def keep(self, host: str, address: str, seconds: int) -> None:
        on(host, f"{self.program} keep {address} {seconds}")

    def drop(self, host: str, address: str) -> None:
        on(host, f"{self.program} drop {address}")

    def hold(self, name: str, hosts: list[str]) -> None:
        for host in hosts:
            on(host, f"{self.program} hold {name} 10")

    def release(self, name: str, hosts: list[str]) -> None:
        for host in hosts:
            on(host, f"{self.program} unhold {name}")


def test_a_planned_move_loses_no_new_connection() -> None:
    """The old owner serves until the network sends packets to the new one. Requests under way may be cut."""
    gather("lb1")
    pair: Any = Pair()
    states = dict.fromkeys(BALANCERS, HandOverState())
    with Watched("lb1") as watched:
        for source, target in (BALANCERS, BALANCERS[::-1], BALANCERS):
            for vip in ADDRESSES:
                handover.move(Move(vip, source, target), states, list(BALANCERS), pair, seconds=0)
                pair.drop(source, vip.address)
        watched.recording.healed_at = time.time()
    watched.verdict("planned", limit=1)
    lost = [sample for sample in watched.samples if not sample.good]
    assert len(lost) <= 3 * len(ADDRESSES), "more than one for each move"


def test_metrics_report_one_owner_and_no_misplaced_vip() -> None:
    gather("lb1")
    for node in BALANCERS:
        file = "/run/test.prom"
        shown = on(node, f"/usr/local/lib/bulkhead/lb-invariants {file} && cat {file}; rm {file}")
        for vip in ADDRESSES:
            labels = f'{{name="{vip.name}",address="{vip.address}"}}'
            assert f"bulkhead_virtual_address_owners{labels} 1\n" in shown
            assert f'bulkhead_cloud_address_misplaced{{name="{vip.name}"}} 0\n' in shown
