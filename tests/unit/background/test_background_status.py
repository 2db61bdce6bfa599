"""Processes and timers on the screen, and in the operations on workers."""

import io
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest
from cluster_fakes import DRAINED, HOSTS, RELEASE, facts, listing
from finding_checks import codes, finding
from rich.console import Console

from bulkhead.config.inventory import Inventory, from_data
from bulkhead.errors import FailedError, RefusedError
from bulkhead.node.application.process import RUNS
from bulkhead.operations.commands.drain.worker import run_drain, run_undrain
from bulkhead.operations.commands.maintenance.workers import run_restart
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.workers import cluster
from bulkhead.operations.tiers.workers.cluster import Tier
from bulkhead.status.facts import parse_node
from bulkhead.status.host_facts import HostFacts, Release, TimerState
from bulkhead.status.render import render
from bulkhead.status.report import View
from bulkhead.status.view import view

# No brokers, and no queues.
TIERS = {**HOSTS, "workers": ["worker1", "worker2"]}
COMMAND = {"command": ["python", "manage.py", "x"]}
BACKGROUND = {
    "processes": {"events": {**COMMAND, "copies": 2}, "bot": {**COMMAND, "single": True}},
    "timers": {"report": {**COMMAND, "cron": "15 3 * * *"}},
}
LAST = {
    "due": 1_767_236_400, "host": "worker1", "release": RELEASE, "began": 1_767_236_400.2,
    "seconds": 5.5, "code": 0, "said": "ended with 0",
}  # fmt: skip
RUNNING = {RELEASE: "active/running"}


def inventory(**variables: Any) -> Inventory:
    data = listing(TIERS, **variables)
    for host in data["_meta"]["hostvars"].values():
        host["application"] = {**host["application"], **BACKGROUND}
    return from_data(data, sources="inventories/example")


def working(host: str, **changes: Any) -> HostFacts:
    unit = f"forge-process-bot@{RELEASE}.service"
    release = Release(
        current=RELEASE, previous=None, running={},
        processes={"events": RUNNING, "events.2": RUNNING}, singles={"bot": RUNNING},
        timers={"report": TimerState(waits=True, runs=False, last=LAST)},
        status_texts={unit: RUNS if host == "worker1" else f"standby: worker1 {RUNS}"},
    )  # fmt: skip
    return HostFacts(host, failed_units=(), release=replace(release, **changes))


def drained(host: str) -> HostFacts:
    return working(host, processes={}, singles={}, status_texts={}, drained=DRAINED)


def see(**nodes: HostFacts) -> View:
    return view(inventory(), facts(TIERS, **{name: working(name) for name in TIERS["workers"]} | nodes))


def screen(status: View) -> str:
    console = Console(file=io.StringIO(), width=100)
    render(status, console)
    text = console.file.getvalue()  # type: ignore[attr-defined]
    return " ".join(text.split())


def test_screen_shows_process_hosts_and_last_timer_result() -> None:
    status = see()
    assert status.findings == ()
    text = screen(status)
    assert "PROCESSES events on worker1 worker2 events.2 on worker1 worker2 bot on worker1" in text
    assert "report 2026-01-01 03:00 UTC on worker1: ended with 0 after 5.5 s" in text


@pytest.mark.parametrize(
    ("changes", "code", "name", "hint"),
    [
        (
            {"processes": {"events": RUNNING, "events.2": {}}},
            "process_down",
            "events.2",
            "bulkhead undrain worker2",
        ),
        (
            {"processes": {"events": RUNNING}},
            "process_not_installed",
            "events.2",
            "bulkhead converge workers",
        ),
        (
            {"processes": {"events": {RELEASE: "activating/auto-restart"}, "events.2": RUNNING}},
            "process_down",
            "events",
            "--unit 'forge-process-events@*'",
        ),
        ({"singles": {"bot": {}}}, "process_down", "bot", "bulkhead undrain worker2"),
        (
            {"timers": {"report": TimerState(waits=False, runs=False, last=None)}},
            "timer_stopped",
            "report",
            "sudo systemctl start forge-timer-report.timer",
        ),
    ],
)
def test_stopped_process_or_timer_is_a_finding(
    changes: dict[str, Any], code: str, name: str, hint: str
) -> None:
    status = see(worker2=working("worker2", **changes))
    assert codes(status) == [(code, "worker2")]
    assert hint in finding(status, code, "worker2", name).hint


def test_a_single_process_that_no_host_runs_is_a_finding() -> None:
    unit = f"forge-process-bot@{RELEASE}.service"
    status = see(worker1=working("worker1", status_texts={unit: "etcd does not answer: no leader"}))
    assert codes(status) == [("process_inactive", "bot")]


