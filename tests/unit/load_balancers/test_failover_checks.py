"""Checks before and after a load balancer operation: which violations block it and which do not."""

import json
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from balancer_fakes import EVERYWHERE, HOME, MACS, Balancers
from cluster_fakes import gone, inventory, server, statistics

from bulkhead.config.inventory import Inventory
from bulkhead.errors import CancelledError, FailedError, RefusedError, UnreachableError
from bulkhead.operations.commands import failover
from bulkhead.operations.commands.maintenance import load_balancers as upkeep
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.load_balancers import move

V1, V2, INTERNAL = (vip.address for vip in EVERYWHERE)


pytestmark = pytest.mark.usefixtures("clock")


@pytest.fixture
def environment(tmp_path: Path) -> Inventory:
    return inventory(release_store=str(tmp_path))


def fail_back(
    environment: Inventory, pair: Balancers, *, yes: bool = True, dry_run: bool = False, seconds: int = 1
) -> None:
    failover.run(Operation(environment, "lb.failback", yes, dry_run), pair, move.home, seconds=seconds)


def fail_over(environment: Inventory, pair: Balancers, operand: str | None) -> None:
    wanted = Operation(environment, "lb.failover", yes=True)
    failover.run(wanted, pair, partial(move.away, operand), target=operand, seconds=1)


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


def last(environment: Inventory) -> dict[str, Any]:
    text = (Path(str(environment.variables["release_store"])) / "operations.jsonl").read_text()
    entry: dict[str, Any] = json.loads(text.splitlines()[-1])
    return entry


def trio(**owners: str) -> Balancers:
    balancers = Balancers(**owners)
    balancers.nodes["lb3"], balancers.told["lb3"] = (
        replace(balancers.nodes["lb2"], host="lb3"),
        balancers.told["lb2"],
    )
    return balancers


# --- before


