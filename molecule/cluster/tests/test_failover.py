"""Virtual IPs on the load balancers: planned moves that clients do not notice, faults that they notice
briefly, and interrupted operations. Each test prints the requests, the losses and each change of owner.
"""

import itertools
import json
import shlex
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Thread
from typing import Any

import pytest
from breaking import (
    fail_back,
    free_lock,
    on_node,
    require_nothing_lost,
    users,
    wait_for_load,
    wait_until_healthy,
)
from test_deploy import Running
from test_failures import Writer, answers, repositories
from watching import Gaps, Owners

from bulkhead.config.inventory import Inventory, VirtualAddress
from bulkhead.operations.commands.drills.load import Load
from bulkhead.operations.skeleton.containers import Nodes
from bulkhead.operations.tiers.load_balancers.balancers import HAND_OVER, HOLD_DIRECTORY
from bulkhead.status.outside import client_context, public_name
from tests.flood import flood
from tests.scenario import SOAK, only_long, only_soak, shortened, stays, wait_until

pytestmark = pytest.mark.step(name="failover")

# Longer than the load's longest response, and shorter than the lifetime of HAProxy's old workers.
DEADLINE = 40
SHORT_DEADLINE = 12
MOVED_SECONDS = 30
WELL_SECONDS = 180
# The longest outage allowed when the whole cluster shares a few cores. bench/failover has the goal.
GAP_SECONDS = 3.0
# A frozen owner's kernel lets its addresses expire, and the witnesses resolve a partition.
BOTH_SECONDS = 2.0
# The two hosts are polled in turn, so a move between the two polls is not a real overlap.
LOOK_SECONDS = 0.15
LASTS_SECONDS = 3  # time to check stability: several times as long as an election
ASIDE = "bulkhead_test"  # the nftables table that blocks traffic


@pytest.fixture
def balancers(inventory: Inventory) -> list[str]:
    return [host.name for host in inventory.hosts("load_balancers")]


@pytest.fixture
def loads(inventory: Inventory, token: str) -> Callable[[], Load]:
    return lambda: users(inventory, token)


@pytest.fixture
def owners(nodes: Nodes, inventory: Inventory, balancers: list[str]) -> Owners:
    return Owners({host: nodes.process(host) for host in balancers}, inventory.virtual_addresses)


@pytest.fixture(scope="module", autouse=True)
def begun() -> None:
    wait_until_healthy(WELL_SECONDS)


@pytest.fixture(autouse=True)
def home(balancers: list[str]) -> Iterator[None]:
    """After a test, every address is on the owner that the inventory names, and nothing is left behind."""
    yield
    wait_until_healthy(WELL_SECONDS)
    wait_until(lambda: left_on(balancers) == {}, MOVED_SECONDS, "no hand-over is left")


@pytest.fixture
def fails_back(fab: Any) -> Iterator[None]:
    """For a test whose fault moves addresses."""
    yield
    fail_back(fab, WELL_SECONDS)


def left_on(balancers: Sequence[str]) -> dict[str, Any]:
    """The leftovers of a hand-over on the hosts."""
    leftovers = {}
    for host in balancers:
        state = json.loads(on_node(host, f"sudo {HAND_OVER} tell"))
        held = on_node(host, f"sudo ls {HOLD_DIRECTORY}").split()
        remaining = {key: value for key in ("kept", "carried") if (value := state[key])}
        if held:
            remaining["held"] = held
        if remaining:
            leftovers[host] = remaining
    return leftovers


def done(fab: Any, *arguments: str) -> str:
    result = fab(*arguments)
    print(result.stdout)
    assert result.returncode == 0, (
        f"fab {' '.join(arguments)}: {result.returncode}\n{result.stdout}{result.stderr}"
    )
    return str(result.stdout)


def public(inventory: Inventory) -> list[VirtualAddress]:
    return [vip for vip in inventory.virtual_addresses if vip.kind == "public"]


def internal(inventory: Inventory) -> VirtualAddress:
    return next(vip for vip in inventory.virtual_addresses if vip.kind == "internal")


