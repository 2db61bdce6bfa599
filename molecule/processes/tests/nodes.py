"""Shared helpers: releases written directly on both worker hosts, and the records of their commands."""

from __future__ import annotations

import itertools
import json
import shlex
from dataclasses import dataclass
from typing import Any

from bulkhead.cluster.connections import Connections, Result
from bulkhead.config import inventory as inventories
from bulkhead.config.inventory import Host
from bulkhead.errors import Error, HostError
from bulkhead.operations.skeleton.containers import Nodes
from tests.scenario import wait_until

PROGRAM = "/usr/local/lib/bulkhead/release"
PATIENCE_SECONDS = 180.0
GOOD, BAD, NEXT = "a" * 12, "b" * 12, "c" * 12

# Keeps recording the time while it runs. All hosts have the same clock.
RUN = """
import json, os, pathlib, signal, sys, time
if (pathlib.Path("broken")).exists():
    sys.exit("no such setting")
notes = open(pathlib.Path(os.environ["STATE_DIRECTORY"]) / "notes", "a", buffering=1)
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
while True:
    notes.write(json.dumps([time.time(), os.environ["RELEASE_ID"], sys.argv[1], os.getpid()]) + "\\n")
    time.sleep(0.05)
"""
TICK = """
import json, os, pathlib, time
due = json.loads((pathlib.Path(os.environ["STATE_DIRECTORY"]) / "tick.json").read_text())["due"]
print("tick", due, os.environ["RELEASE_ID"], flush=True)
if os.path.exists("/srv/example/slow"):
    print("slow run started", flush=True)
    while os.path.exists("/srv/example/slow") and not os.path.exists("/var/lib/bulkhead/drained"):
        time.sleep(0.2)  # outlasts a switch of any duration
    time.sleep(20)  # the work that the drain waits for
    print("slow run finished", flush=True)
"""


@dataclass(frozen=True)
class Run:
    """One run of a command, according to its records."""

    host: str
    release: str
    argument: str
    pid: int
    first: float
    last: float


class Cluster:
    def __init__(self) -> None:
        self.inventory = inventories.load()
        self.connections = Connections()
        self.workers = [self.inventory.host("worker1"), self.inventory.host("worker2")]
        self.database = self.inventory.host("db1")
        self.power = Nodes(str(self.inventory.variables["lab_name"]))

    def node(self, host: Host, command: str, *, check: bool = True) -> Result:
        return self.connections.run(host, command, check=check, timeout_seconds=600)

    def program(self, host: Host, words: str, *, check: bool = True) -> Result:
        return self.node(host, f"{PROGRAM} {words}", check=check)

    def listing(self, host: Host) -> dict[str, Any]:
        listing: dict[str, Any] = json.loads(self.program(host, "list").stdout)
        return listing

    def write_release(self, release: str, *, broken: bool = False) -> None:
        tree = f"/srv/example/releases/{release}"
        commands = [
            f"install -d -m 755 {tree}/app {tree}/venv/bin",
            f"ln -sf /usr/bin/python3 {tree}/venv/bin/python",
            f"printf %s {shlex.quote(RUN)} > {tree}/app/run.py",
            f"printf %s {shlex.quote(TICK)} > {tree}/app/tick.py",
            *([f"touch {tree}/app/broken"] if broken else []),
            f"chmod -R a+rX {tree}",
            f'echo \'{{"sha256": "{release}", "received": 1}}\' > {tree}/received.json',
        ]
        for host in self.workers:
            self.node(host, "; ".join(commands))

    def switch(self, release: str) -> None:
        results = self.connections.map_hosts(
            self.workers, lambda host: self.program(host, f"switch {release}")
        )
        for result in results.values():
            if isinstance(result, Error):
                raise result

    def status(self, host: Host, release: str = GOOD) -> str:
        unit = f"example-process-bot@{release}"
        return self.node(host, f"systemctl show --property=StatusText --value {unit}").stdout.strip()

    def holder(self, release: str = GOOD) -> Host | None:
        running = [host for host in self.workers if self.status(host, release) == "runs the command"]
        return running[0] if running else None

    def wait_for_holder(self, release: str = GOOD) -> Host:
        wait_until(lambda: self.holder(release), PATIENCE_SECONDS, "a host runs the command")
        holder = self.holder(release)
        assert holder is not None
        return holder

    def other(self, host: Host) -> Host:
        (other,) = [worker for worker in self.workers if worker.name != host.name]
        return other

    def runs(self, process: str = "bot") -> list[Run]:
        """The runs on all hosts, ordered by start time."""
        times: dict[tuple[str, str, str, int], list[float]] = {}
        for host in self.workers:
            path = f"/var/lib/example/process-{process}/notes"
            for line in self.node(host, f"cat {path}", check=False).stdout.splitlines():
                if line.endswith("]"):
                    at, release, argument, pid = json.loads(line)
                    times.setdefault((host.name, release, argument, pid), []).append(at)
        runs = [Run(*key, first=min(timestamps), last=max(timestamps)) for key, timestamps in times.items()]
        return sorted(runs, key=lambda run: run.first)

    def require_one_at_a_time(self) -> list[Run]:
        runs = self.runs()
        for earlier, following in itertools.pairwise(runs):
            assert earlier.last < following.first, f"{earlier} and {following} overlap"
        return runs

    def wait_reachable(self, host: Host) -> None:
        def reachable() -> bool:
            self.connections.close()
            try:
                return self.connections.run(host, "true").code == 0
            except HostError:
                return False

        wait_until(reachable, PATIENCE_SECONDS, f"{host.name} accepts SSH")
