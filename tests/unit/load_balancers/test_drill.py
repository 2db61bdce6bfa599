"""Drills: refusals, the order of faults and recovery, and the verdicts from observations."""

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import xml.etree.ElementTree as ElementTree
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from balancer_fakes import Balancers
from cluster_fakes import inventory as make_inventory
from drill_fakes import (
    ADDRESSES,
    BEGAN,
    FAULT,
    INTERNAL,
    PUBLIC1,
    PUBLIC2,
    asked,
    empty,
    frozen,
    word,
)

from bulkhead.cluster import history
from bulkhead.config.environment import Environment
from bulkhead.config.inventory import Inventory
from bulkhead.errors import (
    CancelledError,
    FailedError,
    OvertakenError,
    RefusedError,
    SettingsError,
    UnreachableError,
)
from bulkhead.operations.commands.drills import budgets, faults, page, picture, recovery
from bulkhead.operations.commands.drills import recording as seen
from bulkhead.operations.commands.drills.drill import Drill, target
from bulkhead.operations.commands.drills.faults import FAULTS
from bulkhead.operations.commands.drills.load import DATABASE, KEPT, NEW
from bulkhead.operations.commands.drills.page import Report
from bulkhead.operations.commands.drills.recovery import HEAL, back
from bulkhead.operations.commands.drills.run import DrillRequest, operate, require_live_flag
from bulkhead.operations.commands.drills.scene import clients_of
from bulkhead.operations.commands.drills.watch import ClaimReader, neighbours
from bulkhead.operations.skeleton.containers import Nodes

LIMITS = {
    "drill_gap_ms": 500,
    "drill_overlap_ms": 2000,
    "drill_failed": 0,
    "drill_broken": 0,
    "drill_wait_ms": 50,
}
SVG = "{http://www.w3.org/2000/svg}"

# --- observations ---


def test_gap_is_the_longest_time_between_successful_responses() -> None:
    samples = [asked(at, 10) for at in (5.0, 5.9, 6.4, 7.0)]
    start, end = seen.gap(samples, PUBLIC1, BEGAN + 6, BEGAN + 7.5)
    assert (round(start - BEGAN, 2), round(end - BEGAN, 2)) == (6.41, 7.01)


def test_gap_includes_the_time_before_the_recorded_fault() -> None:
    """The time of the fault comes from this machine, and the last good response from the cluster."""
    start, end = seen.gap([asked(5.5, 10), asked(6.8, 10)], PUBLIC1, BEGAN + 6, BEGAN + 6.9)
    assert round(end - start, 2) == 1.3


def test_only_successful_new_connections_to_the_address_end_a_gap() -> None:
    samples = [
        asked(5.9, 10),
        asked(6.1, 10, error="TimeoutError"),
        asked(6.2, 10, kind=KEPT),
        asked(6.3, 10, PUBLIC2),
        asked(7.0, 10),
    ]
    start, end = seen.gap(samples, PUBLIC1, BEGAN + 6, BEGAN + 7.1)
    assert round(end - start, 2) == 1.1


def test_gap_of_a_dead_address_lasts_until_the_end() -> None:
    start, end = seen.gap([asked(5.9, 10)], PUBLIC1, BEGAN + 6, BEGAN + 20)
    assert round(end - start, 2) == 14.09


def test_claim_holds_until_the_next_one_or_becomes_silent() -> None:
    recording = empty(started=0, fault_at=2, finished=10)
    recording.claims = [
        word(0.0, "lb1", PUBLIC1),
        word(0.25, "lb1", PUBLIC1),
        word(3.0, "lb2", PUBLIC1),
        word(3.3, "lb2", PUBLIC1),
        *[word(3.3 + tick / 4, "lb2", PUBLIC1) for tick in range(1, 27)],
    ]
    periods = [
        (round(span.started - BEGAN, 2), round(span.finished - BEGAN, 2), span.owners, span.silent)
        for span in seen.spans(recording, PUBLIC1)
    ]
    assert periods == [
        (0.0, 0.5, ("lb1",), False),
        (0.5, 3.0, ("lb1",), True),
        (3.0, 10.0, ("lb2",), False),
    ]


