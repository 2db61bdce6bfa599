"""`app.run --detach` under real systemd. The tests remove their runs: the hosts become a snapshot."""

import json
import re
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from bulkhead.errors import FailedError
from tests.lab_operator import bulkhead, healthy_status, on
from tests.scenario import wait_until

HOST = "host2"
RELEASE = "/usr/local/lib/bulkhead/release"
COPY = "d" * 12  # a release that only a run uses
TEXT = "$HOME ${RELEASE_ID} %i %% ; 'hunter2'"
PROBE = """\
import os, sys
from django.db import connection
connection.ensure_connection()
print("user", os.getuid(), "etcd", "ETCD_PASSWORD" in os.environ)
print("read-only", bool(os.statvfs("/etc").f_flag & os.ST_RDONLY))
print(*(line for line in open("/proc/self/status") if line.startswith("NoNewPrivs")))
print(os.environ["TEXT"], file=sys.stderr)
sys.exit(3)
"""

Detach = Callable[..., str]


@pytest.fixture
def detach() -> Iterator[Detach]:
    """Starts a run, and returns its ID."""
    started = []

    def start(*arguments: str) -> str:
        started.extend(
            re.findall(r"Started run (\w+)", bulkhead("app.run", "--detach", "--host", HOST, *arguments))
        )
        return str(started[-1])

    yield start
    for run in started:
        on(HOST, f"{RELEASE} runs --stop {run} && rm -f /var/lib/journal/runs/{run}.json")


def record(run: str) -> dict[str, Any]:
    output = bulkhead("app.runs", "--json")
    report, _ = json.JSONDecoder().raw_decode(output, output.index("{"))
    return next(entry for entry in report["runs"] if entry["id"] == run)


def logs(run: str, *options: str) -> str:
    return bulkhead("logs", HOST, "--unit", f"journal-run-{run}", *options)


def test_output_and_exit_status_of_a_sandboxed_run_are_logged(detach: Detach) -> None:
    run = detach("env", f"TEXT={TEXT}", "python", "manage.py", "shell", "-c", PROBE)
    wait_until(lambda: record(run)["state"] != "running", 45, "the run exits", poll_seconds=2)
    output = " ".join(logs(run).split())
    for expected in (f"user {on(HOST, 'id -u journal')} etcd False", "read-only True", "NoNewPrivs: 1", TEXT):
        assert expected in output
    assert "exited with 3" in logs(run, "--errors")
    assert {"host": HOST, "state": "finished", "code": 3}.items() <= record(run).items()


def test_run_keeps_its_release_until_it_is_stopped(detach: Detach) -> None:
    others = " ".join(json.loads(on(HOST, f"{RELEASE} list"))["releases"])
    prune = f"{RELEASE} prune --keep 1 --spare {others}"
    on(HOST, f"cp -al $(readlink -f /srv/journal/current) /srv/journal/releases/{COPY}")
    try:
        run = detach("--release", COPY, "env", "-i", f"TEXT={TEXT}", "sleep", "300")
        properties = on(HOST, f"systemctl show journal-run-{run}@{COPY}.service")
        assert "Slice=system-applications-journal.slice" in properties.splitlines()
        assert not re.search("hunter2|PASSWORD|SECRET", properties)
        assert not on(HOST, "find /run -maxdepth 1 -name 'bulkhead-run-*'")
        assert COPY not in on(HOST, prune)
        assert "was stopped" in bulkhead("app.runs", "--stop", run)
        assert "was stopped" in logs(run)
        assert f"removed {COPY}" in on(HOST, prune)
    finally:
        on(HOST, f"systemctl stop 'journal-run-*@{COPY}.service'; {prune}")


def test_killed_run_is_interrupted_and_leaves_no_finding(detach: Detach) -> None:
    run = detach("sleep", "300")
    on(HOST, f"systemctl kill --kill-whom=main --signal=KILL 'journal-run-{run}@*.service'")
    wait_until(lambda: record(run)["state"] == "interrupted", 20, "its unit is gone", poll_seconds=1)
    healthy_status()


def test_missing_program_is_reported_at_once() -> None:
    assert "no program pyhton" in bulkhead("app.run", "--detach", "pyhton", exit_code=FailedError.exit_code)
