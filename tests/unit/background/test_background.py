"""Background work besides queues: what it adds to preflight, to the limits and to the roles."""

import importlib.util
from pathlib import Path
from typing import Any

import pytest

from bulkhead.config.description.application import parse
from bulkhead.config.description.background import PROCESS_DRAIN_SECONDS, needs_workers, services_of
from bulkhead.config.description.processes import Process
from bulkhead.config.shape import database_connections
from tests.unit.config.test_application import FORGE, QUEUE
from tests.unit.config.test_preflight import World

ROOT = Path(__file__).resolve().parents[3]
BOT = {"command": ["python", "manage.py", "bot"]}
REPORT = {"command": ["python", "manage.py", "report"], "cron": "15 3 * * *"}
BEAT = ["celery", "-A", "shop", "beat"]


@pytest.mark.parametrize(
    ("kind", "entry", "problem"),
    [
        ("processes", BOT, ""),
        ("timers", REPORT, ""),
        ("timers", {**REPORT, "cron": "61 3 * * *"}, "'61 3 * * *' is never due: bad minute"),
        ("timers", {**REPORT, "cron": "0 0 30 2 *"}, "'0 0 30 2 *' is never due: bad day-of-month"),
        ("processes", {"command": BEAT}, "x runs `celery beat` on every worker host"),
        (
            "processes",
            {"command": ["/srv/bin/celery", *BEAT[1:]]},
            "x runs `celery beat` on every worker host",
        ),
        ("processes", {"command": BEAT, "single": True}, ""),
        ("processes", {"command": ["python", "beat", "celery_results"]}, ""),
    ],
)
def test_preflight_checks_processes_and_timers(kind: str, entry: dict[str, Any], problem: str) -> None:
    world = World()
    world.application[kind] = {"x": entry}
    lines = world.lines()
    assert (len(lines), problem in "".join(lines)) == (bool(problem), True), lines


@pytest.mark.parametrize(
    ("beat", "lines"),
    [(BEAT, 1), ([*BEAT, "--scheduler", "shop.beat:Scheduler"], 0), (["python", "manage.py", "beat"], 0)],
)
def test_celery_beat_is_a_process(beat: list[str], lines: int) -> None:
    world = World()
    world.application["beat"] = beat
    warnings = [line for line in world.lines() if "beat: {command: [celery, -A, shop, beat], single" in line]
    assert len(warnings) == lines


def test_schedule_cron_is_validated() -> None:
    world = World()
    schedule = {"task": "x", "queue": "default", "cron": "* 24 * * *"}
    world.application |= {
        "celery": "shop:app",
        "beat": ["beat"],
        "queues": {"default": QUEUE},
        "schedules": {"x": schedule},
    }
    assert any("application.schedules.x.cron: '* 24 * * *' is never due" in line for line in world.lines())


@pytest.mark.parametrize(("kind", "entry"), [("processes", BOT), ("timers", REPORT)])
def test_processes_and_timers_need_workers_but_no_brokers(kind: str, entry: dict[str, Any]) -> None:
    world = World()
    world.application |= {"queues": {}, "schedules": {}, "celery": None, "beat": None, kind: {"x": entry}}
    del world.groups["brokers"]
    for host in ("mq1", "mq2", "mq3"):
        del world.hosts[host]
    assert world.lines() == []
    del world.groups["workers"]
    for host in ("worker1", "worker2"):
        del world.hosts[host]
    (line,) = world.lines()
    assert f"there are {kind} (x), but no workers" in line


def test_each_copy_is_a_service() -> None:
    application = {
        "beat": ["beat"],
        "queues": {"default": {"drain_deadline_seconds": 80}},
        "processes": {
            "events": {**BOT, "copies": 3, "drain_deadline_seconds": 5},
            "bot": {**BOT, "single": True},
        },
    }
    assert services_of(application) == {
        "queues": {"default": 80},
        "beat": {"beat": 15},
        "processes": {"events": 5, "events.2": 5, "events.3": 5},
        "singles": {"bot": PROCESS_DRAIN_SECONDS},
    }
    assert Process.model_validate(BOT).drain_deadline_seconds == PROCESS_DRAIN_SECONDS
    assert not needs_workers({"processes": {}})
    assert needs_workers({"timers": {"report": REPORT}})


def test_each_command_counts_one_database_connection() -> None:
    def queues(**changes: Any) -> int:
        application, problems = parse({**FORGE, **changes})
        assert not problems
        return database_connections(application, 2, 3, "25%")["queues"]

    copies = {"x": {**BOT, "copies": 2}}
    assert queues(processes=copies) == queues() + 3 * 2
    assert queues(processes={"x": {**BOT, "single": True}}, timers={"y": REPORT}) == queues() + 2


def test_the_role_gets_an_entry_for_each_copy() -> None:
    spec = importlib.util.spec_from_file_location("processes", ROOT / "plugins/filter/processes.py")
    assert spec
    assert spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    commands = [
        {"name": "events", **Process.model_validate({**BOT, "copies": 2}).model_dump(mode="json")},
        {"name": "bot", **Process.model_validate({**BOT, "single": True}).model_dump(mode="json")},
    ]
    services = module.process_services(commands, 120)
    assert {kind: [entry["name"] for entry in entries] for kind, entries in services.items()} == {
        "processes": ["events", "events.2"],
        "singles": ["bot"],
    }
    assert services["singles"][0] == {
        "name": "bot",
        **BOT,
        "memory_megabytes": 256,
        "drain_deadline_seconds": 60,
        "start_deadline_seconds": 120,
    }