def test_overlap_lasts_while_both_hosts_claim_the_address() -> None:
    recording = empty(started=0, fault_at=1, finished=4)
    recording.claims = [
        *[word(tick / 4, "lb1", *([PUBLIC1] if tick < 8 else [])) for tick in range(16)],
        *[word(tick / 4, "lb2", *([PUBLIC1] if tick >= 6 else [])) for tick in range(16)],
    ]
    assert round(seen.overlap(recording, PUBLIC1), 2) == 0.5
    assert seen.overlap(recording, PUBLIC2) == 0


def test_single_missed_request_is_not_a_notable_gap() -> None:
    recording = empty()
    recording.samples = [asked(at / 10, 10) for at in range(210) if at != 80]
    assert seen.notable_gap(recording) is None
    recording.samples = [sample for sample in recording.samples if not 8 < sample.at - BEGAN < 8.5]
    worst = seen.notable_gap(recording)
    assert worst is not None
    assert worst[0] == "public1"
    assert 0.55 < worst[2] - worst[1] < 0.75


def test_consecutive_claims_are_merged() -> None:
    recording = empty(finished=1800)
    recording.claims = [word(tick / 4, host, PUBLIC1) for tick in range(7200) for host in ("lb1", "lb2")]
    assert [span.owners for span in seen.spans(recording, PUBLIC1)][-1] == ("lb1", "lb2")
    assert len(seen._claims(recording, "lb1", PUBLIC1)) == 1


def test_dropped_connections_are_counted_by_kind_and_owner() -> None:
    recording = empty()
    recording.samples = [
        asked(FAULT - 2, 10, PUBLIC1, KEPT, "lost before the fault"),
        asked(FAULT + 1, 10, PUBLIC1, KEPT, "reset"),
        asked(FAULT + 1, 10, PUBLIC2, KEPT, "reset"),
        asked(FAULT + 1, 10, PUBLIC1, NEW, "timed out"),
    ]
    assert seen.broken(recording) == {KEPT: 2}
    assert seen.broken(recording, recording.elsewhere()) == {KEPT: 1}
    assert seen.failed(recording) == {NEW: 1}


# --- verdicts ---


def judged(recording: seen.Recording, name: str, **limits: float) -> dict[str, budgets.Line]:
    return {line.name: line for line in budgets.evaluate(recording, FAULTS[name], {**LIMITS, **limits})}


def test_freeze_is_judged_by_its_gap_not_by_unavoidable_failures() -> None:
    lines = judged(frozen(), "lb.freeze", drill_gap_ms=1000)
    assert set(lines) == {"drill_gap_ms", "drill_overlap_ms", "drill_broken"}
    assert 400 < lines["drill_gap_ms"].measured < 800
    assert all(line.kept for line in lines.values())
    assert not judged(frozen(), "lb.freeze", drill_gap_ms=300)["drill_gap_ms"].kept


def test_partition_allows_no_client_impact() -> None:
    lines = judged(frozen(), "lb.partition")
    assert not lines["drill_failed"].kept
    assert not lines["drill_broken"].kept
    assert "kept" in lines["drill_broken"].more


def test_dropped_connection_on_a_bystander_is_over_budget() -> None:
    recording = frozen()
    recording.samples.append(asked(FAULT + 1, 10, PUBLIC2, KEPT, "reset"))
    assert not judged(recording, "lb.freeze")["drill_broken"].kept


def test_a_planned_move_is_judged_by_the_longest_wait() -> None:
    recording = empty()
    recording.samples = [asked(at, 49) for at in (1.0, 8.0)]
    assert judged(recording, "lb.planned")["drill_wait_ms"].kept
    recording.samples.append(asked(9.0, 51))
    assert not judged(recording, "lb.planned")["drill_wait_ms"].kept


def test_pause_for_the_internal_vip_is_reported_but_not_judged() -> None:
    recording = empty()
    recording.pauses = [(BEGAN + 8, BEGAN + 9.5)]
    recording.samples = [asked(7.99, 1600), asked(9.0, 800), asked(9.7, 300), asked(10.0, 49)]
    wait = judged(recording, "lb.planned")["drill_wait_ms"]
    assert (wait.measured, wait.more.split()[0]) == (49, "1600")
    recording.samples.append(asked(9.9, 51))
    assert not judged(recording, "lb.planned")["drill_wait_ms"].kept


def test_drill_without_requests_is_over_budget() -> None:
    assert not judged(empty(), "lb.freeze")["drill_gap_ms"].kept


def test_every_budget_is_a_variable_with_a_measure() -> None:
    used = {name for fault in FAULTS.values() for name in fault.budgets}
    assert used == set(budgets.MEASURES) == set(budgets.FIELDS) == set(LIMITS)
    assert budgets.budgets_of(make_inventory()) == LIMITS


