"""How `release` handles long-running commands and timers."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from bulkhead.node.application import process
from bulkhead.node.errors import Refusal
from bulkhead.node.release import application, drain, ensure, host, listing, services, timers
from bulkhead.node.release import systemd as manager
from bulkhead.node.release.timers import Timer
from tests.unit.deploy.test_release_program import CURRENT, SERVICE, Systemd
from tests.unit.deploy.test_release_program import node as node_of_program
from tests.unit.deploy.test_release_program import systemd as systemd_of_program

node, systemd = node_of_program, systemd_of_program  # fixtures

OTHER = "b" * 12
REPORT = Timer("forge", "report", 60)


def properties(status: str, state: str = "active") -> dict[str, str]:
    return {"ActiveState": state, "SubState": "running", "StatusText": status}


@pytest.mark.parametrize(
    ("status", "ready"),
    [
        (process.RUNS, True),
        (process.STARTS, False),  # it took over from the release before, and may still fail
        ("standby: worker2 runs the command", True),
        ("standby: worker2 starts the command", False),
        (f"standby: release {OTHER} on this host runs the command", True),
        ("etcd does not answer: no leader", False),
    ],
)
def test_a_single_command_is_ready_when_it_runs_somewhere(status: str, ready: bool, systemd: Systemd) -> None:
    single = services.Single("forge", "bot", SERVICE, {})
    systemd.running.add(single.unit(OTHER))
    assert single.check_ready(CURRENT, properties(status))[0] is ready
    assert not single.check_ready(CURRENT, properties(status, "activating"))[0]


def test_stopped_previous_release_does_not_count_as_ready(systemd: Systemd) -> None:
    single = services.Single("forge", "bot", SERVICE, {})
    status = f"standby: release {OTHER} on this host runs the command"
    assert not single.check_ready(CURRENT, properties(status))[0]


def test_copies_get_distinct_unit_names() -> None:
    settings = [{**SERVICE, "name": name} for name in ("events", "events.2", "events-2")]
    units = [services.Process("forge", service["name"], service, {}).unit(CURRENT) for service in settings]
    assert units == [f"forge-process-{service['name']}@{CURRENT}.service" for service in settings]


def test_a_drain_waits_for_runs_of_timers_and_stops_none(
    node: Any, systemd: Systemd, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    node.services, node.timers = [], [REPORT]
    states = iter([[REPORT], [REPORT], []])
    monkeypatch.setattr(timers, "running", lambda _timers: next(states))
    drain.drain(node, "ann@desk")
    assert systemd.calls == []
    assert re.search("^forge-timer-report.service: finished after", capsys.readouterr().out)
    assert node.drained


def test_listing_includes_each_timers_last_run(
    node: Any, systemd: Systemd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(timers, "STATE", tmp_path)
    monkeypatch.setattr(host, "enabled", lambda _node: set())
    node.timers = [REPORT, Timer("forge", "new", 60)]
    systemd.running.add(REPORT.unit)
    file = tmp_path / "forge/timers/report.json"
    file.parent.mkdir(parents=True)
    file.write_text(json.dumps({"host": "worker2", "code": 0}))
    assert listing.listing(node)["timers"] == {
        "report": {"waits": True, "runs": False, "last": {"host": "worker2", "code": 0}},
        "new": {"waits": False, "runs": False, "last": None},
    }


def test_converge_removes_units_that_are_no_longer_described(
    node: Any, systemd: Systemd, capsys: pytest.CaptureFixture[str]
) -> None:
    units = manager.BOOT_LINKS.parent
    kept = {
        "forge-queue-default@.service": "# Managed by the role celery. Of a queue that is there.",
        "forge-web@.service": "# Managed by the role gunicorn.",
        "forge-process-mine@.service": "# An operator's own.",
    }
    obsolete = {
        "forge-queue-old@.service": "# Managed by the role celery. ...",
        "forge-process-old.2@.service": "# Managed by the role processes. ...",
        "forge-timer-old.timer": "# Managed by the role processes. ...",
        "forge-timer-old.service": "# Managed by the role processes. ...",
    }
    for name, text in {**kept, **obsolete}.items():
        (units / name).write_text(text)
    manager.start_at_boot([f"forge-process-old.2@{CURRENT}.service"])
    ensure.ensure(node)
    assert {file.name for file in units.iterdir() if file.is_file()} == set(kept)
    assert not (manager.BOOT_LINKS / f"forge-process-old.2@{CURRENT}.service").is_symlink()
    assert systemd.calls == [("stop", "forge-process-old.2@*.service", "forge-queue-old@*.service")]
    assert capsys.readouterr().out.splitlines()[-1] == "changed"
    ensure.ensure(node)
    assert capsys.readouterr().out == "unchanged\n"


def test_a_command_that_needs_the_next_release_does_not_stop_a_converge(
    node: Any, systemd: Systemd, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    events = services.Process("forge", "events", SERVICE, {})
    node.services = [events]
    options: list[str] = []
    monkeypatch.setattr(manager, "systemctl", lambda *arguments: options.extend(arguments) or "")
    ensure.ensure(node)
    assert options[-3:] == ["start", "--no-block", events.unit(CURRENT)]

    def refuse(*_: Any) -> None:
        raise Refusal("unknown command")

    monkeypatch.setattr(services, "wait_ready", refuse)
    assert events.reload(CURRENT) == "unknown command\nrestarted"


def test_after_command_runs_in_the_release(
    node: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    setting = {"env": {"PATH": "/usr/bin:/bin"}, "cwd": tmp_path}
    monkeypatch.setattr(application, "as_application", lambda *_: setting)
    monkeypatch.setattr(application.signal, "signal", lambda *_: None)
    application.after(node, CURRENT, ["echo", "it's $HOME"])
    assert capsys.readouterr().out == "it's $HOME\n"
    with pytest.raises(
        Refusal, match=r"^false of release .* exited with 1, see above; no host was rolled back"
    ):
        application.after(node, CURRENT, ["false"])
