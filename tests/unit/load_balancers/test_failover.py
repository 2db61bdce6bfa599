"""Planned moves of addresses: what moves, in which order, when it is refused, and the cleanup."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from balancer_fakes import EVERYWHERE, HOME, Balancers
from clock_fake import Clock
from cluster_fakes import gone, inventory, server, statistics

from bulkhead.cluster.connections import Result, map_hosts
from bulkhead.cluster.programs import Program
from bulkhead.config.inventory import Inventory
from bulkhead.errors import (
    CancelledError,
    FailedError,
    OvertakenError,
    RefusedError,
    SettingsError,
    UnreachableError,
)
from bulkhead.operations.commands import failover as failover_command
from bulkhead.operations.commands.maintenance import load_balancers as upkeep
from bulkhead.operations.skeleton import machine
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.load_balancers import failover, handover, move
from bulkhead.operations.tiers.load_balancers.balancers import Carried, HandOverState, LoadBalancers
from bulkhead.operations.tiers.load_balancers.move import Move
from bulkhead.operations.tiers.load_balancers.neighbours import NeighbourTable
from bulkhead.operations.tiers.load_balancers.readiness import require_ready
from bulkhead.status.outside import AddressCheck

V1, V2, INTERNAL = (vip.address for vip in EVERYWHERE)


pytestmark = pytest.mark.usefixtures("clock")


@pytest.fixture
def environment(tmp_path: Path) -> Inventory:
    """The inventory, with a separate ledger."""
    return inventory(release_store=str(tmp_path))


def fail_back(
    environment: Inventory, pair: Balancers, *, yes: bool = True, dry_run: bool = False, seconds: int = 1
) -> None:
    failover_command.run(
        Operation(environment, "lb.failback", yes, dry_run), pair, move.home, seconds=seconds
    )


def fail_over(environment: Inventory, pair: Balancers, operand: str | None) -> None:
    wanted = Operation(environment, "lb.failover", yes=True)
    failover_command.run(wanted, pair, partial(move.away, operand), target=operand, seconds=1)


def maintain(
    environment: Inventory,
    pair: Balancers,
    name: str,
    host: str | None = None,
    *,
    yes: bool = False,
    dry_run: bool = False,
    seconds: int | None = None,
) -> None:
    upkeep.run(Operation(environment, f"lb.{name}", yes, dry_run), pair, host, seconds=seconds)


def ledger_text(environment: Inventory) -> str:
    return (Path(str(environment.variables["release_store"])) / "operations.jsonl").read_text()


# --- what moves


def test_nothing_to_do(environment: Inventory, capsys: pytest.CaptureFixture[str]) -> None:
    pair = Balancers()
    fail_back(environment, pair)
    assert pair.log == []
    assert "Nothing to do" in capsys.readouterr().out


def test_handover_steps_run_in_order(environment: Inventory, capsys: pytest.CaptureFixture[str]) -> None:
    pair = Balancers(public2="lb1")
    fail_back(environment, pair, seconds=7)
    assert pair.where == HOME
    assert pair.log == [
        "lb2 carries public2 to lb1 for 7",
        "lb1 keeps public2 for 7",
        "hold public2 on lb1",
        "release public2 on lb1",
        "ask public2",
        "lb1 drops public2",
        "lb2 ends public2",
    ]
    output = capsys.readouterr().out
    assert "public2 (192.0.2.102): lb1 -> lb2" in output
    assert "HTTP 200" in output
    assert "all connections finished" in output


def test_all_moves_come_before_the_wait_for_connections(environment: Inventory) -> None:
    pair = Balancers(public2="lb1", internal="lb2")
    pair.open = {V2: {"443": 3}}
    pair.ending = True
    fail_back(environment, pair)
    drops = [line for line in pair.log if "drops" in line]
    assert pair.log.index("release internal on lb2") < pair.log.index(drops[0])
    assert pair.held == set()
    assert not any(pair.kept.values())
    assert not any(pair.carried.values())


def test_connections_left_at_the_deadline_are_counted(
    environment: Inventory, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    pair = Balancers(public2="lb1")
    pair.open = {V2: {"443": 2, "22": 1}}
    monkeypatch.setattr(failover, "drain_seconds", lambda _address, _given: 0)
    fail_back(environment, pair)
    output = capsys.readouterr().out
    assert "open connections: 1 on port 22, 2 on port 443; deadline" in output
    assert "public2: 1 on port 22, 2 on port 443 were closed at the deadline" in output
    assert '"cut": {"443": 2, "22": 1}' in ledger_text(environment)


def test_haproxy_is_reloaded_once_for_keep_alive_clients(environment: Inventory) -> None:
    pair = Balancers(public1="lb2", public2="lb2")
    pair.told["lb2"] = replace(pair.told["lb2"], worker_seconds=660)
    pair.open = {V1: {"443": 2}}
    fail_back(environment, pair, seconds=600)
    assert pair.log.count("lb2 asks for new connections") == 1
    assert pair.log.index("lb2 asks for new connections") > pair.log.index("ask public1"), "it has moved"
    assert '"cut": {}' in ledger_text(environment)


@pytest.mark.parametrize(
    ("moved", "worker_seconds", "reason"),
    [
        ("public2", 0, "the old worker would be gone before the deadline"),
        ("public2", 1, "the old worker would be gone before the deadline"),
        ("internal", 660, "no HTTP there"),
    ],
)
def test_haproxy_is_not_reloaded_when_unsafe_or_useless(moved: str, worker_seconds: int, reason: str) -> None:
    address = next(vip for vip in EVERYWHERE if vip.name == moved)
    state = HandOverState(worker_seconds=worker_seconds)
    assert not handover._must_reload(Move(address, "lb1", "lb2"), 2.0, state), reason


def test_failed_reload_is_only_reported(environment: Inventory, capsys: pytest.CaptureFixture[str]) -> None:
    pair = Balancers(public2="lb1")
    pair.told["lb1"] = replace(pair.told["lb1"], worker_seconds=660)
    pair.open = {V2: {"443": 2}}

    def close_keep_alive(host: str) -> None:
        raise FailedError(f"{host}: its HAProxy is down")

    pair.close_keep_alive = close_keep_alive
    fail_back(environment, pair, seconds=1)
    output = capsys.readouterr().out
    assert "lb1 could not ask its clients to reconnect: lb1: its HAProxy is down" in output
    assert "2 on port 443 were closed at the deadline" in output


def test_drain_waits_until_the_deadline(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    pair.open = {V2: {"22": 1}}
    polls: list[int] = []
    connections = pair.connections

    def counted(hosts: Any) -> Any:
        polls.append(1)
        return connections(hosts)

    pair.connections = counted
    fail_back(environment, pair, seconds=60)
    assert len(polls) > 50, "it polls until the minute has passed"
    assert pair.open == {}


def test_drain_polls_only_the_old_owners_connections(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    pair.open = {V2: {"22": 1}}
    fail_back(environment, pair, seconds=60)
    while_waiting = pair.asked[pair.asked.index("connections of lb1") :]
    assert set(while_waiting[:10]) == {"connections of lb1"}


def test_deadline_is_not_later_than_the_hosts_time_limit(
    environment: Inventory, monkeypatch: pytest.MonkeyPatch, clock: Clock
) -> None:
    """Packets of old connections are forwarded until then, however long the move itself took."""
    pair = Balancers(public2="lb1")
    carry, hold, finish = pair.carry, pair.hold, handover.finish
    carried: list[float] = []
    deadlines: list[float] = []

    def timed_carry(*arguments: Any) -> None:
        carried.append(clock.monotonic())
        carry(*arguments)

    def slow(*arguments: Any) -> None:
        clock.sleep(0.2)
        hold(*arguments)

    def waits(moves: Any, *others: Any, **options: Any) -> Any:
        deadlines.extend(until for _, until in moves.values())
        return finish(moves, *others, **options)

    pair.carry, pair.hold = timed_carry, slow
    monkeypatch.setattr(handover, "finish", waits)
    fail_back(environment, pair, seconds=1)
    assert deadlines[0] <= carried[0] + 1


def silence(pair: Balancers, polls: range, calls: list[int]) -> None:
    connections = pair.connections

    def silent(hosts: Any) -> Any:
        calls.append(1)
        if len(calls) - 1 in polls:
            return {host: UnreachableError(host, "no answer in time") for host in hosts}
        return connections(hosts)

    pair.connections = silent


def test_drain_continues_while_the_old_owner_is_briefly_unreachable(
    environment: Inventory, capsys: pytest.CaptureFixture[str]
) -> None:
    pair = Balancers(public2="lb1")
    pair.open, pair.ending = {V2: {"22": 1}}, True
    silence(pair, range(1, 4), [])
    fail_back(environment, pair, seconds=30)
    output = capsys.readouterr().out
    assert output.count("lb1 did not report its connections; retrying: lb1: no answer in time") == 1
    assert "public2: all connections finished" in output


def test_unreachable_old_owner_drains_until_the_deadline(
    environment: Inventory, capsys: pytest.CaptureFixture[str]
) -> None:
    pair = Balancers(public2="lb1", internal="lb2")
    pair.open = {V2: {"22": 1}}
    calls: list[int] = []
    silence(pair, range(10_000), calls)
    drop = pair.drop

    def away(host: str, address: str) -> None:
        if host == "lb1":
            raise UnreachableError("lb1", "no answer in time")
        drop(host, address)

    pair.drop = away
    fail_back(environment, pair, seconds=60)
    output = capsys.readouterr().out
    assert len(calls) > 10
    assert "public2: lb1 did not respond; its remaining connections were closed at the deadline" in output
    assert "the handover rule expires" in output
    assert "lb2 drops internal" in pair.log, "the other address is not forgotten"
    assert '"cut": null' in ledger_text(environment)


@pytest.mark.parametrize("method", ["drop", "close_keep_alive"])
def test_lost_lock_stops_the_drain(environment: Inventory, method: str) -> None:
    pair = Balancers(public2="lb1")
    pair.told["lb1"] = replace(pair.told["lb1"], worker_seconds=660)
    pair.open = {V2: {"443": 2}}

    def overtaken(host: str, *_: Any) -> None:
        raise OvertakenError(host, "a later operation was here")

    setattr(pair, method, overtaken)
    with pytest.raises(OvertakenError):
        fail_back(environment, pair, seconds=1)


def test_internal_addresses_have_a_shorter_deadline() -> None:
    public, _, internal = EVERYWHERE
    assert failover.drain_seconds(public, None) > 5 * failover.drain_seconds(internal, None)
    assert failover.drain_seconds(internal, 300) == 300


@pytest.mark.parametrize("given", ["0", "-1", "ten", "1.5", "99999999", "", "²"])
def test_invalid_deadline_is_refused(given: str) -> None:
    with pytest.raises(SettingsError, match="--drain-deadline must be"):
        failover.deadline(given)


def test_failover_of_a_host_moves_all_its_addresses(environment: Inventory) -> None:
    pair = Balancers()
    fail_over(environment, pair, "lb1")
    assert pair.where == {"public1": "lb2", "public2": "lb2", "internal": "lb2"}


@pytest.mark.parametrize("operand", ["public2", V2])
def test_one_address_moves_by_name_or_ip(environment: Inventory, operand: str) -> None:
    pair = Balancers()
    fail_over(environment, pair, operand)
    assert pair.where == {**HOME, "public2": "lb1"}


def test_default_operand_is_the_only_active_host(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    fail_over(environment, pair, None)
    assert set(pair.where.values()) == {"lb2"}


def test_operand_is_required_with_two_active_hosts(environment: Inventory) -> None:
    with pytest.raises(SettingsError, match="lb1 and lb2 have virtual IPs") as caught:
        fail_over(environment, Balancers(), None)
    assert "bulkhead lb.failover lb1" in caught.value.hint


def test_unknown_operand_is_refused(environment: Inventory) -> None:
    with pytest.raises(SettingsError, match="'lb9' is not a load balancer or virtual IP") as caught:
        fail_over(environment, Balancers(), "lb9")
    assert "lb1, lb2, public1" in caught.value.hint


def test_moving_back_during_a_drain_removes_the_old_rules(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    # lb1 took it a minute ago, and forwards unknown connections to lb2, which keeps the address for them.
    pair.carried = {"lb1": {V2: Carried("own address of lb2", 500)}}
    pair.kept = {"lb2": {V2: 500}}
    fail_back(environment, pair)
    assert pair.log.index("lb1 ends public2") > pair.log.index("hold public2 on lb1")
    assert "lb2 drops public2" in pair.log
    assert pair.kept == {"lb1": {}, "lb2": {}}


def test_forwarding_to_a_third_host_is_kept(environment: Inventory) -> None:
    trio = Balancers(public2="lb1")
    trio.carried = {"lb1": {V2: Carried("own address of lb3", 500)}}
    fail_back(environment, trio)
    assert trio.carried["lb1"] == {V2: Carried("own address of lb3", 500)}


def test_with_three_load_balancers_the_bystander_is_held_before_the_owner(environment: Inventory) -> None:
    trio = Balancers(public1="lb3")
    trio.nodes["lb3"] = replace(trio.nodes["lb2"], host="lb3")
    trio.told["lb3"] = trio.told["lb2"]
    fail_back(environment, trio)
    assert trio.where == HOME
    at = trio.log.index("hold public1 on lb2")
    assert trio.log[at : at + 3] == [
        "hold public1 on lb2",
        "hold public1 on lb3",
        "release public1 on lb2,lb3",
    ]


# --- prompts, output and records


def test_a_dry_run_changes_nothing(environment: Inventory, capsys: pytest.CaptureFixture[str]) -> None:
    pair = Balancers(public2="lb1")
    fail_back(environment, pair, dry_run=True)
    assert pair.log == []
    assert "lb1 -> lb2" in capsys.readouterr().out


def test_move_requires_confirmation(environment: Inventory, monkeypatch: pytest.MonkeyPatch) -> None:
    pair = Balancers(public2="lb1")
    monkeypatch.setattr("sys.stdin.isatty", lambda: True, raising=False)
    monkeypatch.setattr("builtins.input", lambda _question: "no")
    with pytest.raises(RefusedError, match="Not confirmed"):
        fail_back(environment, pair, yes=False)
    assert pair.log == []


def test_the_ledger_has_each_move(environment: Inventory) -> None:
    fail_over(environment, Balancers(), "lb1")
    entries = ledger_text(environment).splitlines()
    assert [line for line in entries if '"moved"' in line and '"to": "lb2"' in line]
    assert '"host": "lb1"' in entries[0], "`bulkhead ledger` needs it to suggest the command"
    assert '"result": "done"' in entries[-1]


# --- failures during a move


def test_stuck_address_fails_and_is_cleaned_up(environment: Inventory) -> None:
    pair = Balancers(public1="lb2", public2="lb1")
    pair.stuck = True
    with pytest.raises(FailedError, match=r"public1 did not move to lb1 .*It is on lb2") as caught:
        fail_back(environment, pair)
    assert pair.held == set()
    assert not any("public2" in line for line in pair.log), "the second is not tried"
    assert not any(pair.kept.values())
    assert not any(pair.carried.values())
    assert "ssh lb1" in caught.value.hint


def test_failure_names_the_addresses_already_moved(environment: Inventory) -> None:
    pair = Balancers(public1="lb2", public2="lb1")
    hold = pair.hold

    def first_only(name: str, hosts: list[str]) -> None:
        pair.stuck = name != "public1"
        hold(name, hosts)

    pair.hold = first_only
    with pytest.raises(FailedError, match=r"public2 did not move to lb2[\s\S]*Already moved: public1\."):
        fail_back(environment, pair)


def test_interrupt_removes_all_holds(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    pair.interrupt_while_held = True
    with pytest.raises(CancelledError, match="All holds were removed") as caught:
        fail_back(environment, pair)
    assert caught.value.exit_code == 130
    assert pair.held == set()


def test_partly_set_hold_is_removed(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")

    def hold(name: str, hosts: list[str]) -> None:
        pair.held.add((name, hosts[0]))
        raise UnreachableError("lb1", "it went away")

    pair.hold = hold
    with pytest.raises(UnreachableError):
        fail_back(environment, pair)
    assert pair.held == set()


def test_unresponsive_address_fails_the_move(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    pair.answer = AddressCheck(None, 100, "connection refused")
    with pytest.raises(FailedError, match="public2 is on lb2, but does not respond: connection refused"):
        fail_back(environment, pair)


def test_status_503_counts_as_a_response(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    pair.answer = AddressCheck(503, 3)
    fail_back(environment, pair)
    assert pair.where == HOME


# --- refusals


def refusal(environment: Inventory, pair: Balancers) -> RefusedError:
    with pytest.raises(RefusedError) as caught:
        fail_back(environment, pair)
    assert pair.log == [], "nothing was changed"
    return caught.value


Damage = Callable[[Balancers], None]


def with_facts(host: str, **changes: Any) -> Damage:
    def change(pair: Balancers) -> None:
        pair.nodes[host] = replace(pair.nodes[host], **changes)

    return change


def with_state(host: str, **changes: Any) -> Damage:
    def change(pair: Balancers) -> None:
        pair.told[host] = replace(pair.told[host], **changes)

    return change


def held(pair: Balancers) -> None:
    pair.held.add(("public2", "lb2"))


def lost(pair: Balancers) -> None:
    pair.nodes["lb2"] = gone("lb2")


@pytest.mark.parametrize(
    ("damage", "message", "hint"),
    [
        (lost, "lb2 is unreachable", "uptime"),
        (
            with_facts("lb2", alive=False),
            "lb2 cannot take over public2: its HAProxy does not respond",
            "haproxy",
        ),
        (
            with_facts("lb2", services={"keepalived.service": "failed"}),
            "its keepalived is failed",
            "keepalived",
        ),
        (held, "left a hold on this address", "rm /run/keepalived/hold/public2"),
        (
            with_state("lb2", configuration={"haproxy.cfg": "b"}),
            "differs from that of lb1: haproxy.cfg",
            "bulkhead converge load_balancers",
        ),
        (
            with_state("lb2", configuration={}),
            "differs from that of lb1: haproxy.cfg",
            "bulkhead converge load_balancers",
        ),
        (
            with_state("lb2", free={"/": 0.5, "/var/log": 0.04}),
            "only 4% of /var/log is free",
            "df -h /var/log",
        ),
        (
            with_state("lb2", certificates={"node.crt": 0}),
            "node.crt has expired, or expires within 1 day",
            "Renew it",
        ),
        (
            with_state("lb2", certificates={"a.pem": -1}),
            "a.pem has expired, or expires within 1 day",
            "Renew it",
        ),
        (
            with_state("lb2", missing=("ip_forward is 0, not 1",)),
            "lb2 cannot hand over connections",
            "--limit lb2",
        ),
        (
            with_state("lb1", missing=("the rules are gone",)),
            "lb1 cannot hand over connections",
            "--limit lb1",
        ),
        (
            with_facts("lb2", haproxy=None),
            "the HAProxy of lb2 does not report which servers are drained",
            "journalctl -u haproxy",
        ),
    ],
)
def test_unready_standby_is_refused(environment: Inventory, damage: Damage, message: str, hint: str) -> None:
    pair = Balancers(public2="lb1")
    damage(pair)
    error = refusal(environment, pair)
    assert message in error.message
    assert hint in error.hint


@pytest.mark.parametrize("host", ["lb1", "lb2"])
def test_refuses_when_a_drained_set_differs(environment: Inventory, host: str) -> None:
    pair = Balancers(public2="lb1")
    pair.nodes[host] = replace(
        pair.nodes[host], haproxy=statistics([server("pool_web", "app1", drained=True)])
    )
    assert "pool_web/app1" in refusal(environment, pair).message
    assert f"ssh {host} sudo /usr/local/lib/bulkhead/haproxy-marks ready pool_web/app1" in (
        refusal(environment, pair).hint
    )


def test_server_drained_on_both_hosts_is_accepted(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    for host in pair.nodes:
        drained = statistics([server("pool_web", "app1", drained=True)])
        pair.nodes[host] = replace(pair.nodes[host], haproxy=drained)
    fail_back(environment, pair)
    assert pair.where == HOME


@pytest.mark.parametrize("state", ["fault", "init", "lb2: `keepalived-state` did not end within 5 s"])
def test_target_with_unready_keepalived_is_refused(environment: Inventory, state: str) -> None:
    pair = Balancers(public2="lb1")
    pair.states["lb2"] = state
    assert f"not ready: {state}" in refusal(environment, pair).message


@pytest.mark.parametrize(("owner", "message"), [("nobody", "has no owner"), ("lb1", "2 owners")])
def test_refuses_without_exactly_one_owner(environment: Inventory, owner: str, message: str) -> None:
    pair = Balancers(internal=owner)
    if message == "2 owners":
        everything = frozenset(vip.address for vip in EVERYWHERE)
        nodes = {name: replace(node, addresses=everything) for name, node in pair.nodes.items()}
        pair.inspect = lambda: nodes
    assert message in refusal(environment, pair).message


def test_owner_that_is_not_a_load_balancer_is_refused() -> None:
    with pytest.raises(RefusedError, match="assigns public1 to app1, which is not a load balancer"):
        move.home((replace(EVERYWHERE[0], owner="app1"),), Balancers().inspect())


def test_failover_of_the_only_load_balancer_is_refused() -> None:
    with pytest.raises(RefusedError, match="one load balancer"):
        move.away("lb1", EVERYWHERE, {"lb1": Balancers().nodes["lb1"]})


def test_ready_standby_is_accepted() -> None:
    pair = Balancers()
    require_ready([Move(EVERYWHERE[0], "lb1", "lb2")], pair.inspect(), pair.hand_over_states(), pair)


@pytest.mark.parametrize(
    ("seconds", "long_transactions", "waited"), [(None, False, 0), (None, True, 27), (10, False, 7)]
)
def test_pooled_connections_are_closed_while_requests_are_paused(
    environment, clock, seconds, long_transactions, waited
):
    pair = Balancers()
    pair.open[INTERNAL], pair.long_transactions = {"5432": 4}, long_transactions
    start = clock.monotonic()
    failover_command.run(
        Operation(environment, "lb.failover", yes=True), pair, partial(move.away, "internal"), seconds=seconds
    )
    assert waited <= clock.monotonic() - start <= waited + 2
    assert pair.log[-4:][::3] == ["pause requests", "resume requests"]


# --- operations that use moves


def test_load_balancers_restart_one_at_a_time_without_addresses(environment: Inventory) -> None:
    pair = Balancers()
    maintain(environment, pair, "restart", seconds=1, yes=True)
    assert pair.where == HOME
    worked = [line.split(":")[0] for line in pair.log if ": systemctl" in line]
    assert worked == ["lb2", "lb1"], "the host with the fewest addresses is first"
    assert pair.log.index("lb2: haproxy") < pair.log.index("lb2: systemctl"), "the check comes first"


def test_only_one_load_balancer(environment: Inventory) -> None:
    pair = Balancers()
    maintain(environment, pair, "reload", "lb1", seconds=1, yes=True)
    assert {line.split(":")[0] for line in pair.log if ": systemctl" in line} == {"lb1"}
    assert pair.where == HOME


@pytest.mark.parametrize("name", ["reload", "restart"])
def test_host_is_deregistered_from_the_cloud_for_a_restart(environment: Inventory, name: str) -> None:
    pair = Balancers()
    outside = SimpleNamespace(
        withdraw=lambda host: pair.log.append(f"{host}: withdrawn"),
        restore=lambda host: pair.log.append(f"{host}: restored"),
    )
    upkeep.run(Operation(environment, f"lb.{name}", yes=True), pair, seconds=1, outside=outside)
    steps = ("withdrawn", "systemctl", "restored") if name == "restart" else ("systemctl",)
    logged = [line for line in pair.log if line.endswith(("withdrawn", "systemctl", "restored"))]
    assert logged == [f"{host}: {step}" for host in ("lb2", "lb1") for step in steps]


class CloudBalancer:
    """The targets of a cloud's load balancer. `failures` are raised after a step has taken effect."""

    def __init__(self, **failures: BaseException) -> None:
        self.targets = {"lb1", "lb2"}
        self.failures = failures

    def fail(self, step: str) -> None:
        if step in self.failures:
            raise self.failures[step]

    def withdraw(self, host: str) -> None:
        self.targets.remove(host)
        self.fail("withdraw")

    def restore(self, host: str, *, wait: bool = True) -> None:
        self.fail("register")
        assert not (wait and "work" in self.failures), "a broken host never gets healthy"
        self.targets.add(host)


