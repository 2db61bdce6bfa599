"""Long-running commands as services: real processes on hosts that share an etcd."""

import json
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from etcd_fake import Store, member

from bulkhead.node.waiting import poll_until
from tests.unit.core.test_node_clients import certificate as certificate_of_node_clients

certificate = certificate_of_node_clients  # a fixture

pytestmark = pytest.mark.real_programs

ROOT = Path(__file__).resolve().parents[3]
PATIENCE_SECONDS = 60
# The program with shorter times.
PROGRAM = """
import sys
from tests import system_calls
system_calls.add_missing()
from bulkhead.node.application import command
from bulkhead.node.application import process
from bulkhead.node import lease
command.POLL_SECONDS = lease.RENEW_SECONDS = process.RENEW_SECONDS = 0.2
lease.TTL_SECONDS, process.END_SECONDS, process.KILL_SECONDS, process.READY_SECONDS = 7, 2, 4.5, 0.5
lease.RESPONSE_SECONDS = 5  # on a busy machine
process.SETTINGS_FILE = sys.argv[1]
sys.exit(process.main(sys.argv[2:]))
"""
# Writes what happens into a file that all hosts share. The lock shows whether it runs twice.
COMMAND = """
import fcntl, os, signal, sys, time
log = open(sys.argv[1], "a", buffering=1)
def say(word):
    log.write(f"{os.environ['NODE_NAME']} {word}\\n")
def stop(*_):
    say("ends")
    sys.exit()
if sys.argv[2] != "deaf":
    signal.signal(signal.SIGTERM, stop)
else:
    signal.signal(signal.SIGTERM, lambda *_: say("is deaf"))
try:
    fcntl.flock(log, fcntl.LOCK_EX | fcntl.LOCK_NB)
except BlockingIOError:
    say("RUNS TWICE")
say("runs")
while True:
    time.sleep(0.05)
"""


class Host:
    """The service of one worker host, without systemd."""

    def __init__(
        self, name: str, folder: Path, environment: dict[str, str], *, release: str = "a" * 12
    ) -> None:
        self.name = name
        state = folder / name / "state"
        state.mkdir(parents=True, exist_ok=True)
        address = folder / name / release
        address.unlink(missing_ok=True)
        self._messages = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._messages.bind(str(address))
        self.notifications: list[str] = []
        # Keep reading, as systemd does: a service blocks if it sends faster than its messages are read.
        threading.Thread(target=self._receive, daemon=True).start()
        self.process = subprocess.Popen(
            [sys.executable, "-c", PROGRAM, str(folder / "settings.json"), "bot"],
            env={
                **os.environ, **environment, "PYTHONPATH": str(ROOT),
                "NODE_NAME": name, "RELEASE_ID": release,
                "NOTIFY_SOCKET": str(address), "STATE_DIRECTORY": str(state),
            },
            stdout=subprocess.PIPE, text=True,
        )  # fmt: skip

    def _receive(self) -> None:
        while True:
            self.notifications += self._messages.recv(4096).decode().splitlines()

    @property
    def status(self) -> str:
        lines = [line for line in list(self.notifications) if line.startswith("STATUS=")]
        return lines[-1].removeprefix("STATUS=") if lines else ""

    def die(self) -> None:
        """Simulates a power failure: kills the program and the command at once."""
        children = subprocess.run(
            ["pgrep", "-P", str(self.process.pid)], capture_output=True, text=True
        ).stdout
        for pid in (self.process.pid, *map(int, children.split())):
            os.kill(pid, signal.SIGKILL)
        self.process.wait()


def wait_until(condition: Callable[[], Any], description: str) -> None:
    assert poll_until(condition, seconds=PATIENCE_SECONDS, poll_seconds=0.05), description


@pytest.fixture
def started() -> Iterator[list[Host]]:
    hosts: list[Host] = []
    yield hosts
    for host in hosts:
        if host.process.poll() is None:
            host.die()


def settings(folder: Path, kind: str, *arguments: str) -> Path:
    log = folder / "log"
    entry = {"name": "bot", "command": [sys.executable, "-c", COMMAND, str(log), *arguments]}
    (folder / "settings.json").write_text(json.dumps({"processes": [], "singles": [], kind: [entry]}))
    return log


def wait_for_log(log: Path, text: str) -> None:
    """A service is ready after a fixed time. On a busy machine its command may start later."""
    wait_until(lambda: log.exists() and log.read_text() == text, f"the log is {text!r}")


class Cluster:
    def __init__(self, folder: Path, certificate: Path, started: list[Host]) -> None:
        self.folder, self.certificate, self.started = folder, certificate, started
        self.store = Store()

    def start(self, name: str, *servers: Any, release: str = "a" * 12) -> Host:
        environment = {
            "ETCD_ADDRESSES": ",".join(f"127.0.0.1:{server.server_port}" for server in servers),
            "ETCD_USER": "scheduler", "ETCD_PASSWORD": "secret", "ETCD_PREFIX": "/scheduler/",
            "ETCD_CA_FILE": str(self.certificate),
        }  # fmt: skip
        self.started.append(Host(name, self.folder, environment, release=release))
        return self.started[-1]


@pytest.fixture
def cluster(tmp_path: Path, certificate: Path, started: list[Host]) -> Cluster:
    return Cluster(tmp_path, certificate, started)


def test_service_main_process_is_the_command(tmp_path: Path, started: list[Host]) -> None:
    log = settings(tmp_path, "processes", "")
    host = Host("one", tmp_path, {})
    started.append(host)
    wait_until(lambda: "READY=1" in host.notifications, "it has run for a while")
    wait_for_log(log, "one runs\n")
    command = Path(f"/proc/{host.process.pid}/cmdline").read_bytes().split(b"\0")
    assert command[1:2] == [b"-c"]
    assert command[2].decode() == COMMAND
    host.process.terminate()
    assert host.process.wait(PATIENCE_SECONDS) == 0
    assert log.read_text() == "one runs\none ends\n"


