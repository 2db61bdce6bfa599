"""Hosts get a release's archive from each other, and from the controller if that fails."""

from __future__ import annotations

import ast
import hashlib
import json
import shutil
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from bulkhead.cluster.connections import Result, map_hosts
from bulkhead.cluster.waiting import poll_until
from bulkhead.config.inventory import Host
from bulkhead.errors import HostError, LostError
from bulkhead.node.release.packages import NEEDS_FULL_ARCHIVE
from bulkhead.operations.releases.manifest import Manifest, Release
from bulkhead.operations.releases.store import distribution
from bulkhead.operations.releases.store.staging import stage

CONTENT = b"head, and the packages"
SECONDS = 20


class Hosts:
    """Fake connections and actions. `fault` gets the host, the action and the source, and may fail it."""

    map_hosts = staticmethod(map_hosts)

    def __init__(self, archive: Path, count: int) -> None:
        self.archive = archive
        self.hosts = [Host(f"app{number}", "", f"192.0.2.{number}", {}) for number in range(count)]
        self.uploads: dict[str, bytes] = {}
        self.have: set[str] = set()
        self.serving: set[str] = set()
        self.received: dict[str, str] = {}
        self.fault: Callable[[str, str, str], object] = lambda *_: None

    def put(self, host: Host, source: Path, *_: Any, **__: Any) -> None:
        if self.fault(host.name, "put", ""):
            raise HostError(host.name, "it is down")
        self.uploads[host.name] = source.read_bytes()
        self.have.add(host.name)

    def run(self, host: Host, command: str, *, input: str = "", **_: Any) -> Result:
        if command.startswith("rm "):
            self.serving.remove(host.name)
            return Result("", "", 0)
        order = ast.literal_eval(input.splitlines()[-1].removeprefix("main"))
        assert order["token"] not in command
        if self.fault(host.name, order["action"], order.get("server", "")):
            return Result("", "timed out", 1)
        if order["action"] == "serve":
            assert host.name in self.have
            self.serving.add(host.name)
        else:
            assert order["server"] in self.serving
            self.have.add(host.name)
        return Result("", "", 0)

    def receive(self, host: Host, command: str) -> None:
        self.have.remove(host.name)
        if reason := self.fault(host.name, "head" if "--head-sha256" in command else "receive", ""):
            raise HostError(host.name, str(reason))
        self.received[host.name] = command

    def stage(self, *have_packages: str) -> list[str]:
        """Returns the hosts that failed."""
        manifest = Manifest("0" * 12, "shop", "", "", "full", len(CONTENT), 1, "", "", head_bytes=4)
        fake: Any = self
        release = Release(manifest, self.archive)
        results = stage(
            fake, fake, release, self.hosts, have_packages=have_packages, receive=self.receive, say=print
        )
        assert not self.serving
        return [host for host, result in results.items() if result]


