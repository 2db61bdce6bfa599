"""Scheduled commands: exactly one host runs each, and records the result."""

import json
import os
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest
from etcd_fake import Store, member

from bulkhead.node.application.timer import Decision, decide
from tests.unit.core.test_node_clients import certificate as certificate_of_node_clients

certificate = certificate_of_node_clients  # a fixture

ROOT = Path(__file__).resolve().parents[3]
PROGRAM = """
import sys
from tests import system_calls
system_calls.add_missing()
from bulkhead.node.application import command
from bulkhead.node.application import timer
command.POLL_SECONDS = 0.2
timer.SETTINGS_FILE = sys.argv[1]
sys.exit(timer.main(sys.argv[2:]))
"""
DUE = 1_000_000
LAST = {"due": DUE - 600, "timing": "600"}


@pytest.mark.parametrize(
    ("record", "holder", "late", "catch_up", "decision"),
    [
        (None, None, 0, False, "run"),
        (LAST, None, 2, False, "run"),
        ({**LAST, "due": DUE}, None, 2, False, "done"),
        ({**LAST, "due": DUE + 600}, None, 2, False, "done"),  # of a host whose clock is ahead
        (LAST, {"host": "two"}, 2, True, "busy"),
        (LAST, None, 300, False, "missed"),
        (LAST, None, 300, True, "run"),
        (None, None, 300, True, "missed"),  # a new timer starts at its next due time
        ({**LAST, "timing": "0 3 * * *"}, None, 300, True, "missed"),
    ],
)
def test_decision_to_run(record: Any, holder: Any, late: int, catch_up: bool, decision: Decision) -> None:
    assert decide(record, holder, DUE, DUE + late, "600", catch_up=catch_up) == decision


class Cluster:
    def __init__(self, folder: Path, certificate: Path, port: int) -> None:
        self.folder = folder
        self.environment = {
            **os.environ,
            "PYTHONPATH": str(ROOT),
            "ETCD_ADDRESSES": f"127.0.0.1:{port}",
            "ETCD_USER": "scheduler",
            "ETCD_PASSWORD": "secret",
            "ETCD_PREFIX": "/scheduler/",
            "ETCD_CA_FILE": str(certificate),
        }
        self.release = folder / "releases" / ("a" * 12)
        (self.release / "app").mkdir(parents=True)
        (self.release / "venv/bin").mkdir(parents=True)
        (self.release / "venv/bin/python").symlink_to(sys.executable)

    def describe(self, script: str, **changes: Any) -> None:
        entry = {
            "name": "report",
            "command": ["python", "-c", script],
            "cron": None,
            "every_seconds": 3 * 86400,
            "missed": "skip",
            "timeout_seconds": 60,
            **changes,
        }
        (self.folder / "settings.json").write_text(json.dumps({"timers": [entry]}))

    def call(self, host: str) -> subprocess.Popen[str]:
        (self.folder / host).mkdir(exist_ok=True)
        return subprocess.Popen(
            [sys.executable, "-c", PROGRAM, str(self.folder / "settings.json"), "report"],
            env={**self.environment, "NODE_NAME": host, "STATE_DIRECTORY": str(self.folder / host)},
            cwd=self.release / "app", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        )  # fmt: skip

    def known(self, host: str) -> dict[str, Any]:
        record: dict[str, Any] = json.loads((self.folder / host / "report.json").read_text())
        return record


@pytest.mark.real_programs
def test_exactly_one_host_runs_it_in_the_current_release(tmp_path: Path, certificate: Path) -> None:
    store = Store()
    with member(store, certificate) as server:
        cluster = Cluster(tmp_path, certificate, server.server_port)
        # The last due time was just now.
        script = (
            "import os, sys, time; time.sleep(1); print('made by', os.environ['RELEASE_ID']); sys.exit(3)"
        )
        cluster.describe(script, every_seconds=int(time.time()) - 1)
        calls = {host: cluster.call(host) for host in ("one", "two", "three")}
        output = {host: call.communicate()[0] for host, call in calls.items()}
        (chosen,) = [host for host, text in output.items() if f"made by {'a' * 12}" in text]
        assert {host: call.returncode for host, call in calls.items()} == {
            **dict.fromkeys(calls, 0),
            chosen: 3,
        }
        assert "the command exited with 3 after" in output[chosen]
        last = store.value("/scheduler/timers/report/run")
        assert (last["host"], last["code"], last["said"]) == (chosen, 3, "exited with 3")
        assert cluster.known(chosen) == last
        assert all(cluster.known(host)["host"] == chosen for host in calls)
        # It is not repeated, and nothing keeps the next run from starting.
        again = cluster.call("one")
        assert (again.communicate()[0], again.returncode) == ("", 0)
        assert store.value("/scheduler/timers/report/holder") is None


@pytest.mark.real_programs
def test_run_is_killed_at_its_time_limit(tmp_path: Path, certificate: Path) -> None:
    with member(Store(), certificate) as server:
        cluster = Cluster(tmp_path, certificate, server.server_port)
        cluster.describe(
            "import time; time.sleep(600)", every_seconds=int(time.time()) - 1, timeout_seconds=1
        )
        call = cluster.call("one")
        text = call.communicate()[0]
        assert call.returncode == 1
        assert "was killed by SIGTERM, at its limit of 1 s after" in text