def test_unfinished_run_is_running_or_interrupted() -> None:
    unfinished = {name: value for name, value in LAST.items() if name not in ("seconds", "code", "said")}

    def seen(*, runs: bool) -> View:
        state = {"report": TimerState(waits=True, runs=runs, last=unfinished)}
        return see(worker1=working("worker1", timers=state), worker2=working("worker2", timers=state))

    assert seen(runs=True).findings == ()
    assert "on worker1: runs now" in screen(seen(runs=True))
    assert codes(seen(runs=False)) == [("timer_interrupted", "report")]
    assert finding(seen(runs=False), "timer_interrupted", "report", "2026-01-01 03:00 UTC", "worker1")


def test_only_hosts_with_work_need_a_release() -> None:
    empty = HostFacts("worker2", failed_units=(), release=Release(current=None, previous=None, running={}))
    assert codes(see(worker2=empty)) == [("worker_release_missing", "worker2")]
    idle = from_data(listing(TIERS), sources="inventories/example")
    nodes = {name: replace(empty, host=name) for name in TIERS["workers"]}
    assert view(idle, facts(TIERS, **nodes)).findings == ()


def test_drained_hosts_have_one_finding() -> None:
    (finding,) = see(worker2=drained("worker2")).findings
    assert finding.hint == "bulkhead undrain worker2"


def test_release_listing_is_parsed() -> None:
    timer = {"waits": True, "runs": False, "last": LAST}
    service = {"events": {"running": RUNNING, "enabled": [RELEASE]}}
    listed = {"current": RELEASE, "previous": None, "pools": {}, "processes": service}
    raw = {"parts": {"release": {**listed, "singles": {}, "timers": {"report": timer}}}, "errors": {}}
    release = parse_node("worker1", raw).release
    assert release is not None
    assert release.processes == {"events": RUNNING}
    assert release.timers == {"report": TimerState(**timer)}


class Workers:
    """Without brokers."""

    def __init__(self) -> None:
        self.tier = Tier.of(inventory())
        self.nodes = {name: working(name) for name in TIERS["workers"]}
        self.done: list[str] = []

    def inspect_hosts(self) -> Mapping[str, HostFacts]:
        return self.nodes

    def inspect(self) -> tuple[Mapping[str, HostFacts], None]:
        return self.nodes, None

    def drain(self, host: str) -> str:
        self.done.append(f"drain {host}")
        self.nodes[host] = drained(host)
        return ""

    def undrain(self, host: str) -> str:
        self.done.append(f"undrain {host}")
        self.nodes[host] = working(host)
        return ""

    def restart(self, host: str) -> str:
        self.done.append(f"restart {host}")
        return ""

    def command(self, host: str, command: str) -> str:
        return f"ssh {host} {command}"


@pytest.fixture
def workers(monkeypatch: pytest.MonkeyPatch) -> Workers:
    monkeypatch.setattr(cluster, "SETTLE_SECONDS", 0)
    monkeypatch.setattr(cluster, "POLL_SECONDS", 0)
    return Workers()


def test_host_without_queues_can_be_drained_and_undrained(
    workers: Workers, tmp_path: Any, capsys: pytest.CaptureFixture[str]
) -> None:
    environment = inventory(release_store=str(tmp_path))
    run_drain(environment, workers, "worker1", yes=True)
    output = capsys.readouterr().out
    assert "process events: up to 60 s to exit" in output
    assert "process bot: another host takes over if it runs here" in output
    assert "timer report: up to 3600 s for a run in progress" in output
    with pytest.raises(RefusedError, match=r"last host that serves process events, .* and timer report"):
        run_drain(environment, workers, "worker2", yes=True)
    run_undrain(environment, workers, "worker1", yes=True)
    run_restart(Operation(environment, "workers.restart", yes=True), workers)
    assert workers.done == ["drain worker1", "undrain worker1", "restart worker1", "restart worker2"]


def test_drain_fails_while_a_timer_is_running(workers: Workers, tmp_path: Any) -> None:
    busy = {"report": TimerState(waits=True, runs=True, last=LAST)}
    workers.drain = lambda host: workers.nodes.update(  # type: ignore[method-assign,assignment,return-value]
        {host: replace(drained(host), release=replace(drained(host).release, timers=busy))}  # type: ignore[type-var]
    ) or ""  # fmt: skip
    with pytest.raises(FailedError, match="The workers of worker1 did not stop"):
        run_drain(inventory(release_store=str(tmp_path)), workers, "worker1", yes=True)


def test_a_restart_names_only_kinds_that_the_application_has() -> None:
    assert Tier.of(inventory()).kinds == ["queues", "beat", "processes", "singles"]
    assert Tier("forge", {"default": 80}, 120, True).kinds == ["queues", "beat"]