def test_a_missing_program_is_named(tmp_path: Path) -> None:
    settings(tmp_path, "processes")
    text = (tmp_path / "settings.json").read_text().replace(json.dumps(sys.executable), '"no-such"')
    (tmp_path / "settings.json").write_text(text)
    result = subprocess.run(
        [sys.executable, "-c", PROGRAM, str(tmp_path / "settings.json"), "bot"],
        capture_output=True, text=True, env={**os.environ, "PYTHONPATH": str(ROOT)},
    )  # fmt: skip
    assert result.returncode == 1
    assert "the release has no program 'no-such'" in result.stderr


def test_standby_takes_over_when_the_holder_dies(cluster: Cluster) -> None:
    log = settings(cluster.folder, "singles", "")
    with member(cluster.store, cluster.certificate) as server:
        one = cluster.start("one", server)
        wait_until(lambda: one.status == "runs the command", "it is ready")
        wait_for_log(log, "one runs\n")
        two = cluster.start("two", server)
        wait_until(lambda: two.status == "standby: one runs the command", "the other one knows")
        assert "READY=1" in two.notifications
        one.die()
        wait_until(lambda: two.status == "runs the command", "the other one takes over")
        wait_for_log(log, "one runs\ntwo runs\n")


def test_stop_is_graceful_and_releases_the_lease(cluster: Cluster) -> None:
    log = settings(cluster.folder, "singles", "")
    with member(cluster.store, cluster.certificate) as server:
        one = cluster.start("one", server)
        wait_until(lambda: one.status == "runs the command", "it is ready")
        wait_for_log(log, "one runs\n")
        new = cluster.start("one", server, release="b" * 12)
        wait_until(
            lambda: new.status == f"standby: release {'a' * 12} on this host runs the command", "standby"
        )
        one.process.terminate()
        assert one.process.wait(PATIENCE_SECONDS) == 0
        holder = cluster.store.value("/scheduler/processes/bot/holder")
        assert holder is None or holder["release"] == "b" * 12
        wait_until(lambda: new.status == "runs the command", "the next release runs it")
        wait_for_log(log, "one runs\none ends\none runs\n")


@pytest.mark.parametrize("ending", ["", "deaf"])
def test_holder_without_etcd_stops_before_takeover(cluster: Cluster, ending: str) -> None:
    log = settings(cluster.folder, "singles", ending)
    with (
        member(cluster.store, cluster.certificate) as near,
        member(cluster.store, cluster.certificate) as far,
    ):
        one = cluster.start("one", near)
        wait_until(lambda: one.status == "runs the command", "it is ready")
        wait_for_log(log, "one runs\n")
        two = cluster.start("two", far)
        wait_until(lambda: two.status.startswith("standby"), "the other one waits")
        near.cut_off()  # type: ignore[attr-defined]
        wait_until(lambda: two.status == "runs the command", "the other one takes over")
        assert one.process.wait(PATIENCE_SECONDS) == 1
        wait_for_log(log, f"one runs\none {'is deaf' if ending else 'ends'}\ntwo runs\n")


def test_state_files_are_cleared_after_another_host_ran(cluster: Cluster) -> None:
    settings(cluster.folder, "singles", "")
    file = cluster.folder / "one/state/schedule"
    observed = []
    with member(cluster.store, cluster.certificate) as server:
        for name in ("one", "one", "two", "one"):
            host = cluster.start(name, server)
            wait_until(lambda host=host: host.status == "runs the command", f"{name} runs it")
            observed.append((name, file.exists()))
            file.touch()
            host.process.terminate()
            host.process.wait(PATIENCE_SECONDS)
    assert observed == [("one", False), ("one", True), ("two", True), ("one", False)]


# Prints the entries that are due, as `celery beat` would on this day, and then waits to be stopped.
BEAT = """
import datetime, os, sys, time
from celery import Celery, beat
app = Celery("shop", broker="memory://")
app.conf.update(timezone="Europe/Amsterdam", result_expires=None)
app.conf.beat_schedule = {"report": {"task": "report", "schedule": datetime.timedelta(days=14)}}
day = int(open(sys.argv[1]).read())
app.now = lambda: datetime.datetime(2030, 1, 1, tzinfo=app.timezone) + datetime.timedelta(days=day)
sent = []
app.send_task = lambda name, *args, **kwargs: sent.append(name)
scheduler = beat.PersistentScheduler(app, schedule_filename=os.environ["CELERY_BEAT_SCHEDULE"])
scheduler.tick(), scheduler.tick()
print(len(sent), file=open(sys.argv[2], "a"), flush=True)
time.sleep(600)
"""


def test_beat_keeps_its_intervals_across_hosts(cluster: Cluster, celery_python: Path) -> None:
    day, log = cluster.folder / "day", settings(cluster.folder, "singles")
    entry = {"name": "bot", "command": [str(celery_python), "-c", BEAT, str(day), str(log)]}
    (cluster.folder / "settings.json").write_text(json.dumps({"processes": [], "singles": [entry]}))
    log.touch()
    with member(cluster.store, cluster.certificate) as server:
        for turn, days in enumerate([0, 8, 15, 16, 23, 30], start=1):
            day.write_text(str(days))
            host = cluster.start(("one", "two")[turn % 2], server)
            wait_until(lambda turn=turn: len(log.read_text().split()) == turn, f"beat runs on day {days}")
            host.process.terminate()
            host.process.wait(PATIENCE_SECONDS)
    assert log.read_text().split() == list("001001")