@pytest.mark.parametrize("name", ["restart", "patch"])
@pytest.mark.parametrize("step", ["withdraw", "work"])
@pytest.mark.parametrize(
    ("failure", "reported"), [(FailedError("failed"), FailedError), (KeyboardInterrupt(), CancelledError)]
)
def test_failed_maintenance_registers_the_host_in_the_cloud_again(
    environment: Inventory, name: str, step: str, failure: BaseException, reported: type[Exception]
) -> None:
    pair, cloud = Balancers(), CloudBalancer(**{step: failure})
    pair.work = lambda _host, command, _seconds: command == machine.UPDATE or cloud.fail("work")
    with pytest.raises(reported):
        upkeep.run(Operation(environment, f"lb.{name}", yes=True), pair, seconds=1, outside=cloud)
    assert cloud.targets == {"lb1", "lb2"}


@pytest.mark.parametrize("failure", [FailedError("throttled"), KeyboardInterrupt()])
def test_failed_registration_names_the_host_and_keeps_the_first_error(
    environment: Inventory, failure: BaseException
) -> None:
    pair, cloud = Balancers(), CloudBalancer(work=FailedError("apt failed"), register=failure)
    pair.work = lambda _host, command, _seconds: command == machine.UPDATE or cloud.fail("work")
    lines: list[str] = []
    with pytest.raises(FailedError, match="apt failed"):
        upkeep.run(
            Operation(environment, "lb.patch", yes=True, say=lines.append), pair, seconds=1, outside=cloud
        )
    assert lines[-1].startswith("lb2 ")
    assert lines[-1].endswith("bulkhead cloud.apply")