@pytest.mark.parametrize(
    ("name", "value"), [("drill_gap_ms", 0), ("drill_broken", -1), ("drill_failed", "no")]
)
def test_invalid_budget_is_named(name: str, value: Any) -> None:
    with pytest.raises(SettingsError, match=name):
        budgets.budgets_of(make_inventory(**{name: value}))


# --- faults ---


def test_undo_timer_starts_before_the_fault() -> None:
    for name, fault in FAULTS.items():
        if fault.undo:
            command = faults.inject_command(fault, ["192.0.2.12", "fd00::12"], 40)
            timer, _, struck = command.partition("--on-active=40s")
            assert fault.injection.splitlines()[0] not in timer, name
            assert fault.injection.splitlines()[0] in struck, name
            assert "{drops" not in command, name
            subprocess.run(["sh", "-n", "-c", command], check=True)
            assert fault.undo in faults.undo(), name


def test_a_partition_drops_both_ways_and_each_peer() -> None:
    command = faults.inject_command(FAULTS["lb.partition"], ["192.0.2.12", "fd00::12"], 40)
    for field in ("saddr", "daddr"):
        assert f"ip {field} 192.0.2.12 drop; ip6 {field} fd00::12 drop" in command


@pytest.mark.skipif(os.geteuid() != 0, reason="loads rules in a separate network namespace")
def test_partition_blocks_the_peers_until_it_is_undone() -> None:
    """The real rules, and the real kernel."""
    inject = (
        "nft"
        + faults.inject_command(FAULTS["lb.partition"], ["127.0.0.2", "fd00::12"], 40).rpartition("\nnft")[2]
    )
    probe = (
        'python3 -c \'import socket; s = socket.socket(2, 2); s.bind(("127.0.0.2", 0)); s.settimeout(0.3); '
    )
    probe += 's.sendto(b"x", s.getsockname()); s.recv(1)\' 2>/dev/null && echo heard || echo cut'
    undo = FAULTS["lb.partition"].undo
    script = "\n".join(["ip link set lo up", probe, inject, probe, undo, probe, undo])
    result = subprocess.run(
        ["unshare", "--net", "sh", "-ec", script], capture_output=True, text=True, check=True
    )
    assert result.stdout.split() == ["heard", "cut", "heard"], result.stderr


def test_undo_stops_the_timer_last() -> None:
    assert faults.undo().splitlines()[-1].startswith(f"systemctl stop {faults.TIMER}.timer")


# --- allowed targets ---


def lab(**variables: Any) -> Inventory:
    return make_inventory(lab_name="bulkhead-lab", lab_state="/nowhere/.lab", **variables)


def test_drill_outside_a_lab_requires_live() -> None:
    require_live_flag(lab(), DrillRequest("lb.freeze"))
    require_live_flag(make_inventory(), DrillRequest("lb.freeze", live="example"))
    require_live_flag(make_inventory(), DrillRequest(HEAL))
    with pytest.raises(RefusedError, match="not a lab") as refused:
        require_live_flag(make_inventory(), DrillRequest("lb.freeze"))
    assert "--live example" in refused.value.hint
    with pytest.raises(SettingsError, match="'production'"):
        require_live_flag(make_inventory(), DrillRequest("lb.freeze", live="production"))
    with pytest.raises(SettingsError, match="lab"):
        require_live_flag(lab(), DrillRequest("lb.freeze", live="example"))


@pytest.mark.parametrize(
    ("drill_request", "message"),
    [
        (DrillRequest("lb.melt"), "lb.melt"),
        (DrillRequest("lb.freeze", rate="0"), "--rate must be"),
        (DrillRequest("lb.freeze", rate="1e9"), "--rate"),
        (DrillRequest("lb.freeze", duration="3600"), "--duration must be"),
        (DrillRequest("lb.freeze", drain_deadline="soon"), "--drain-deadline must be"),
    ],
)
def test_invalid_options_change_nothing(drill_request: DrillRequest, message: str) -> None:
    with pytest.raises(SettingsError, match=re.escape(message)):
        operate(lab(), None, drill_request)  # type: ignore[arg-type]  # unused


