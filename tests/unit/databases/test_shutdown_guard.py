"""A process in the data directory stands for the postmaster."""

import signal
import subprocess
from itertools import count

import pytest

from bulkhead.node.databases import shutdown_guard


@pytest.fixture
def postmaster(tmp_path, monkeypatch):
    clock = count(step=5)
    monkeypatch.setattr(shutdown_guard, "time", type("Clock", (), {"monotonic": lambda: next(clock)}))
    (tmp_path / "pg_wal/archive_status").mkdir(parents=True)
    for number in range(9):
        (tmp_path / f"pg_wal/archive_status/{number}.ready").touch()
    signals = []
    monkeypatch.setattr(shutdown_guard.os, "kill", lambda *arguments: signals.append(arguments))
    with subprocess.Popen(["cat"], cwd=tmp_path, stdin=subprocess.PIPE) as process:
        process.signals = signals
        yield process


def watch(data, pid, status="stopping", is_checkpointed=True, between_rounds=lambda: None):
    (data / "postmaster.pid").write_text(f"{pid}\n\n\n\n\n\n\n{status:8}\n")
    guard = shutdown_guard.ShutdownGuard()
    for _ in range(3):
        guard.check(data, lambda: is_checkpointed)
        between_rounds()


def test_stuck_archiver_ends_the_shutdown(postmaster, tmp_path):
    watch(tmp_path, postmaster.pid)
    assert postmaster.signals == [(postmaster.pid, signal.SIGQUIT)]


def test_backlog_that_shrinks_is_archived(postmaster, tmp_path):
    watch(tmp_path, postmaster.pid, between_rounds=lambda: next(tmp_path.rglob("*.ready")).unlink())
    assert postmaster.signals == []


@pytest.mark.parametrize("state", [{"status": "ready"}, {"is_checkpointed": False}, {"pid": 1}], ids=str)
def test_running_server_long_checkpoint_and_unrelated_process_are_left_alone(postmaster, tmp_path, state):
    watch(tmp_path, **{"pid": postmaster.pid, **state})
    assert postmaster.signals == []