def test_a_patched_load_balancer_has_booted_before_it_gets_addresses(environment: Inventory) -> None:
    pair = Balancers()
    maintain(environment, pair, "patch", seconds=1, yes=True)
    assert pair.boots == 2
    first = pair.log.index("lb2: reboot")
    ready = pair.log.index("lb2: /usr/local/lib/bulkhead/keepalived-state")
    assert first < ready < pair.log.index("lb1: reboot")


def test_keepalived_may_start_after_ssh(environment: Inventory, monkeypatch: pytest.MonkeyPatch) -> None:
    pair = Balancers()
    work, asked = pair.work, []

    def slow(host: str, command: str, seconds: float) -> str:
        if "--ready" in command and len(asked) < 3:
            asked.append(host)
            raise FailedError("keepalived does not run")
        return work(host, command, seconds)

    pair.work = slow
    maintain(environment, pair, "patch", seconds=1, yes=True)
    assert asked == ["lb2"] * 3
    assert pair.where == HOME


def test_host_that_never_gets_ready_is_reported(
    environment: Inventory, monkeypatch: pytest.MonkeyPatch
) -> None:
    pair = Balancers()
    work = pair.work

    def never(host: str, command: str, seconds: float) -> str:
        if "--ready" in command:
            raise FailedError("this node cannot take public1")
        return work(host, command, seconds)

    pair.work = never
    with pytest.raises(FailedError, match=r"cannot take public1[\s\S]*lb2 may be out of service"):
        maintain(environment, pair, "restart", seconds=1, yes=True)


