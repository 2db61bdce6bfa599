"""How `release` reports an instance that could not start, and what it does on a drained host."""

import itertools
import json
import os
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock

import pytest

from bulkhead.node.errors import Refusal
from bulkhead.node.release import (
    application,
    commands,
    drain,
    ensure,
    host,
    journal,
    reload,
    remove,
    schema,
    services,
)
from bulkhead.node.release import (
    systemd as manager,
)
from bulkhead.node.release.commands import BestEffortOutput
from bulkhead.node.release.journal import without_frames, without_repeats
from bulkhead.node.waiting import poll_until


def test_only_the_innermost_frame_of_a_traceback_is_kept() -> None:
    journal = [
        "Booting worker",
        "  indented, and no traceback",
        "Traceback (most recent call last):",
        '  File "gunicorn/base.py", line 1, in load',
        "    load()",
        "    ~~~~^^",
        '  File "app/example.py", line 7, in <module>',
        "    raise SystemError('no such luck')",
        "SystemError: no such luck",
        "Worker exiting",
        '  File "cut/off.py", line 2',
        "    at_the_end()",
    ]
    assert without_frames(journal) == [*journal[:3], *journal[6:]]


def test_cause_is_not_pushed_out_by_later_tracebacks() -> None:
    frames = [f'  File "gunicorn/arbiter.py", line {n}' for n in range(100)]
    journal = ["SystemError: no such luck", "Traceback (most recent call last):", *frames, "HaltServer: 3"]
    assert "SystemError: no such luck" in without_frames(journal)[-40:]


def test_repeated_journal_lines_are_collapsed() -> None:
    journal = [
        "starting",
        *(f"12:00:{second} answered 503" for second in range(60)),
        "ended with 1",
        "ended with 2",
    ]
    collapsed = [
        "starting",
        "12:00:0 answered 503",
        "(and 59 more like it)",
        "ended with 1",
        "(and 1 more like it)",
    ]
    assert without_repeats(journal) == collapsed


CURRENT = "0123456789ab"
SERVICE = {"start_deadline_seconds": 1, "drain_deadline_seconds": 1}


class Systemd:
    """A fake systemd: the state of units, and the commands it received."""

    def __init__(self, *running: str) -> None:
        self.running = set(running)
        self.calls: list[tuple[str, ...]] = []
        self.result = "success"
        self.restarts = itertools.repeat(0)
        self.stopping: set[str] = set()
        self.polls = 0
        self.mark: Path | None = None
        self.marked_at_stop: bool | None = None

    def systemctl(self, *arguments: str, **_options: bool) -> str:
        verb, units = arguments[0], [word for word in arguments[1:] if not word.startswith("--")]
        if verb in ("start", "stop"):
            self.calls.append((verb, *units))
        if verb == "start":
            self.running |= set(units)
        if verb == "stop":
            self.marked_at_stop = self.mark is not None and self.mark.exists()
            self.running -= set(units)
        if verb == "show":
            self.polls += 1
            return "\n\n".join(self.properties(unit) for unit in units) + "\n"
        return ""

    def properties(self, unit: str) -> str:
        state = "active" if unit in self.running else "inactive"
        job = ""
        if unit in self.stopping:
            state, job = "deactivating", "\nJob=7"
        return (
            f"Id={unit}\nActiveState={state}\nSubState=running\nStatusText=a=b\nResult={self.result}\n"
            f"NRestarts={next(self.restarts)}{job}"
        )

    def states(self, node: Any) -> dict[tuple[Any, str], tuple[str, str]]:
        return {
            (service, CURRENT): ("active", "running")
            for service in node.services
            if service.unit(CURRENT) in self.running
        }


UNITS = ["forge-web", "forge-queue-default", "forge-beat"]
WEB, QUEUE, BEAT = (f"{name}@{CURRENT}.service" for name in UNITS)


@pytest.fixture
def systemd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Systemd:
    fake = Systemd(WEB, QUEUE, BEAT)
    fake.mark = tmp_path / "marks/drained"
    monkeypatch.setattr(host, "DRAIN_MARK", fake.mark)
    monkeypatch.setattr(manager, "BOOT_LINKS", tmp_path / "multi-user.target.wants")
    manager.start_at_boot([WEB, QUEUE, BEAT])
    monkeypatch.setattr(manager, "POLL_SECONDS", 0)
    monkeypatch.setattr(manager, "systemctl", fake.systemctl)
    monkeypatch.setattr(host, "states", fake.states)
    monkeypatch.setattr(services.Pool, "is_accepting", lambda _pool, _release: True)
    return fake


