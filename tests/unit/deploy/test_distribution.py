"""Hosts get a release's layers from each other, and from the controller if that fails."""

import json
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from bulkhead.cluster.connections import Result, map_hosts
from bulkhead.config.inventory import Host
from bulkhead.errors import LostError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.releases.manifest import Layer, Manifest, Release
from bulkhead.operations.releases.store import sources
from bulkhead.operations.releases.store.staging import stage

NAME = "a" * 64
SECONDS = 20


class Hosts:
    """Fake connections and actions. `fault` gets the host, the action and the source, and may fail it."""

    map_hosts = staticmethod(map_hosts)

    def __init__(self, count: int) -> None:
        self.hosts = [Host(f"app{number}", "", f"192.0.2.{number}", {}) for number in range(count)]
        self.uploads: list[str] = []
        self.received: set[str] = set()
        self.fault: Callable[[str, str, str], object] = lambda *_: None

    def run(self, host: Host, _command: str, *, input: Any, **_: Any) -> Result:
        if not isinstance(input, str):
            if self.fault(host.name, "upload", ""):
                return Result("", "it is down", 1)
            self.uploads.append(host.name)
        elif peer := json.loads(input).get("peer"):
            assert peer in self.received
            if self.fault(host.name, "fetch", peer):
                return Result(json.dumps({"missing": [NAME], "problem": "timed out"}), "", 0)
        else:
            self.fault(host.name, "ask", "")
            return Result(json.dumps({"missing": [NAME]}), "", 0)
        self.received.add(host.name)
        return Result(json.dumps({"missing": []}), "", 0)

    def stage(self, size: int = sources.DIRECT_BYTES) -> list[str]:
        """Returns the hosts that failed."""
        manifest = Manifest(
            "0" * 12, "shop", "", "", "", size, 1, "", "", layers=[Layer(NAME, NAME, size, 1)]
        )
        fake: Any = self
        results = stage(fake, fake, Release(manifest, Path()), self.hosts, print)
        return [host for host, result in results.items() if result]


@pytest.mark.parametrize("count", [1, 5, 200])
def test_controller_uploads_once(count: int) -> None:
    hosts = Hosts(count)
    assert hosts.stage() == []
    assert (len(hosts.uploads), len(hosts.received)) == (1, count)


def test_small_change_is_uploaded_to_each_host() -> None:
    hosts = Hosts(3)
    assert hosts.stage(size=1000) == []
    assert len(hosts.uploads) == 3


def test_controller_uploads_if_hosts_cannot_reach_each_other() -> None:
    hosts = Hosts(50)
    hosts.fault = lambda _host, action, _source: action == "fetch"
    assert hosts.stage() == []
    assert len(hosts.uploads) == len(hosts.received) == 50


def test_dead_host_fails_alone() -> None:
    hosts = Hosts(10)
    hosts.fault = lambda host, *_: host == "app0"
    assert hosts.stage() == ["app0"]
    assert len(hosts.received) == 9


def test_failing_source_is_replaced() -> None:
    hosts = Hosts(30)
    hosts.fault = lambda _host, _action, source: source == next(iter(hosts.uploads), None)
    assert hosts.stage() == []
    assert len(hosts.uploads) < 10


@pytest.mark.parametrize(("action", "count"), [("upload", 2), ("fetch", 3), ("ask", 3)])
def test_slow_hosts_do_not_block_the_others(monkeypatch: pytest.MonkeyPatch, action: str, count: int) -> None:
    for name, value in {"SOURCE_WAIT_SECONDS": 0.02, "POLL_SECONDS": 0.01, "DIRECT_BYTES": 1}.items():
        monkeypatch.setattr(sources, name, value)
    hosts, slots = Hosts(10), threading.Semaphore(count)

    def hang(_host: str, current: str, _source: str) -> None:
        if current == action and slots.acquire(blocking=False):
            assert poll_until(lambda: len(hosts.received) >= 10 - count, seconds=SECONDS, poll_seconds=0.01)

    hosts.fault = hang
    assert hosts.stage(size=1) == []


def test_lost_lock_starts_no_upload() -> None:
    def lose(_host: str, action: str, _source: str) -> None:
        if action == "fetch":
            raise LostError("The lock was lost.")

    hosts = Hosts(3)
    hosts.fault = lose
    assert len(hosts.stage()) == 2
    assert len(hosts.uploads) == 1