@pytest.fixture
def archive(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(distribution, "DIRECT_BYTES", 10)
    monkeypatch.setattr(distribution, "POLL_SECONDS", 0.01)
    (tmp_path / "archive").write_bytes(CONTENT)
    return tmp_path / "archive"


@pytest.mark.parametrize("count", [1, 5, 200])
def test_controller_uploads_once(archive: Path, count: int) -> None:
    hosts = Hosts(archive, count)
    assert hosts.stage() == []
    assert (len(hosts.uploads), len(hosts.received)) == (1, count)


@pytest.mark.parametrize("action", ["fetch", "serve"])
def test_controller_uploads_if_hosts_cannot_reach_each_other(archive: Path, action: str) -> None:
    hosts = Hosts(archive, 50)
    hosts.fault = lambda _host, current, _source: current == action
    assert hosts.stage() == []
    assert len(hosts.uploads) == len(hosts.received) == 50


def test_dead_host_fails_alone(archive: Path) -> None:
    hosts = Hosts(archive, 10)
    hosts.fault = lambda host, *_: host == "app0"
    assert hosts.stage() == ["app0"]
    assert len(hosts.received) == 9


def test_failing_source_is_replaced(archive: Path) -> None:
    hosts = Hosts(archive, 30)
    hosts.fault = lambda _host, _action, source: source == next(iter(hosts.uploads), None)
    assert hosts.stage() == []
    assert len(hosts.uploads) < 10


@pytest.mark.parametrize(("action", "count"), [("put", 2), ("fetch", 3), ("receive", 3)])
def test_slow_hosts_do_not_block_the_others(
    archive: Path, monkeypatch: pytest.MonkeyPatch, action: str, count: int
) -> None:
    monkeypatch.setattr(distribution, "PATIENCE_SECONDS", 0.02)
    hosts, slots = Hosts(archive, 10), threading.Semaphore(count)

    def hang(_host: str, current: str, _source: str) -> None:
        if current == action and slots.acquire(blocking=False):
            assert poll_until(lambda: len(hosts.received) >= 10 - count, seconds=SECONDS, poll_seconds=0.01)

    hosts.fault = hang
    assert hosts.stage() == []


def test_lost_lock_starts_no_upload(archive: Path) -> None:
    def lose(_host: str, action: str, _source: str) -> None:
        if action == "fetch":
            raise LostError("The lock was lost.")

    hosts = Hosts(archive, 3)
    hosts.fault = lose
    assert len(hosts.stage()) == 2
    assert len(hosts.uploads) == 1


def test_only_hosts_with_the_packages_get_the_head(archive: Path) -> None:
    hosts = Hosts(archive, 2)
    assert hosts.stage("app0") == []
    assert hosts.uploads == {"app0": b"head", "app1": CONTENT}
    assert [host for host, command in hosts.received.items() if "--head-sha256" in command] == ["app0"]


@pytest.mark.parametrize(
    ("reason", "failed"),
    [(NEEDS_FULL_ARCHIVE, []), ("unrecognized arguments: --head-sha256", []), ("the disk is full", ["app0"])],
)
def test_full_archive_follows_a_head_that_is_not_enough(
    archive: Path, reason: str, failed: list[str]
) -> None:
    hosts = Hosts(archive, 1)
    hosts.fault = lambda _host, action, _source: action == "head" and reason
    assert hosts.stage("app0") == failed
    assert hosts.uploads["app0"] == (b"head" if failed else CONTENT)


# --- the program on the hosts ------------------------------------------------------------------------------


def self_signed(directory: Path) -> str:
    directory.mkdir()
    request = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=app1 -addext subjectAltName=DNS:app1"
    command = [*request.split(), "-keyout", "node.key", "-out", "node.crt"]
    subprocess.run(command, cwd=directory, capture_output=True, check=True)
    shutil.copy(directory / "node.crt", directory / "ca.crt")
    return str(directory)


def run_probe(order: dict[str, Any]) -> int:
    command = [sys.executable, "-c", "from bulkhead.node.launch import main; main()", "archive"]
    return subprocess.run(command, input=json.dumps(order).encode(), timeout=SECONDS, check=False).returncode


def is_free(port: int) -> bool:
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True


@pytest.fixture
def order(archive: Path, tmp_path: Path) -> Iterator[dict[str, Any]]:
    """A valid order to fetch from a running server."""
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    markers = tmp_path / "markers"
    common = {"address": "127.0.0.1", "port": port, "token": "secret", "stall_seconds": SECONDS}
    common["pki"] = self_signed(tmp_path / "pki")
    serve = {"action": "serve", "archive": str(archive), "markers": str(markers), "idle_seconds": 60}
    assert run_probe(common | serve) == 0
    archive.unlink()  # as `release receive` does
    (tmp_path / "client").mkdir()
    yield common | {
        "action": "fetch",
        "server": "app1",
        "archive": str(tmp_path / "client/archive"),
        "sha256": hashlib.sha256(CONTENT).hexdigest(),
        "bytes": len(CONTENT),
        "slowest_rate": 1,
    }
    shutil.rmtree(markers)
    assert poll_until(lambda: is_free(port), seconds=SECONDS, poll_seconds=0.05)


def test_archive_is_fetched_only_if_every_check_passes(order: dict[str, Any], tmp_path: Path) -> None:
    stranger = self_signed(tmp_path / "stranger")
    shutil.copy(tmp_path / "pki/ca.crt", stranger)
    faults = {"token": "guess!", "server": "app2", "sha256": "0" * 64, "bytes": 1000, "pki": stranger}
    for name, value in faults.items():
        assert run_probe(order | {name: value}) == 1, name
        assert not list((tmp_path / "client").iterdir())
    assert run_probe(order) == 0
    assert Path(order["archive"]).read_bytes() == CONTENT