@pytest.fixture
def node(tmp_path: Path) -> Any:
    """A host that is both an application server and a worker."""
    kept = tmp_path / "releases" / CURRENT
    kept.mkdir(parents=True)
    (kept / "received.json").write_text(json.dumps({"sha256": "1", "received": 0}))
    (tmp_path / "current").symlink_to(f"releases/{CURRENT}")
    settings = {
        "application": "forge", "directory": str(tmp_path), "environment_file": "", "migrate": [],
        "migrate_deadline_seconds": 1, "groups": [],
    }  # fmt: skip
    roles = [
        {"pools": [{**SERVICE, "name": "web"}]},
        {"queues": [{**SERVICE, "name": "default"}], "beat": [{**SERVICE, "name": "beat"}]},
    ]
    return host.ApplicationHost(settings, roles)


def test_drain_marks_the_host_first_and_leaves_pools_running(node: Any, systemd: Systemd) -> None:
    drain.drain(node, "ann@desk")
    assert systemd.calls == [("stop", QUEUE, BEAT)]
    assert systemd.marked_at_stop
    assert node.drained["by"] == "ann@desk"
    assert systemd.running == {WEB}


@pytest.mark.parametrize(
    ("result", "words"), [("success", "finished its work"), ("timeout", "killed at its deadline")]
)
def test_drain_reports_how_each_service_stopped(
    result: str, words: str, node: Any, systemd: Systemd, capsys: pytest.CaptureFixture[str]
) -> None:
    systemd.result = result
    drain.drain(node, "ann@desk")
    assert words in capsys.readouterr().out


def test_repeated_drain_keeps_the_first_operators_name(node: Any, systemd: Systemd) -> None:
    drain.drain(node, "ann@desk")
    drain.drain(node, "bob@desk")
    assert node.drained["by"] == "ann@desk"


def test_converge_of_a_drained_host_starts_only_its_pools(
    node: Any, systemd: Systemd, capsys: pytest.CaptureFixture[str]
) -> None:
    drain.drain(node, "ann@desk")
    systemd.running.clear()
    systemd.calls.clear()
    ensure.ensure(node)
    assert systemd.calls == [("start", WEB)]
    capsys.readouterr()
    ensure.ensure(node)
    assert capsys.readouterr().out == "unchanged\n"


def test_undrain_starts_what_the_drain_stopped_and_waits(
    node: Any, systemd: Systemd, monkeypatch: pytest.MonkeyPatch
) -> None:
    waited: list[str] = []
    monkeypatch.setattr(
        services,
        "wait_ready",
        lambda services, name: waited.extend(service.unit(name) for service in services),
    )
    drain.drain(node, "ann@desk")
    systemd.calls.clear()
    drain.undrain(node)
    assert systemd.calls == [("start", QUEUE, BEAT)]
    assert waited == [QUEUE, BEAT]
    assert node.drained is None