def test_the_load_is_the_same_for_each_address() -> None:
    clients = clients_of(make_inventory().virtual_addresses, 60, streams=2)
    rates: dict[str, float] = {}
    for client in clients:
        if client.kind in (NEW, KEPT, DATABASE):
            (address,) = client.addresses
            rates[address] = rates.get(address, 0) + 1 / client.every
    assert {round(rate, 3) for rate in rates.values()} == {20}
    assert len(rates) == 3


def test_busiest_host_is_the_target_and_addresses_move_back() -> None:
    balancers = Balancers(public1="lb2")
    before = {"public1": "lb1", "public2": "lb2", "internal": "lb1"}
    addresses = make_inventory().virtual_addresses
    assert target(addresses, before, ["lb1", "lb2"]) == "lb1"
    assert target(addresses, {**before, "public1": "lb2"}, ["lb1", "lb2"]) == "lb2"
    assert [str(move) for move in back(before, addresses, balancers.inspect())] == [
        "public1 (192.0.2.101): lb2 -> lb1"
    ]


# --- the order ---


# The observations, with the addresses of these tests' inventory.
THERE = {
    observed.address: configured.address
    for observed, configured in zip(ADDRESSES, make_inventory().virtual_addresses, strict=True)
}


class Stage:
    """A scene whose fake cluster follows a drill's commands and records them."""

    def __init__(self, balancers: Balancers, store: Path) -> None:
        self.balancers = balancers
        self.store = store
        self.log = balancers.log
        self.healthy = True
        self.lost: list[Any] = []
        self.at = BEGAN
        self.during: Callable[[], None] = lambda: None
        self.mending: Callable[[], None] = lambda: None
        self.struck = False

    def is_healthy(self) -> bool:
        self.log.append("looks")
        return self.healthy

    def ready(self, _fault: faults.Fault, _host: str) -> None:
        self.log.append("ready")

    def unasked(self) -> list[str]:
        return []

    @contextlib.contextmanager
    def watch(self) -> Iterator[Any]:
        self.log.append("watch")
        yield SimpleNamespace(claims=frozen().claims, reached=[], reporting_hosts=lambda: {"lb1", "lb2"})
        self.log.append("watched")

    @contextlib.contextmanager
    def load(self, rate: int) -> Iterator[Any]:
        self.log.append(f"load {rate}")
        try:
            yield SimpleNamespace(
                lost=len(self.lost),
                losses=self.lost,
                requests=300,
                samples=[replace(sample, address=THERE[sample.address]) for sample in frozen().samples],
                wanted=set,
            )
        finally:
            self.log.append("unloaded")

    def inject(self, _fault: faults.Fault, host: str, seconds: int) -> None:
        self.log.append(f"inject {host} for {seconds}")
        self.struck = True
        self.balancers.where.update(public1="lb2", internal="lb2")

    def repair(self, _fault: faults.Fault, host: str) -> None:
        self.mending()
        self.log.append(f"repair {host}")
        self.struck = False

    def repair_all(self) -> None:
        self.log.append("repair all")
        self.mending()

    def wait(self, seconds: float) -> None:
        self.at += seconds
        if self.struck:
            self.during()

    def now(self) -> float:
        return self.at


@pytest.fixture
def stage(tmp_path: Path) -> Stage:
    return Stage(Balancers(), tmp_path)


def drill(stage: Stage, name: str = "lb.freeze", *, dry_run: bool = False, **limits: float) -> int:
    inventory = lab(release_store=str(stage.store))
    prepared = Drill(inventory, stage.balancers, stage, name, 60, 10, 7)
    return prepared.run({**LIMITS, "drill_gap_ms": 10_000, **limits}, yes=True, dry_run=dry_run)


def order(stage: Stage) -> list[str]:
    steps = ("looks", "ready", "watch", "load", "inject", "repair", "unloaded", "hold", "watched")
    return [line for line in stage.log if line.startswith(steps)]


def entries(stage: Stage) -> list[dict[str, Any]]:
    lines = (stage.store / "operations.jsonl").read_text().splitlines()
    return [json.loads(line) for line in lines]


def test_steps_run_in_order_and_addresses_move_back(stage: Stage) -> None:
    assert drill(stage) == 0
    assert order(stage) == [
        "looks", "ready", "watch", "load 60", "inject lb1 for 10", "repair lb1", "unloaded", "watched",
        "hold public1 on lb2", "hold internal on lb2", "looks",
    ]  # fmt: skip
    assert stage.balancers.where == {"public1": "lb1", "public2": "lb2", "internal": "lb1"}
    assert "lb2 keeps internal for 7" in stage.balancers.log, "the drain deadline applies"
    assert [entry["event"] for entry in entries(stage) if entry["event"] not in ("moved", "drained")] == [
        "began", "strikes", "healed", "judged", "ended",
    ]  # fmt: skip
    (report,) = (stage.store / "drills").iterdir()
    assert report.read_text().startswith("<!doctype html>")