@pytest.mark.parametrize("at", ["--ready", machine.STARTED])
def test_lost_lock_stops_waiting_for_the_host(environment: Inventory, at: str) -> None:
    """It waits neither for the boot nor for readiness: another operation may be running by now."""
    pair = Balancers()
    work, tried = pair.work, []

    def overtaken(host: str, command: str, seconds: float) -> str:
        if at in command and (at == "--ready" or pair.boots):
            tried.append(host)
            raise OvertakenError(host, "a later operation was here, so this one does nothing more.")
        return work(host, command, seconds)

    pair.work = overtaken
    with pytest.raises(FailedError, match="a later operation was here"):
        maintain(environment, pair, "patch", seconds=1, yes=True)
    assert tried == ["lb2"]


def test_failed_restart_leaves_the_addresses_on_the_peer(environment: Inventory) -> None:
    pair = Balancers()

    def work(host: str, command: str, seconds: float) -> str:
        raise FailedError(f"{host}: `{command}` did not end within {seconds} s.")

    pair.work = work
    with pytest.raises(FailedError, match=r"Done: none[\s\S]*lb2 may be out of service") as caught:
        maintain(environment, pair, "restart", seconds=1, yes=True)
    assert "bulkhead lb.failback" in caught.value.hint
    assert set(pair.where.values()) == {"lb1"}