def hold_invariants(fab: Any) -> None:
    """Retries: a neighbour that resolved the address during the move is updated a second later."""
    outputs: list[str] = []

    def holds() -> bool:
        result = fab("lb.invariants")
        outputs[:] = [result.stdout + result.stderr]
        return bool(result.returncode == 0)

    try:
        wait_until(holds, MOVED_SECONDS, "bulkhead lb.invariants finds nothing")
    except BaseException:
        print(*outputs)
        raise


# --- planned ------------------------------------------------------------------------------------------------


def test_planned_failover_and_failback_lose_no_request(
    inventory: Inventory, fab: Any, loads: Callable[[], Load], owners: Owners
) -> None:
    """Covers new connections, keep-alive connections, writes, and responses that outlast a move."""
    rounds = 20 if SOAK else 2
    requests = lost = streams = 0
    started = time.monotonic()
    with owners:
        for _, address in zip(range(rounds), itertools.cycle(public(inventory)), strict=False):
            with loads() as load:
                wait_for_load(load)
                for arguments in (("lb.failover", address.name), ("lb.failback",)):
                    output = done(fab, *arguments, f"--drain-deadline={DEADLINE}", "--yes")
                    assert f"{address.name}: all connections finished" in output, (
                        "connections were closed at the deadline"
                    )
                    assert "All load balancer checks passed." in output
                    assert len(owners.now(address.name)) == 1
            require_nothing_lost(load)
            requests, streams = requests + load.requests, streams + load.asked["stream"]
            lost += load.lost
            hold_invariants(fab)
    print(f"{rounds} times there and back: {requests} requests, {streams} streams, lost {lost}")
    print(owners.summary(started))
    assert streams >= 2 * rounds, "too few long responses for a meaningful result"
    for address in public(inventory):
        assert owners.both_seconds(address.name) < LOOK_SECONDS, owners.summary(started)


@only_long  # planned moves with all kinds of clients run in each form
@pytest.mark.usefixtures("fails_back")
def test_long_http2_response_survives_a_planned_failover(inventory: Inventory, fab: Any) -> None:
    """HAProxy asks the client to close the connection while a response is still in flight."""
    address = public(inventory)[0]
    command = (
        "curl --silent --show-error --max-time 50 --http2 --cacert /etc/bulkhead/pki/ca.crt "
        f"--connect-to ::{address.address}:443 --write-out '%{{http_version}} %{{num_connects}}' "
        f"'https://{public_name(inventory, address.address)}/stream?seconds=15'"
    )
    served = f"sudo {HAND_OVER} connections"
    with ThreadPoolExecutor() as beside:
        response = beside.submit(on_node, inventory.hosts("workers")[0].name, command)
        wait_until(
            lambda: "443" in json.loads(on_node(str(address.owner), served)).get(address.address, {}),
            MOVED_SECONDS,
            "the response has started",
        )
        output = done(fab, "lb.failover", address.name, f"--drain-deadline={DEADLINE}", "--yes")
        lines = response.result().splitlines()
    print(f"{len(lines)} lines, the last: {lines[-1]}")
    assert "connections still on the old owner" in output, "the response finished before the VIP moved"
    assert lines[-2:] == ["end", "2 1"], "expected the full response over one HTTP/2 connection"