def test_plan_runs_each_query_once(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    fail_back(environment, pair, dry_run=True)
    assert pair.asked == ["look", "tell", "neighbour_tables"]


def test_plan_of_a_restart_checks_the_invariants_once(environment: Inventory) -> None:
    pair = Balancers()
    maintain(environment, pair, "restart", dry_run=True)
    assert [question for question in pair.asked if question != "look"] == ["tell", "neighbour_tables"]


def test_stale_neighbour_entry_is_refused(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    pair.neighbours = {"app1": {V1: MACS["lb2"]}}
    with pytest.raises(
        RefusedError, match=r"public1 .* is on lb1, but app1 would send its packets"
    ) as refused:
        fail_back(environment, pair)
    assert (
        refused.value.hint
        == f"Flush the stale neighbour entry: ssh app1 sudo ip neighbour flush nud all to {V1}"
    )
    assert pair.log == [], "nothing was changed"


def test_stale_entry_that_clears_in_time_is_accepted(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    pair.neighbours = {"app1": {V1: MACS["lb2"]}}
    neighbour_tables, polls = pair.neighbour_tables, []

    def poll_neighbours() -> Any:
        polls.append(1)
        if len(polls) == 3:
            pair.neighbours = {}
        return neighbour_tables()

    pair.neighbour_tables = poll_neighbours
    fail_back(environment, pair)
    assert pair.where == HOME


def test_violation_that_the_move_fixes_is_only_shown(
    environment: Inventory, capsys: pytest.CaptureFixture[str]
) -> None:
    pair = Balancers(public2="lb1")
    pair.neighbours = {"app1": {V2: MACS["lb2"]}}  # lb2 is the future owner
    fail_back(environment, pair)
    assert "app1 would send its packets to another host: this operation fixes it" in capsys.readouterr().out
    assert pair.where == HOME


def test_entry_with_a_foreign_mac_address_is_refused(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    pair.neighbours = {"app1": {V2: "02:00:00:00:00:99"}}
    with pytest.raises(RefusedError, match=r"public2 .* is on lb1, but app1"):
        fail_back(environment, pair)


def test_expired_certificate_does_not_block_leaving_the_host(
    environment: Inventory, capsys: pytest.CaptureFixture[str]
) -> None:
    """All addresses leave lb1 because of it. It is still expired afterwards, which does not fail the move."""
    pair = Balancers()
    pair.told["lb1"] = replace(pair.told["lb1"], certificates={"a.pem": -1})
    fail_over(environment, pair, "lb1")
    assert set(pair.where.values()) == {"lb2"}
    assert (
        "a.pem has expired, or expires within 1 day: this operation is not affected"
        in capsys.readouterr().out
    )


def differs(three: Balancers) -> None:
    three.told["lb3"] = replace(three.told["lb3"], configuration={"haproxy.cfg": "b"})


def hangs(three: Balancers) -> None:
    three.nodes["lb3"] = replace(three.nodes["lb3"], haproxy=None, alive=False)


def lacks_rules(three: Balancers) -> None:
    three.told["lb3"] = replace(three.told["lb3"], missing=("no rules",))


@pytest.mark.parametrize("damage", [differs, hangs, lacks_rules])
def test_problem_on_a_third_host_does_not_block_failback(
    environment: Inventory, damage: Callable[[Balancers], None]
) -> None:
    three = trio(public2="lb1")
    damage(three)
    fail_back(environment, three)
    assert three.where == HOME


@pytest.mark.parametrize("damage", [differs, hangs, lacks_rules])
def test_problem_on_a_third_host_blocks_a_rolling_restart(
    environment: Inventory, damage: Callable[[Balancers], None]
) -> None:
    three = trio()
    damage(three)
    with pytest.raises(RefusedError):
        maintain(environment, three, "reload", "lb2", yes=True)
    assert three.without_words() == []


@pytest.mark.parametrize(
    ("name", "host", "is_allowed"),
    [
        ("restart", "lb2", True),
        ("patch", "lb2", True),
        ("reload", "lb2", False),  # a hung HAProxy ignores a reload
        ("restart", "lb1", False),  # its addresses would go to lb2
    ],
)
def test_hung_haproxy_allows_only_its_own_restart(
    environment: Inventory, name: str, host: str, is_allowed: bool
) -> None:
    pair = Balancers(public2="lb1")
    healthy = pair.nodes["lb2"]
    pair.nodes["lb2"] = replace(healthy, haproxy=None)
    work = pair.work

    def repairs(host: str, command: str, seconds: float) -> str:
        if "systemctl" in command or pair.boots:
            pair.nodes["lb2"] = healthy
        return work(host, command, seconds)

    pair.work = repairs
    if is_allowed:
        maintain(environment, pair, name, host, seconds=1, yes=True)
        assert pair.where == HOME
        return
    with pytest.raises(RefusedError, match="does not report"):
        maintain(environment, pair, name, host, seconds=1, yes=True)
    assert pair.without_words() == []


# --- after


def test_final_check_waits_for_neighbour_tables(
    environment: Inventory, capsys: pytest.CaptureFixture[str]
) -> None:
    pair = Balancers(public2="lb1")
    neighbour_tables, polls = pair.neighbour_tables, []

    def poll_neighbours() -> Any:
        polls.append(1)
        pair.neighbours = {"app1": {V2: MACS["lb1"]}} if len(polls) < 4 else {}
        return neighbour_tables()

    pair.neighbour_tables = poll_neighbours
    fail_back(environment, pair)
    assert len(polls) == 4
    assert "All load balancer checks passed." in capsys.readouterr().out


def test_stale_entry_after_the_move_is_a_failure(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    pair.neighbours = {"app1": {V2: MACS["lb1"]}}  # right before, and wrong after
    with pytest.raises(FailedError) as failed:
        fail_back(environment, pair)
    assert failed.value.exit_code == 4
    assert "Moved: public2 (192.0.2.102): lb1 -> lb2. But there are new problems:" in failed.value.message
    assert "public2 (192.0.2.102) is on lb2, but app1 would send its packets" in failed.value.message
    assert "bulkhead lb.invariants" in failed.value.hint
    assert last(environment)["result"] == "FailedError"


def breaks_after(pair: Balancers, damage: Callable[[], Any]) -> None:
    drop = pair.drop

    def drops(host: str, address: str) -> None:
        drop(host, address)
        damage()

    pair.drop = drops


def test_new_violation_after_the_move_is_a_failure(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")
    marked = statistics([server("pool_web", "app1", drained=True)])
    breaks_after(pair, lambda: pair.nodes.update(lb1=replace(pair.nodes["lb1"], haproxy=marked)))
    with pytest.raises(
        FailedError, match=r"lb1 and lb2 have different drained servers: pool_web/app1"
    ) as failed:
        fail_back(environment, pair)
    assert "ssh lb1 sudo /usr/local/lib/bulkhead/haproxy-marks ready pool_web/app1" in failed.value.hint


@pytest.mark.parametrize("how", ["it is away", "it hangs"])
def test_unreachable_load_balancer_after_the_move_is_a_failure(environment: Inventory, how: str) -> None:
    pair = Balancers(public2="lb1")

    def damage() -> None:
        if how == "it is away":
            pair.nodes["lb1"] = gone("lb1")
        else:
            pair.hand_over_states = hand_over_states

    def hand_over_states() -> Any:
        raise UnreachableError("lb1", "no answer in time")

    breaks_after(pair, damage)
    with pytest.raises(FailedError, match=r"Moved: public2[\s\S]*lb1"):
        fail_back(environment, pair)


def test_interrupted_final_check_reports_the_moves(environment: Inventory) -> None:
    pair = Balancers(public2="lb1")

    def interrupted() -> Any:
        raise KeyboardInterrupt

    breaks_after(pair, lambda: setattr(pair, "neighbour_tables", interrupted))
    with pytest.raises(CancelledError, match="Moved: public2"):
        fail_back(environment, pair)


def test_restart_finishes_with_the_same_check(environment: Inventory) -> None:
    pair = Balancers()
    work = pair.work

    def fill_disk(host: str, command: str, seconds: float) -> str:
        if host == "lb1":
            pair.neighbours = {"app1": {V2: MACS["lb1"]}}
        return work(host, command, seconds)

    pair.work = fill_disk
    with pytest.raises(FailedError, match=r"app1 would send[\s\S]*Done: lb2 and lb1\."):
        maintain(environment, pair, "restart", seconds=1, yes=True)
    assert pair.where == HOME