def test_over_budget_has_its_own_exit_code(stage: Stage) -> None:
    assert drill(stage, drill_gap_ms=1) == 5
    assert stage.balancers.where["public1"] == "lb1"


def test_a_planned_drill_moves_and_moves_back_under_the_load(stage: Stage) -> None:
    drill(stage, "lb.planned")
    assert order(stage) == [
        "looks", "ready", "watch", "load 60", "hold public1 on lb1", "hold internal on lb1",
        "hold public1 on lb2", "hold internal on lb2", "unloaded", "watched", "looks",
    ]  # fmt: skip


def test_unhealthy_cluster_is_refused(stage: Stage) -> None:
    stage.healthy = False
    with pytest.raises(RefusedError, match="not healthy"):
        drill(stage)
    assert order(stage) == ["looks"]


def test_unready_standby_is_refused(stage: Stage) -> None:
    stage.balancers.told["lb2"] = replace(stage.balancers.told["lb2"], configuration={"haproxy.cfg": "b"})
    with pytest.raises(RefusedError, match="configuration"):
        drill(stage)
    assert "inject" not in " ".join(stage.log)


def test_failing_baseline_load_injects_no_fault(stage: Stage) -> None:
    stage.lost = ["status 429"]
    with pytest.raises(RefusedError, match="429"):
        drill(stage)
    assert "inject" not in " ".join(stage.log)


def test_a_dry_run_changes_nothing(stage: Stage) -> None:
    assert drill(stage, dry_run=True) == 0
    assert order(stage) == ["looks", "ready"]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_signal_undoes_the_fault(stage: Stage, number: signal.Signals) -> None:
    stage.during = lambda: os.kill(os.getpid(), number)
    # A second signal during recovery is ignored.
    stage.mending = lambda: os.kill(os.getpid(), signal.SIGINT)
    handlers = [
        signal.getsignal(stop_signal) for stop_signal in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    ]
    with pytest.raises(CancelledError, match="fault on lb1 was undone") as stopped:
        drill(stage)
    assert "bulkhead lb.failback" in stopped.value.hint
    assert order(stage)[-3:] == ["inject lb1 for 10", "repair lb1", "unloaded"]
    assert entries(stage)[-1]["result"] == "CancelledError"
    assert handlers == [
        signal.getsignal(stop_signal) for stop_signal in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    ]


def test_interrupt_during_failback_is_recorded(stage: Stage) -> None:
    stage.balancers.interrupt_while_held = True
    with pytest.raises(CancelledError):
        drill(stage)
    assert "repair lb1" in stage.log
    assert entries(stage)[-1]["result"] == "CancelledError"


def test_ignored_sighup_stays_ignored(stage: Stage) -> None:
    """nohup bulkhead drill ..."""
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        stage.during = lambda: os.kill(os.getpid(), signal.SIGHUP)
        assert drill(stage) == 0
    finally:
        signal.signal(signal.SIGHUP, before)


def test_failed_failback_is_a_failure_not_a_refusal(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recovery, "HEALTHY_SECONDS", 0.0)
    monkeypatch.setattr(recovery, "HEALTHY_POLL_SECONDS", 0.01)

    def fill_disk() -> None:
        stage.balancers.told["lb1"] = replace(stage.balancers.told["lb1"], free={"/": 0.01})

    stage.mending = fill_disk
    with pytest.raises(FailedError, match=r"could not be moved back: .*only 1% of / is free") as failed:
        drill(stage)
    assert "bulkhead lb.failback" in failed.value.hint


def healing(stage: Stage) -> None:
    recovery.heal(lab(release_store=str(stage.store)), stage.balancers, stage, 7, yes=True, dry_run=False)


def test_heal_undoes_all_faults_and_fails_back(stage: Stage) -> None:
    stage.balancers.where["public1"] = "lb2"
    healing(stage)
    assert stage.log[0] == "repair all"
    assert stage.balancers.where["public1"] == "lb1"
    assert "lb2 keeps public1 for 7" in stage.balancers.log, "the drain deadline applies"
    assert entries(stage)[-1]["result"] == "done"