@only_long  # the planned failover above and the drill move it too
def test_failover_of_the_internal_vip_loses_no_committed_row(
    inventory: Inventory, fab: Any, public_addresses: Any, token: str, outside: Any
) -> None:
    """PostgreSQL sessions never close by themselves, so they are closed and counted at the deadline."""
    name = internal(inventory).name
    writer = Writer(f"https://{public_addresses[0].address}", token, client_context(inventory))
    thread = Thread(target=writer.run, daemon=True)
    thread.start()
    try:
        wait_until(lambda: len(writer.acknowledged) >= 10, 30, "the first rows")
        output = done(fab, "lb.failover", name, "--drain-deadline=5", "--yes")
        output += done(fab, "lb.failback", "--drain-deadline=5", "--yes")
        before = len(writer.acknowledged)
        wait_until(lambda: len(writer.acknowledged) >= before + 10, 30, "rows over new sessions")
    finally:
        writer.stop.set()
        thread.join(timeout=30)
    cut = [line.strip() for line in output.splitlines() if "were closed at the deadline" in line]
    assert any("5432" in line for line in cut), f"no PostgreSQL session was closed at the deadline: {output}"
    present = repositories(outside, public_addresses[0].address)
    lost = [row for row in writer.acknowledged if row not in present]
    gap = max((b - a for a, b in itertools.pairwise(writer.written_at)), default=0.0)
    print(f"{cut}; {len(writer.acknowledged)} rows acknowledged, {len(lost)} lost, longest wait {gap:.1f} s")
    assert lost == []


@only_long
@pytest.mark.parametrize("name", ["lb.restart", "lb.reload", "lb.patch"])
def test_load_balancer_maintenance_loses_no_request(
    name: str, inventory: Inventory, fab: Any, loads: Callable[[], Load], balancers: list[str]
) -> None:
    """Uses a load balancer without the internal address, because sessions on that address would be cut."""
    host = next(balancer for balancer in balancers if balancer != internal(inventory).owner)
    with loads() as load:
        wait_for_load(load)
        output = done(fab, name, host, f"--drain-deadline={DEADLINE}", "--yes")
    print(load.summary)
    assert f"Done: {host}. Every virtual IP is back on its owner." in output
    require_nothing_lost(load)


def test_keepalived_reload_keeps_the_vrrp_process_and_its_priority(inventory: Inventory) -> None:
    """The scenario `keepalived` has no real-time priority."""
    host = inventory.hosts("load_balancers")[0]
    show = "sudo sh -c 'read pid </run/vrrp.pid; chrt --pid $pid; prlimit --rttime --pid $pid'"
    before = on_node(host.name, show)
    assert f"scheduling priority: {host.literal('keepalived_realtime_priority')}\n" in before
    on_node(host.name, "sudo systemctl reload keepalived")
    stays(lambda: on_node(host.name, show) == before, LASTS_SECONDS, "the process is unchanged")


@only_long
@pytest.mark.usefixtures("fails_back")
def test_hand_over_expires_when_its_controller_dies(
    inventory: Inventory, fab: Any, loads: Callable[[], Load], balancers: list[str]
) -> None:
    address = public(inventory)[0]
    with loads() as load:
        wait_for_load(load)
        command = ("lb.failover", address.name, f"--drain-deadline={SHORT_DEADLINE}", "--yes")
        with Running(*command) as controller:
            controller.until("moved in")
            controller.process.send_signal(signal.SIGKILL)
            controller.process.wait()
        free_lock(inventory)
        # The kept address outlives the rest by 5 s, and a hold expires 10 s after it was set.
        took = wait_until(lambda: left_on(balancers) == {}, SHORT_DEADLINE + MOVED_SECONDS, "nothing is left")
    print(f"nothing left {took:.1f} s after the controller was killed; {load.summary}")
    # No controller asked keep-alive clients to reconnect, so their connections were cut at the deadline.
    assert {loss.kind for loss in load.losses} <= {"kept", "write"}, load.summary
    hold_invariants(fab)


# --- faults -------------------------------------------------------------------------------------------------

FAULTS: dict[str, tuple[str, float]] = {
    # The fault on the owner of the first public address, and how long split-brain may last.
    "HAProxy hangs": ("sudo systemctl kill -s STOP haproxy", LOOK_SECONDS),
    "HAProxy killed": ("sudo systemctl kill -s KILL haproxy", LOOK_SECONDS),
    # Its addresses stay until systemd has restarted it.
    "keepalived killed": ("sudo systemctl kill -s KILL keepalived", BOTH_SECONDS),
    "frozen": ("", BOTH_SECONDS),
    "power off": ("", BOTH_SECONDS),
}
REPAIR = "sudo systemctl kill -s CONT haproxy || :; sudo systemctl start haproxy keepalived"


