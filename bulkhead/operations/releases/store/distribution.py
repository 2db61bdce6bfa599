"""Copies an archive to many hosts. The controller uploads it once, and each host that has it serves others.

A host that cannot fetch it gets an upload of its own.
"""

from __future__ import annotations

import secrets
import shlex
import threading
import time
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bulkhead.cluster.connections import Connections, Result
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import Probe, last_line
from bulkhead.config.inventory import Host
from bulkhead.config.tiers import ARCHIVE_PORT
from bulkhead.errors import FATAL, Error
from bulkhead.operations.releases.manifest import SLOWEST_BYTES_PER_SECOND, transfer_seconds

PROBE = Probe("archive")
PKI = "/etc/bulkhead/pki"
MARKERS = "/run/bulkhead-archive"  # a server exits when this directory is removed
DIRECT_BYTES = 20_000_000  # uploading this much in total is faster than starting servers
CLIENTS_PER_SOURCE = 3
ATTEMPTS = 2  # sources that a host tries; also the failures after which a source is no longer used
# Hosts wait for a source as long as a healthy transfer takes. Then the controller starts a second upload.
PATIENCE_SECONDS = 10.0
HEALTHY_BYTES_PER_SECOND = 10_000_000
PATIENCE_FACTOR = 4  # for each further upload: they share the uplink, which may be what is slow
STALL_SECONDS = 10
IDLE_SECONDS = 600  # then a server exits, even if its controller is gone
START_SECONDS = 30
STOP_SECONDS = 5
POLL_SECONDS = 0.5


@dataclass(frozen=True)
class Payload:
    file: Path
    sha256: str
    bytes: int
    target: str  # its path on hosts


class Distribution:
    """Thread-safe."""

    def __init__(
        self, connections: Connections, actions: Actions, payload: Payload, hosts: Collection[str]
    ) -> None:
        self._connections, self._actions, self._payload = connections, actions, payload
        self._host_count = max(1, len(hosts))
        self._token = secrets.token_hex(32)
        self._changed = threading.Condition()
        self._waiting = set(hosts)  # those that have no source yet
        self._is_direct = (len(hosts) - 1) * payload.bytes < DIRECT_BYTES
        self._sources: dict[str, Host] = {}
        self._clients: Counter[str] = Counter()  # by source
        self._failures: Counter[str] = Counter()  # by source
        self._uploads: dict[str, float] = {}  # in progress, with time.monotonic() of their start
        self.uploaded: list[str] = []
        self.fetched: list[str] = []
        self.problems: list[str] = []

    def deliver(self, host: Host) -> None:
        """Returns when the host has the file. Raises HostError if its upload fails too."""
        tried: list[str] = []
        try:
            while source := self._source_for(host, tried):
                tried.append(source.name)
                if self._fetch(host, source):
                    break
            else:
                payload = self._payload
                seconds = transfer_seconds(payload.bytes, self._host_count)
                self._connections.put(host, payload.file, payload.target, mode=0o600, timeout_seconds=seconds)
                self.uploaded.append(host.name)
            self._serve(host)
        finally:
            with self._changed:
                self._uploads.pop(host.name, None)
                self._changed.notify_all()

    def close(self) -> None:
        """Stops the servers. One that cannot be reached exits after IDLE_SECONDS."""

        def stop(host: Host) -> Result:
            return self._actions.run(host, f"rm -rf {shlex.quote(MARKERS)}", timeout_seconds=STOP_SECONDS)

        if self._sources:
            self._connections.map_hosts(list(self._sources.values()), stop, timeout_seconds=STOP_SECONDS)

    def _source_for(self, host: Host, tried: Collection[str]) -> Host | None:
        """Waits for a source with a free slot. None: the controller must upload the file."""
        patience = PATIENCE_SECONDS + self._payload.bytes / HEALTHY_BYTES_PER_SECOND
        with self._changed:
            deadline = time.monotonic() + patience
            while not self._is_direct and len(tried) < ATTEMPTS:
                usable = [
                    name for name in self._sources if name not in tried and self._failures[name] < ATTEMPTS
                ]
                best = min(usable, key=lambda name: (self._failures[name], self._clients[name]), default=None)
                # If slow hosts hold all slots, the limit no longer applies.
                if best and (self._clients[best] < CLIENTS_PER_SOURCE or time.monotonic() > deadline):
                    self._clients[best] += 1
                    self._waiting.discard(host.name)
                    return self._sources[best]
                limit = patience * PATIENCE_FACTOR ** (len(self._uploads) - 1)
                if not best and all(time.monotonic() - since > limit for since in self._uploads.values()):
                    break
                self._changed.wait(POLL_SECONDS)
            self._uploads[host.name] = time.monotonic()
            self._waiting.discard(host.name)
            return None

    def _fetch(self, host: Host, source: Host) -> bool:
        payload = self._payload
        order = {
            "action": "fetch",
            "server": source.name,
            "sha256": payload.sha256,
            "bytes": payload.bytes,
            "slowest_rate": SLOWEST_BYTES_PER_SECOND,
        }
        problem = "interrupted"
        try:
            problem = self._run(host, source, order, transfer_seconds(payload.bytes))
        finally:
            with self._changed:
                self._clients[source.name] -= 1
                if problem:
                    self._failures[source.name] += 1
                    self._waiting.add(host.name)
                    self._failed(f"{host.name} could not fetch from {source.name}: {problem}")
                else:
                    self.fetched.append(host.name)
                self._changed.notify_all()
        return not problem

    def _serve(self, host: Host) -> None:
        with self._changed:
            if self._is_direct or not self._waiting:
                return
        order = {"action": "serve", "markers": MARKERS, "idle_seconds": IDLE_SECONDS}
        problem = self._run(host, host, order, START_SECONDS)
        with self._changed:
            if problem:
                self._failed(f"{host.name} could not serve the archive: {problem}")
            else:
                self._sources[host.name] = host

    def _failed(self, problem: str) -> None:
        self.problems.append(problem)
        # Two sources have failed and none has worked: probably a firewall without the port.
        if not self.fetched and len(self.uploaded) >= ATTEMPTS and len(self.problems) >= 2 * ATTEMPTS:
            self._is_direct = True

    def _run(self, host: Host, server: Host, order: dict[str, Any], seconds: float) -> str:
        """Returns the problem, or ""."""
        try:
            order = {
                **order,
                "address": server.node_address,
                "port": ARCHIVE_PORT.first,
                "archive": self._payload.target,
                "pki": PKI,
                "token": self._token,
                "stall_seconds": STALL_SECONDS,
            }
            result = PROBE.run(self._actions, host, secrets=order, seconds=seconds, check=False)
        except FATAL:
            raise
        except Error as error:
            return error.message
        return last_line(result.stderr) if result.code else ""