def test_a_reload_of_some_kinds_leaves_the_others(
    node: Any, systemd: Systemd, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(services, "wait_ready", lambda _services, _release: None)
    reload.reload(node, ["queues", "beat"])
    assert systemd.calls == [("stop", BEAT), ("start", BEAT), ("stop", QUEUE), ("start", QUEUE)]


def test_reload_skips_units_that_are_stopping(
    node: Any, systemd: Systemd, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(services, "wait_ready", lambda _services, _release: None)
    systemd.stopping.add(QUEUE)
    reload.reload(node, ["queues", "beat"])
    assert systemd.calls == [("stop", BEAT), ("start", BEAT)]
    assert f"not reloaded, it stops: {QUEUE}" in capsys.readouterr().out


def test_host_without_workers_cannot_be_drained(node: Any, systemd: Systemd) -> None:
    node.services = [service for service in node.services if service.kind == "pools"]
    with pytest.raises(Refusal, match="nothing to drain"):
        drain.drain(node, "ann@desk")
    assert node.drained is None


def test_one_poll_covers_all_pending_units(
    node: Any, systemd: Systemd, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    responses = iter([(False, "not yet"), (True, "")])
    monkeypatch.setattr(services.Pool, "check_ready", lambda *_: next(responses))
    services.wait_ready(node.services, CURRENT)
    assert systemd.polls == 2  # all three, and then the pool alone
    ready = [line.split()[0] for line in capsys.readouterr().out.splitlines()]
    assert ready == [f"queue-default@{CURRENT}", f"beat@{CURRENT}", f"web@{CURRENT}"]


def test_unit_that_crashes_twice_more_fails_immediately(
    node: Any, systemd: Systemd, monkeypatch: pytest.MonkeyPatch
) -> None:
    systemd.running.remove(QUEUE)
    systemd.restarts = itertools.count(7)
    monkeypatch.setattr(journal, "last_output", lambda unit: f"last words of {unit}")
    with pytest.raises(
        Refusal, match=f"{QUEUE}: .* it exited 2 times; inactive/running: a=b\nlast words of {QUEUE}"
    ):
        services.wait_ready([service for service in node.services if service.kind == "queues"], CURRENT)


def test_spared_releases_are_not_pruned(
    node: Any, systemd: Systemd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert systemd
    monkeypatch.setattr(host, "enabled", lambda _node: set())
    for number, name in enumerate(("a" * 12, "b" * 12, "c" * 12)):
        (tmp_path / "releases" / name).mkdir()
        (tmp_path / "releases" / name / "received.json").write_text(json.dumps({"received": number}))
    remove.prune(node, 2, ["a" * 12, "d" * 12])
    assert node.installed() == [CURRENT, "a" * 12]


def test_dry_run_uses_the_inventory_rather_than_the_hosts_settings(
    node: Any, systemd: Systemd, capsys: pytest.CaptureFixture[str]
) -> None:
    for name in ("web", "api"):
        (manager.BOOT_LINKS.parent / f"forge-{name}@.service").write_text(remove.POOL_UNIT)
    remove.retire(node, ["api"], dry_run=True)  # the settings still have web
    assert capsys.readouterr().out == "would remove forge-web\n"


@pytest.mark.parametrize("dry_run", [True, False])
def test_only_pools_missing_from_the_inventory_are_removed(
    dry_run: bool, node: Any, systemd: Systemd, capsys: pytest.CaptureFixture[str]
) -> None:
    units = manager.BOOT_LINKS.parent
    obsolete = [units / f"forge-old{rest}" for rest in (".socket", ".service", "@.service", "-ready@.socket")]
    others = [
        *(units / f"{name}@.service" for name in UNITS),
        units / "forge-older-brother@.service",
    ]
    for file in (*obsolete, *others):
        file.write_text("# An operator's own." if "brother" in file.name else remove.POOL_UNIT)
    manager.start_at_boot([f"forge-old@{CURRENT}.service"])

    remove.retire(node, [], dry_run)

    output = capsys.readouterr().out
    assert output == f"{'would remove' if dry_run else 'removed'} forge-old\n"
    assert {file.exists() for file in obsolete} == {dry_run}
    assert all(file.exists() for file in others)
    assert {link.name for link in manager.BOOT_LINKS.iterdir()} == {
        WEB, QUEUE, BEAT, *([f"forge-old@{CURRENT}.service"] if dry_run else [])
    }  # fmt: skip
    if dry_run:
        assert systemd.calls == []
        return
    assert systemd.calls[0] == ("stop", "forge-old.socket")
    remove.retire(node, [], dry_run)
    assert capsys.readouterr().out == "unchanged\n"


def test_broken_pipe_is_ignored() -> None:
    class Gone:
        def write(self, _text: str) -> None:
            raise BrokenPipeError

        flush = write

    stream = BestEffortOutput(Gone())
    print("ready", file=stream)


@pytest.fixture
def migrating(node: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """Runs migrations as the test's user."""
    monkeypatch.setattr(
        application, "as_application", lambda *_: {"env": {"PATH": "/usr/bin:/bin"}, "cwd": tmp_path}
    )
    return node


def migrate(node: Any) -> None:
    schema.migrate(node, CURRENT, "shop:app", running=[], migrates=True, paused=False, accept_loss=False)


def test_migration_output_is_passed_through(migrating: Any, capsys: pytest.CaptureFixture[str]) -> None:
    migrating.migrate = ["sh", "-c", "echo Applying 1; echo careful >&2"]
    migrate(migrating)
    assert capsys.readouterr() == ("Applying 1\n", "careful\n")
    migrating.migrate = ["sh", "-c", "echo no such column >&2; exit 3"]
    with pytest.raises(Refusal, match="exited with 3, see above"):
        migrate(migrating)
    assert "no such column" in capsys.readouterr().err


def test_migration_survives_a_lost_controller(
    migrating: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its reader is gone, and Ctrl-C and a closed terminal reach the whole group."""
    reading, writing = os.pipe()
    os.close(reading)
    with open(writing, "w") as gone:
        monkeypatch.setattr(sys, "stdout", BestEffortOutput(gone))
        migrating.migrate = [
            sys.executable,
            "-c",
            "import os, pathlib, signal\n"
            "for number in (signal.SIGINT, signal.SIGHUP):\n"
            "    os.kill(os.getppid(), number); os.kill(os.getpid(), number)\n"
            "for number in range(20000): print('Applying', number)\n"
            "pathlib.Path('done').touch()",
        ]
        migrating.migrate_deadline_seconds = 60
        migrate(migrating)
        monkeypatch.undo()
        os.dup2(os.open(os.devnull, os.O_WRONLY), gone.fileno())
    assert (tmp_path / "done").exists()


def test_migration_is_stopped_at_its_deadline(migrating: Any) -> None:
    migrating.migrate = ["sleep", "60"]
    with pytest.raises(Refusal, match="took over 1 s and was stopped"):
        migrate(migrating)


def test_ssh_service_keeps_running_during_a_worker_drain(node: Any, systemd: Systemd) -> None:
    ssh = services.Ssh("forge", "ssh", SERVICE, {})
    node.services.append(ssh)
    systemd.running.add(ssh.unit(CURRENT))
    assert ssh.unit(CURRENT) == f"forge-ssh@{CURRENT}.service"
    assert (ssh, CURRENT) in host.running(node)
    drain.drain(node, "ann@desk")
    assert systemd.running == {WEB, ssh.unit(CURRENT)}


def test_release_in_use_by_a_process_is_not_pruned(
    node: Any, systemd: Systemd, capsys: pytest.CaptureFixture[str]
) -> None:
    for name in ("aaaaaaaaaaaa", "bbbbbbbbbbbb", "cccccccccccc"):
        (node.releases / name).mkdir()
        (node.releases / name / "received.json").write_text(json.dumps({"sha256": "1", "received": 1}))
    # The forms that git and hg use in a session.
    hooks = f"{node.releases}/aaaaaaaaaaaa/app/hooks"
    by_environment = subprocess.Popen(["sleep", "60"], env={"GIT_CONFIG_VALUE_1": hooks})
    words = f"{node.releases}/bbbbbbbbbbbb/app/hooks/hg_hooks.py"
    by_arguments = subprocess.Popen([sys.executable, "-c", "input()", words], stdin=subprocess.PIPE)
    try:
        used = {"aaaaaaaaaaaa", "bbbbbbbbbbbb"}
        # The kernel shows a process's arguments only a moment after it starts.
        in_use = poll_until(
            lambda: remove.in_use(node), lambda in_use: in_use == used, seconds=10, poll_seconds=0.01
        )
        assert in_use == used
        remove.prune(node, 0)
    finally:
        for process in (by_environment, by_arguments):
            process.kill()
            process.communicate()
    assert capsys.readouterr().out == "removed cccccccccccc\n"


@pytest.mark.parametrize(("action", "operands"), [("run", []), ("after", ["0123456789ab"])])
def test_command_reaches_the_application_with_its_options(monkeypatch, action, operands):
    commands_run = []
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    for name in ("host", "settings"):
        monkeypatch.setattr(commands, name, MagicMock())
    monkeypatch.setattr(
        commands,
        action,
        lambda *arguments: commands_run.extend(a for a in arguments if isinstance(a, list)) or 0,
    )
    assert commands.run_action(commands.parse_args([action, *operands, "python", "-V"]), action) == 0
    assert commands_run == [["python", "-V"]]


@pytest.mark.parametrize(
    ("exceptions", "seconds"),
    [
        (["KeyError: 'user 17'", "KeyError: 'user 4'"], 12),
        (["KeyError: 'a'", "ValueError: b"], None),
        (["django.db.utils.OperationalError: no primary"], None),
        (["redis.exceptions.ConnectionError: refused"], None),
        ([], None),
    ],
)
def test_only_a_repeated_exception_of_the_application_is_final(monkeypatch, exceptions, seconds):
    traceback = 'Traceback (most recent call last):\n  File "a.py", line 1\n'
    logs, now = itertools.cycle([traceback + line for line in exceptions] or [""]), [0]
    monkeypatch.setattr(journal, "time", SimpleNamespace(time=lambda: now[0]))
    monkeypatch.setattr(journal, "capture", lambda _command: SimpleNamespace(stdout=next(logs)))
    repeated = journal.RepeatedException("shop-web@a.service")
    assert next((now[0] for now[0] in range(120) if repeated.is_certain()), None) == seconds