@only_long
@pytest.mark.usefixtures("fails_back")
# test_drill has the others.
@pytest.mark.parametrize("fault", shortened(FAULTS, ("HAProxy hangs", "keepalived killed"), only_soak))
def test_vips_fail_over_quickly_after_a_fault(
    fault: str,
    inventory: Inventory,
    nodes: Nodes,
    loads: Callable[[], Load],
    owners: Owners,
) -> None:
    address = public(inventory)[0]
    victim = str(address.owner)
    command, both = FAULTS[fault]
    gaps = Gaps(public(inventory))
    try:
        with loads() as load, owners, gaps:
            wait_for_load(load)
            wait_until(lambda: gaps.answers[address.name] > 20, 60, "the VIP responds")
            started = time.monotonic()
            if fault == "frozen":
                nodes.freeze(victim)
            elif fault == "power off":
                nodes.kill(victim)
            else:
                on_node(victim, command)
            if fault != "keepalived killed":  # it may restart before its peer notices
                wait_until(
                    lambda: all(
                        owners.now(vip.name) not in ((victim,), ()) for vip in inventory.virtual_addresses
                    ),
                    MOVED_SECONDS,
                    f"every address away from {victim}",
                )
            time.sleep(LASTS_SECONDS)  # check that the state is stable
            if fault == "frozen":
                nodes.thaw(victim)
                time.sleep(LASTS_SECONDS)  # check that it takes no address back
                assert victim not in owners.now(address.name), owners.summary(started)
            worst = {vip.name: gaps.longest_of(vip.name) for vip in public(inventory)}
        print(f"{victim}, {fault}: longest time without an answer {worst}\n{owners.summary(started)}")
        assert max(worst.values()) < GAP_SECONDS
        for checked_vip in inventory.virtual_addresses:
            assert len(owners.now(checked_vip.name)) == 1, owners.summary(started)
            assert owners.both_seconds(checked_vip.name) < both, owners.summary(started)
        with loads() as after:
            wait_for_load(after)
        assert after.lost == 0, f"requests failed after the recovery: {after.summary}"
    finally:
        if command:
            on_node(victim, REPAIR)


@contextmanager
def cut(host: str, *others: str) -> Iterator[None]:
    """Drops the packets from these addresses to a host."""
    addresses = ", ".join(others)
    rules = [f"add table inet {ASIDE}"]
    for hook, side in (("input", "saddr"), ("output", "daddr")):
        rules += [
            f"add chain inet {ASIDE} {hook} {{ type filter hook {hook} priority -5; }}",
            f"add rule inet {ASIDE} {hook} ip {side} {{ {addresses} }} drop",
        ]
    on_node(host, "sudo nft --file -", given="\n".join(rules) + "\n")
    try:
        yield
    finally:
        on_node(host, f"sudo nft delete table inet {ASIDE}")


@only_long
@pytest.mark.usefixtures("fails_back")
def test_isolated_load_balancer_gives_up_its_vips(
    inventory: Inventory, owners: Owners, balancers: list[str]
) -> None:
    """It loses its peer and the witnesses, but not its clients. They must not be split over two owners."""
    witnesses = [host.node_address for host in inventory.hosts("witnesses")]
    if not witnesses:
        pytest.skip("this environment has no witnesses")
    address = public(inventory)[0]
    isolated = str(address.owner)
    others = [host.node_address for host in inventory.hosts("load_balancers") if host.name != isolated]
    with owners:
        wait_until(lambda: owners.now(address.name) == (isolated,), MOVED_SECONDS, "the watcher has started")
        started = time.monotonic()
        with cut(isolated, *others, *witnesses):
            wait_until(
                lambda: (
                    owners.now(address.name) not in ((isolated,), ()) and len(owners.now(address.name)) == 1
                ),
                MOVED_SECONDS,
                f"{address.name} away from {isolated}",
            )
            time.sleep(LASTS_SECONDS)  # check that the state is stable
        time.sleep(LASTS_SECONDS)  # the address must not move back by itself
    print(f"{isolated} hears nobody:\n{owners.summary(started)}")
    assert owners.now(address.name) == tuple(host for host in balancers if host != isolated)
    assert owners.both_seconds(address.name) < BOTH_SECONDS, owners.summary(started)