@pytest.mark.usefixtures("clock")
def test_refusal_after_healing_is_a_failure(stage: Stage) -> None:
    stage.balancers.where["public1"] = "lb2"
    stage.balancers.told["lb1"] = replace(stage.balancers.told["lb1"], free={"/": 0.01})
    with pytest.raises(FailedError, match=r"not on their owners: .*only 1% of / is free") as failed:
        healing(stage)
    assert failed.value.exit_code == 4
    assert "bulkhead lb.failback" in failed.value.hint


@pytest.mark.usefixtures("clock")
def test_lost_lock_is_not_retried(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    attempts: list[int] = []

    def overtaken(*_: Any) -> None:
        attempts.append(1)
        raise OvertakenError("lb1", "a later operation was here")

    monkeypatch.setattr(recovery, "plan", overtaken)
    with pytest.raises(OvertakenError):
        healing(stage)
    assert attempts == [1]


@pytest.mark.usefixtures("clock")
@pytest.mark.parametrize("begin", [healing, drill])
def test_briefly_unreachable_load_balancer_is_retried(stage: Stage, begin: Callable[[Stage], Any]) -> None:
    well, asked = stage.is_healthy, []

    def boots() -> bool:
        asked.append(1)
        if len(asked) == 2:
            raise UnreachableError("lb1", "no answer in time")
        return well()

    stage.is_healthy = boots
    if begin is healing:
        asked.append(0)  # a drill checks once before it begins
    begin(stage)
    assert len(asked) == 3


@pytest.mark.usefixtures("clock")
def test_load_balancer_that_never_recovers_is_a_failure(stage: Stage) -> None:
    def away() -> bool:
        raise UnreachableError("lb1", "no answer in time")

    stage.mending = lambda: setattr(stage, "is_healthy", away)
    with pytest.raises(FailedError, match="not healthy: lb1: no answer in time") as failed:
        drill(stage)
    assert "bulkhead drill heal" in failed.value.hint


def test_only_the_newest_reports_are_kept(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = stage.store / "drills"
    folder.mkdir()
    for day in range(1, 6):
        (folder / f"2001010{day}T000000Z-lb.freeze.html").write_text("old")
    (folder / "notes.txt").write_text("mine")
    monkeypatch.setattr(page, "KEPT_REPORTS", 3)
    drill(stage)
    left = sorted(file.name[:8] for file in folder.glob("*.html"))
    assert left == ["20010104", "20010105", "20231114"]
    assert (folder / "notes.txt").exists()


def test_failed_report_cleanup_does_not_fail_the_drill(
    stage: Stage, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def fails(*_: Any) -> None:
        raise PermissionError("not yours")

    monkeypatch.setattr(page, "newest_only", fails)
    assert drill(stage) == 0
    assert "Old reports were not removed: not yours" in capsys.readouterr().out


def test_unwritable_report_does_not_prevent_failback(
    stage: Stage, capsys: pytest.CaptureFixture[str]
) -> None:
    (stage.store / "drills").write_text("in the way")
    assert drill(stage) == 0
    assert stage.balancers.where["public1"] == "lb1"
    assert "The report could not be written" in capsys.readouterr().out


def test_unexpected_exception_undoes_the_fault(stage: Stage) -> None:
    def fail() -> None:
        raise ZeroDivisionError

    stage.during = fail
    with pytest.raises(ZeroDivisionError):
        drill(stage)
    assert "repair lb1" in stage.log


def test_failed_undo_suggests_heal(stage: Stage) -> None:
    def fail() -> None:
        raise FailedError("no way to it")

    stage.mending = fail
    with pytest.raises(FailedError, match="could not be undone") as failed:
        drill(stage)
    assert "bulkhead drill heal" in failed.value.hint


def test_interrupted_drill_suggests_heal() -> None:
    started = {"operation": "drill lb.freeze", "by": "ann", "at": "now", "event": "began", "host": "lb1"}
    strikes = {**started, "event": "strikes"}
    summary = history.operation([started, strikes], running=False)
    assert (summary.result, summary.last) == ("interrupted", "strikes lb1")
    assert history.again([started, strikes]) == "bulkhead drill heal"


# --- reports of address owners ---


def test_claims_are_converted_to_the_local_clock() -> None:
    claims: list[seen.Claim] = []
    reader = ClaimReader("lb1", {PUBLIC1}, claims)
    # The host's clock is 100 s behind. The first line took 0.3 s to arrive, the second 0.1 s.
    reader.receive(f'[{BEGAN - 100}, ["{PUBLIC1}", "10.0.0.1"]]\n['.encode(), now=BEGAN + 0.3)
    reader.receive(f"{BEGAN - 99}, []]\n".encode(), now=BEGAN + 1.1)
    assert [(round(claim.at - BEGAN, 2), claim.owns) for claim in claims] == [
        (0.3, {PUBLIC1}),
        (1.1, frozenset()),
    ]


def test_neighbour_table_maps_addresses_to_hosts() -> None:
    table = (
        "IP address       HW type     Flags       HW address            Mask     Device\n"
        f"{PUBLIC1}     0x1         0x2         02:42:c6:12:00:0b     *        podman1\n"
        f"{PUBLIC2}     0x1         0x0         00:00:00:00:00:00     *        podman1\n"
        "198.18.0.41      0x1         0x2         02:42:c6:12:00:29     *        podman1\n"
    )
    macs = {"02:42:c6:12:00:0b": "lb1"}
    assert neighbours(table, {PUBLIC1, PUBLIC2}, macs) == {PUBLIC1: "lb1"}


OWNED = [sys.executable, "-c", "from bulkhead.node.probes.owned import main; main({})", "60"]


def test_probe_reports_the_kernels_addresses() -> None:
    with subprocess.Popen(
        OWNED,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
    ) as probe:
        assert probe.stdout is not None
        output = probe.stdout.readline() + probe.stdout.readline()
        probe.kill()
    links = json.loads(subprocess.check_output(["ip", "-json", "address", "show"]))
    addresses = [
        entry["local"]
        for link in links
        if link["ifname"] != "lo"
        for entry in link["addr_info"]
        if "local" in entry
    ]
    claims: list[seen.Claim] = []
    ClaimReader("here", set(addresses), claims).receive(output)
    assert [claim.owns for claim in claims] == [set(addresses)] * 2, "the report repeats without a change"


def test_probe_exits_when_its_reader_closes() -> None:
    probe = subprocess.Popen(OWNED, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert probe.stdout is not None
    assert probe.stderr is not None
    with probe.stderr:
        with probe.stdout:
            probe.stdout.readline()
        assert probe.wait(30) != 0
        assert probe.stderr.read().decode() == "The reader has disconnected.\n"


def podman(folder: Path, *, state: str = "paused") -> Nodes:
    """A lab whose podman records its arguments."""
    program = folder / "podman"
    program.write_text(f'#!/bin/sh\necho "$*" >> {folder}/calls\n[ "$1" != inspect ] || echo {state}\n')
    program.chmod(0o755)
    return Nodes("bulkhead-lab", {"PATH": f"{folder}:/usr/bin:/bin"})


@pytest.mark.parametrize(("state", "verb"), [("paused", "unpause"), ("exited", "start"), ("running", None)])
def test_lab_host_is_unpaused_or_started(tmp_path: Path, state: str, verb: str | None) -> None:
    podman(tmp_path, state=state).repair("lb1")
    calls = (tmp_path / "calls").read_text().splitlines()
    assert calls[1:] == ([f"{verb} bulkhead-lab-lb1"] if verb else [])


def test_rescue_process_restarts_the_host(tmp_path: Path) -> None:
    podman(tmp_path).rescue("lb1", 0).process.wait(10)
    assert (tmp_path / "calls").read_text().splitlines() == ["unpause bulkhead-lab-lb1"]


def test_dismissed_rescue_does_nothing(tmp_path: Path) -> None:
    podman(tmp_path).rescue("lb1", 600).dismiss()
    assert not (tmp_path / "calls").exists()


def test_failed_freeze_is_retried(tmp_path: Path) -> None:
    (tmp_path / "podman").write_text(
        f"#!/bin/sh\n[ -e {tmp_path}/tried ] || {{ touch {tmp_path}/tried; exit 125; }}\n"
        f"echo $@ >{tmp_path}/done\n"
    )
    (tmp_path / "podman").chmod(0o755)
    Nodes("bulkhead-lab", {"PATH": f"{tmp_path}:/usr/bin:/bin"}).freeze("lb1")
    assert (tmp_path / "done").read_text() == "pause bulkhead-lab-lb1\n"


def test_podman_failure_is_one_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bulkhead.operations.skeleton.containers.AGAIN_SECONDS", 0.1)
    (tmp_path / "podman").write_text("#!/bin/sh\necho 'no such container' >&2; exit 125\n")
    (tmp_path / "podman").chmod(0o755)
    with pytest.raises(FailedError, match="no such container"):
        Nodes("bulkhead-lab", {"PATH": f"{tmp_path}:/usr/bin:/bin"}).freeze("lb1")


def test_lab_is_detected_from_its_variables() -> None:
    assert Nodes.of(make_inventory()) is None
    nodes = Nodes.of(lab())
    assert nodes is not None
    assert nodes.container("lb1") == "bulkhead-lab-lb1"
    assert nodes.environment["CONTAINERS_CONF"]


# --- the report ---


def report(recording: seen.Recording, **limits: float) -> Report:
    lines = budgets.evaluate(recording, FAULTS["lb.freeze"], {**LIMITS, **limits})
    return Report("lb.freeze", "lab", "lb1 stands still.", "it thaws", "60 requests/s", recording, lines)


def pictures(text: str) -> list[ElementTree.Element]:
    return [ElementTree.fromstring(svg) for svg in re.findall(r"<svg.*?</svg>", text, re.S)]  # noqa: S314 - our own


def test_page_is_self_contained() -> None:
    text = page.html(report(frozen()))
    assert not re.search(r"<(script|link|img)|url\((?!#)|https?://(?!www.w3.org/2000/svg)", text)
    assert len(pictures(text)) == 2, "the whole drill, and the moments around the fault"
    assert len(text) < 400_000


def test_the_verdict_and_every_budget_are_on_the_page() -> None:
    assert "over budget" in page.html(report(frozen(), drill_gap_ms=1))
    text = page.html(report(frozen(), drill_gap_ms=10_000))
    assert "within its budgets" in text
    assert all(name in text for name in FAULTS["lb.freeze"].budgets)


def test_chart_shows_owners_and_failures() -> None:
    recording = frozen()
    (drawn, _near) = pictures(page.html(report(recording)))
    titles = [str(title.text) for box in drawn.iter(f"{SVG}rect") for title in box.findall(f"{SVG}title")]
    for vip in ADDRESSES:
        assert any(title.startswith(f"{vip.name}: lb2") for title in titles), titles
    assert any(title.startswith("public1: lb1, silent") for title in titles)
    labels = {str(text.text) for text in drawn.iter(f"{SVG}text")}
    assert {"fault", "healed", "public1", PUBLIC1, INTERNAL} <= labels
    assert any("no response for " in label for label in labels)
    crosses = [path for path in drawn.iter(f"{SVG}path") if path.get("class") == "bad"]
    failures = [sample for sample in recording.samples if not sample.good and sample.kind != "stream"]
    assert len(crosses) == len(failures) + 1, "each failed request, and the one in the legend"


def test_shapes_stay_within_the_view_box() -> None:
    drawn = ElementTree.fromstring(  # noqa: S314 - our own
        picture.svg(frozen(), BEGAN + 5.4, BEGAN + 8.4, label="x", finer=True)
    )
    width, height = (float(number) for number in drawn.attrib["viewBox"].split()[2:])
    for box in drawn.iter(f"{SVG}rect"):
        if "x" in box.attrib:
            assert (
                0
                <= float(box.attrib["x"])
                <= float(box.attrib["x"]) + float(box.attrib["width"])
                <= width + 2
            )
    for dot in drawn.iter(f"{SVG}circle"):
        assert 0 <= float(dot.attrib["cy"]) <= height


def test_report_of_a_long_drill_stays_small() -> None:
    recording = empty(finished=600)
    recording.samples = [asked(at / 100, 20, (PUBLIC1, PUBLIC2)[at % 2]) for at in range(50_000)]
    text = page.html(report(recording))
    assert len(text) < 2_000_000


def test_names_are_escaped() -> None:
    text = page.html(replace(report(frozen()), environment="<script>&"))
    assert "<script>" not in text


def test_report_renders_without_samples() -> None:
    assert pictures(page.html(report(empty())))


def test_budget_variables_are_documented_in_the_inventory() -> None:
    root = Path(__file__).parents[3]
    text = (root / "inventories/shared/group_vars/all/drills.yml").read_text()
    for name in Environment.model_fields:
        if name.startswith("drill_"):
            before, _, _ = text.partition(f"\n{name}:")
            assert before.splitlines()[-1].startswith("#"), name