def test_refusal_after_the_first_host_is_a_failure(environment: Inventory) -> None:
    pair = Balancers()
    work = pair.work

    def fill_disk(host: str, command: str, seconds: float) -> str:
        pair.told["lb2"] = replace(pair.told["lb2"], free={"/": 0.01})
        return work(host, command, seconds)

    pair.work = fill_disk
    with pytest.raises(FailedError, match=r"only 1% of / is free[\s\S]*Done: lb2\.") as caught:
        maintain(environment, pair, "restart", seconds=1, yes=True)
    assert "df -h /" in caught.value.hint
    assert set(pair.where.values()) == {"lb1"}, "nothing goes to lb2"


def test_only_load_balancer_is_not_restarted(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    del pair.nodes["lb2"]
    with pytest.raises(RefusedError, match="only one load balancer"):
        maintain(environment, pair, "restart", yes=True)
    assert pair.log == []


def test_host_that_is_not_a_load_balancer_is_refused(environment: Inventory) -> None:
    with pytest.raises(SettingsError, match="'app1' is not a load balancer"):
        maintain(environment, Balancers(), "reload", "app1", yes=True)


def test_patch_dry_run_changes_nothing(environment: Inventory) -> None:
    pair = Balancers()
    maintain(environment, pair, "patch", dry_run=True)
    assert pair.log == []


# --- commands sent to load balancers


def test_own_address_has_the_family_of_the_virtual_ip(tmp_path: Path) -> None:
    given = inventory(release_store=str(tmp_path), node_address_ipv6="2001:db8::11")
    real = real_balancers(given)
    assert real.own("lb1", V1) == "192.0.2.11"
    assert real.own("lb1", "2001:db8::101") == "2001:db8::11"


def real_balancers(environment: Inventory, connections: Any = None, actions: Any = None) -> LoadBalancers:
    """The real class, with connections that are fake or unused."""
    return LoadBalancers(environment, connections, actions)


class FakeSsh:
    """Fake SSH that returns a program's output, and records each host and command."""

    def __init__(self, output: str, silent: str) -> None:
        self.said, self.silent = output, silent
        self.asked: list[tuple[str, str]] = []

    map_hosts = staticmethod(map_hosts)

    def run(self, host: Any, command: str, **_: Any) -> Result:
        self.asked.append((host.name, command))
        if host.name == self.silent:
            raise UnreachableError(host.name, "no answer in time")
        return Result(self.said, "", 0)


def test_neighbour_tables_tolerate_an_unreachable_host(environment: Inventory) -> None:
    ssh = FakeSsh('[{"address": "02:00:00:00:00:03"}]\n[]\n', silent="app2")
    tables = real_balancers(environment, ssh).neighbour_tables()
    assert {host for host, _ in ssh.asked} == set(environment.everyone)
    assert tables["app2"] is None
    assert tables["app1"] == NeighbourTable(frozenset({"02:00:00:00:00:03"}), {})


@pytest.mark.parametrize(("known", "is_included"), [(V1, True), ("192.0.2.50", False)])
def test_controller_is_included_if_it_is_on_the_same_link(
    environment: Inventory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, known: str, is_included: bool
) -> None:
    entry = f'{{"dst": "{known}", "lladdr": "02:00:00:00:00:02", "state": ["STALE"]}}'
    (tmp_path / "ip").write_text(f"#!/bin/sh\n[ $2 = link ] && echo '[]' || echo '[{entry}]'\n")
    (tmp_path / "ip").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    real = real_balancers(environment, FakeSsh("[]\n[]\n", silent=""))
    tables = real.neighbour_tables()
    assert tables.get("this machine") == (
        NeighbourTable(frozenset(), {V1: "02:00:00:00:00:02"}) if is_included else None
    )
    assert real.command("this machine", "sudo ip neighbour flush") == "sudo ip neighbour flush"


def test_connections_runs_only_the_cheap_query(environment: Inventory) -> None:
    ssh = FakeSsh('{"192.0.2.101": {"443": 2}}', silent="lb2")
    real = real_balancers(environment, ssh)
    assert real.connections(["lb1"]) == {"lb1": {V1: {"443": 2}}}
    assert ssh.asked == [("lb1", Program("hand-over").command("connections"))]
    assert isinstance(real.connections(["lb1", "lb2"])["lb2"], UnreachableError)


def test_reboot_uses_systemctl_or_podman_in_a_lab(
    environment: Inventory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "podman").write_text(f'#!/bin/sh\necho "$*" >> {tmp_path}/calls\n')
    (tmp_path / "podman").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    ssh = FakeSsh("", silent="")
    real_balancers(environment, None, ssh).reboot("lb1")
    assert ssh.asked == [("lb1", "systemctl --no-block reboot")]
    lab = inventory(lab_name="bulkhead-lab", lab_state=str(tmp_path))
    real_balancers(lab, None, ssh).reboot("lb1")
    calls = (tmp_path / "calls").read_text().splitlines()
    assert calls == ["stop bulkhead-lab-lb1", "start bulkhead-lab-lb1"]
    assert len(ssh.asked) == 1


def test_hint_command_works_for_any_host(environment: Inventory) -> None:
    real = real_balancers(environment)
    assert real.command("app1", "uptime") == "ssh bulkhead@192.0.2.13 uptime"


def test_a_load_balancer_without_an_ipv6_address(environment: Inventory) -> None:
    real = real_balancers(environment)
    with pytest.raises(SettingsError, match="lb1 has no node_address_ipv6"):
        real.own("lb1", "2001:db8::101")