@only_long
def test_cpu_load_moves_no_vip(owners: Owners, balancers: list[str]) -> None:
    """Runs two busy loops per core on both load balancers. No address may move."""
    loops = shlex.quote("for n in $(seq $((2 * $(nproc)))); do while :; do :; done & done; wait")
    with owners:
        wait_until(lambda: owners.samples > 50, MOVED_SECONDS, "the watcher has started")
        started = time.monotonic()
        for host in balancers:
            on_node(host, f"sudo systemd-run --quiet --collect --unit=bulkhead-busy sh -c {loops}")
        try:
            stays(lambda: not owners.moved(), 4 * LASTS_SECONDS, "no address moves")
        finally:
            for host in balancers:
                on_node(host, "sudo systemctl stop bulkhead-busy")
    print(
        f"both cores busy on {' and '.join(balancers)}, {owners.samples} samples:\n{owners.summary(started)}"
    )
    assert not owners.moved(), owners.summary(started)


@only_long
@pytest.mark.usefixtures("fails_back")
def test_load_balancer_without_back_ends_keeps_its_vips_until_a_failover(
    inventory: Inventory, fab: Any, outside: Any, owners: Owners
) -> None:
    """The limit that ADR 22 names."""
    address = public(inventory)[0]
    victim = str(address.owner)
    servers = [host.node_address for host in inventory.hosts("app_servers")]
    with owners, cut(victim, *servers):
        wait_until(
            lambda: not answers(outside, address.address, "/readyz"), MOVED_SECONDS, "the readiness URL fails"
        )
        stays(lambda: owners.now(address.name) == (victim,), LASTS_SECONDS, f"{victim} keeps {address.name}")
        done(fab, "lb.failover", victim, "--drain-deadline=2", "--yes")
        assert answers(outside, address.address, "/readyz")


@only_long
def test_connection_flood_moves_no_vip(
    inventory: Inventory, loads: Callable[[], Load], owners: Owners
) -> None:
    """Opens more connections than a load balancer accepts, on both of its public ports."""
    with owners:
        wait_until(lambda: owners.samples > 50, MOVED_SECONDS, "the watcher has started")
        started = time.monotonic()
        with flood(public(inventory)[0].address, {443: 2000, 80: 500}):
            stays(lambda: not owners.moved(), 2 * LASTS_SECONDS, "no address moves")
        with loads() as after:
            wait_for_load(after)
    print(f"flood of connections:\n{owners.summary(started)}\nafterwards {after.summary}")
    assert not owners.moved(), owners.summary(started)
    require_nothing_lost(after)


@contextmanager
def full(host: str) -> Iterator[None]:
    """Fills the directories that the host's services write to. The rest of its disk is this machine's."""
    loop = "for place in /run /var/log/journal; do"
    try:
        on_node(
            host,
            f"{loop} used=$(df --output=used --block-size=1K $place | tail -n 1); "
            "sudo mount -o remount,size=$((used + 1024))k $place; "
            'sudo sh -c "cat /dev/zero > $place/full" 2>/dev/null || :; done',
        )
        yield
    finally:
        on_node(host, f"{loop} sudo rm -f $place/full; sudo mount -o remount,size=50% $place; done")


@only_long
def test_full_disk_moves_no_vip(inventory: Inventory, loads: Callable[[], Load], owners: Owners) -> None:
    victim = str(public(inventory)[0].owner)
    with loads() as load, owners:
        wait_for_load(load)
        started = time.monotonic()
        with full(victim):
            assert "100%" in on_node(victim, "df --output=pcent /run")
            stays(lambda: not owners.moved(), 2 * LASTS_SECONDS, "no address moves")
    print(f"no room left on {victim}:\n{owners.summary(started)}\n{load.summary}")
    assert not owners.moved(), owners.summary(started)
    require_nothing_lost(load)
