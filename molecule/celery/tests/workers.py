"""Shared helpers: releases of the forge on two worker hosts, its jobs, and stopping and starting hosts."""

import dataclasses
import json
import os
import shlex
import shutil
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from bulkhead.cluster.connections import Connections, Result, require_all
from bulkhead.cluster.lock import Actions
from bulkhead.config import inventory as inventories
from bulkhead.config.inventory import Host
from bulkhead.config.places import FILES
from bulkhead.errors import HostError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.releases.build.run import find_or_build
from bulkhead.operations.releases.manifest import Release
from bulkhead.operations.releases.store.staging import stage
from bulkhead.operations.skeleton.containers import Nodes

PROGRAM = "/usr/local/lib/bulkhead/release"
STATE = Path(os.environ["BULKHEAD_STATE"])
# Generous: the scenario shares its cores with others.
PATIENCE_SECONDS = 120.0


def wait_until(condition: Callable[[], Any], what: str, seconds: float = PATIENCE_SECONDS) -> float:
    """Waits for the condition and returns the seconds it took."""
    started = time.monotonic()
    assert poll_until(condition, seconds=seconds, poll_seconds=0.2), f"{what}: not within {seconds:.0f} s"
    return time.monotonic() - started


class Cluster:
    def __init__(self) -> None:
        self.inventory = inventories.load()
        self.connections = Connections()
        self.workers = [self.inventory.host("worker1"), self.inventory.host("worker2")]
        self.database = self.inventory.host("db1")
        self.broker = self.inventory.host("mq1")
        self._threads = ThreadPoolExecutor()

    # --- releases ---

    def release(self, name: str) -> Release:
        """Builds a marked release of the forge, or takes it from the store, and sends it to both workers."""
        source = STATE / "sources" / name
        shutil.rmtree(source, ignore_errors=True)
        shutil.copytree(
            FILES / "examples/forge",
            source,
            ignore=shutil.ignore_patterns("staticfiles", "__pycache__", ".*_cache"),
        )
        (source / "name").write_text(name)
        release = self.build(source)
        for host in self.workers:
            self.receive(host, release)
        return release

    def build(self, source: Path, **parts: object) -> Release:
        """`parts` overrides parts of the forge's description."""
        application = {**self.inventory.application, "source": str(source.relative_to(FILES)), **parts}
        inventory = dataclasses.replace(self.inventory, application=application)
        return find_or_build(inventory, self.connections, print)

    def receive(self, host: Host, release: Release) -> None:
        actions = Actions(self.connections, None)
        require_all(stage(self.connections, actions, release, [host], print), activity="Staging")

    # --- hosts ---

    def node(self, host: Host, command: str, check: bool = True) -> Result:
        return self.connections.run(host, command, check=check, timeout_seconds=600)

    def program(self, host: Host, words: str, check: bool = True) -> Result:
        return self.node(host, f"{PROGRAM} {words}", check=check)

    def listing(self, host: Host) -> dict[str, Any]:
        listing: dict[str, Any] = json.loads(self.program(host, "list").stdout)
        return listing

    @property
    def nodes(self) -> Nodes:
        return Nodes(str(self.inventory.variables["lab_name"]))

    def podman(self, action: str, host: Host) -> None:
        self.nodes.inject(host.name, action)

    def start_node(self, host: Host) -> None:
        self.podman("start", host)
        self.wait_reachable(host)

    def wait_reachable(self, host: Host) -> None:
        def reachable() -> bool:
            try:
                return bool(self.connections.run(host, "true").code == 0)
            except HostError:
                self.connections.close()
                return False

        self.connections.close()
        wait_until(reachable, f"{host.name} accepts SSH")

    def status_text(self, host: Host, service: str, release: Release) -> str:
        unit = f"forge-{service}@{release.id}"
        return self.node(host, f"systemctl show --property=StatusText --value {unit}").stdout.strip()

    def main_pid(self, host: Host, service: str, release: Release) -> str:
        unit = f"forge-{service}@{release.id}"
        return self.node(host, f"systemctl show --property=MainPID --value {unit}").stdout.strip()

    # --- jobs ---

    def sql(self, statement: str) -> list[list[str]]:
        psql = "sudo -u postgres psql --quiet --no-align --tuples-only --field-separator='|' forge"
        command = f"{psql} -c {shlex.quote(statement)}"
        lines = self.node(self.database, command).stdout.splitlines()
        return [line.split("|") for line in lines]

    def number(self, statement: str) -> int:
        return int(self.sql(statement)[0][0])

    def make_jobs(self, prefix: str, options: str, host: Host | None = None) -> str:
        """Creates jobs as a web request does, and returns the command's output."""
        command = f"run python manage.py forge_lab_jobs {shlex.quote(prefix)} {options}"
        return self.program(host or self.workers[0], command).stdout

    def making_jobs(self, prefix: str, options: str) -> Future[str]:
        """Creates jobs in the background, on a separate connection because the others may be busy."""

        def make() -> str:
            connections = Connections()
            try:
                command = f"{PROGRAM} run python manage.py forge_lab_jobs {shlex.quote(prefix)} {options}"
                return connections.run(self.workers[0], command, timeout_seconds=600).stdout
            finally:
                connections.close()

        return self._threads.submit(make)

    def jobs(self, prefix: str, condition: str = "true") -> int:
        return self.number(f"SELECT count(*) FROM jobs_job WHERE key LIKE '{prefix} %' AND {condition}")

    def wait_done(self, prefix: str, number: int) -> None:
        wait_until(lambda: self.jobs(prefix, "succeeded") == number, f"{number} jobs of {prefix!r} are done")

    def told(self, prefix: str) -> dict[str, int]:
        """Counts these jobs, their deliveries and their successes."""
        (row,) = self.sql(
            "SELECT count(*), sum(deliveries), count(*) FILTER (WHERE succeeded) "
            f"FROM jobs_job WHERE key LIKE '{prefix} %'"
        )
        counts = dict(zip(("jobs", "deliveries", "done"), map(int, row), strict=True))
        print(f"{prefix}: {counts}")
        return counts

    # --- the scheduler ---

    def holder(self) -> str:
        """The host that wrote the last run."""
        rows = self.sql("SELECT holder FROM jobs_fence")
        return rows[0][0] if rows else ""

    def token(self) -> int:
        return self.number("SELECT token FROM jobs_fence")

    def runs(self) -> int:
        return self.number("SELECT count(*) FROM jobs_run WHERE job_id IS NOT NULL")

    @contextmanager
    def without(self, action: str, host: Host) -> Iterator[None]:
        self.podman(action, host)
        try:
            yield
        finally:
            self.nodes.repair(host.name)
            self.wait_reachable(host)

    @contextmanager
    def disk_alarm(self) -> Iterator[None]:
        self.node(self.broker, "rabbitmqctl set_disk_free_limit 900000GB")
        try:
            yield
        finally:
            self.node(self.broker, "rabbitmqctl set_disk_free_limit 50MB")
