"""Shared helpers: releases of the example, the host's release program, and load through HAProxy."""

import dataclasses
import json
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from bulkhead.cluster.connections import Connections, Result, require_all
from bulkhead.cluster.lock import Actions
from bulkhead.config import inventory as inventories
from bulkhead.config.inventory import Inventory
from bulkhead.config.places import FILES
from bulkhead.errors import UnreachableError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.releases.build.run import find_or_build
from bulkhead.operations.releases.manifest import Release
from bulkhead.operations.releases.store.staging import stage

PROGRAM = "/usr/local/lib/bulkhead/release"
STATE = Path(os.environ["BULKHEAD_STATE"])
LOAD_SECONDS_LIMIT = 600


@dataclass
class Load:
    """The clients' results."""

    requests: int = 0
    failures: list[str] = field(default_factory=list)
    releases: dict[str, int] = field(default_factory=dict)
    slowest_seconds: float = 0.0


class Cluster:
    def __init__(self) -> None:
        self.inventory = inventories.load()
        self.connections = Connections()
        self.app = self.inventory.host("app1")
        self.builder = self.inventory.host("builder1")

    # --- releases ---

    def inventory_of(self, name: str, **files: str) -> Inventory:
        """The inventory with a separate source: the example and the given files."""
        source = STATE / "sources" / name
        shutil.rmtree(source, ignore_errors=True)
        shutil.copytree(FILES / self.inventory.application["source"], source)
        (source / "name").write_text(name)
        for file, text in files.items():
            (source / file).write_text(text)
        application = {**self.inventory.application, "source": str(source.relative_to(FILES))}
        return dataclasses.replace(self.inventory, application=application)

    def deployable(self, name: str, **files: str) -> Inventory:
        """The same inventory for a deploy: these tests use a plain HAProxy without drain marks."""
        inventory = self.inventory_of(name, **files)
        return dataclasses.replace(inventory, groups={**inventory.groups, "load_balancers": ()})

    def release(self, name: str, **files: str) -> Release:
        """Builds a release, or takes it from the store, and sends it to the host."""
        release = find_or_build(self.inventory_of(name, **files), self.connections, print)
        self.receive(release)
        return release

    def receive(self, release: Release) -> None:
        actions = Actions(self.connections, None)
        require_all(stage(self.connections, actions, release, [self.app], print), activity="Staging")

    # --- the host ---

    def node(self, command: str, check: bool = True, timeout_seconds: float = 300) -> Result:
        return self.connections.run(self.app, command, check=check, timeout_seconds=timeout_seconds)

    def program(self, words: str, check: bool = True) -> Result:
        return self.node(f"{PROGRAM} {words}", check=check)

    def listing(self) -> dict[str, Any]:
        listing: dict[str, Any] = json.loads(self.program("list").stdout)
        return listing

    def running(self, pool: str = "web") -> list[str]:
        return sorted(self.listing()["pools"][pool]["running"])

    # --- the outside ---

    def get(self, path: str, where: str = "http://127.0.0.1:8080", options: str = "") -> Result:
        return self.connections.run(
            self.builder,
            f"curl --silent --show-error --include --max-time 60 {options} '{where}{path}'",
            check=False,
        )

    def stream(
        self, seconds: int, url: str = "http://127.0.0.1:8080/stream", options: str = ""
    ) -> Callable[[], str]:
        """Starts a long response. Returns a function that waits for its end and returns its content."""
        curl = f"curl --silent --include --no-buffer {options} '{url}?seconds={seconds}'"
        command = ["ssh", "-F", str(STATE / "ssh_config"), "builder1", curl]
        process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        assert process.stdout is not None
        first_line = process.stdout.readline()

        def rest() -> str:
            response = first_line + process.stdout.read()
            process.wait()
            return response

        return rest

    def ask(self, path: str, port: int, options: str = "") -> Result:
        """Sends a request directly to the server, as a load balancer of the cluster does."""
        pki = "--cacert {0}/ca.crt --cert {0}/node.crt --key {0}/node.key".format("/etc/bulkhead/pki")
        where = f"--resolve app1:{port}:198.18.16.21"
        return self.get(path, where=f"https://app1:{port}", options=f"{pki} {where} {options}")

    def serving(self) -> str:
        """The release that responds through HAProxy, or what went wrong."""
        response = self.get("/")
        lines = [line for line in response.stdout.splitlines() if line.lower().startswith("x-release:")]
        return lines[0].partition(":")[2].strip() if lines else response.stdout + response.stderr

    def wait_serving(self, release: str, seconds: float = 90) -> None:
        current = poll_until(self.serving, lambda found: found == release, seconds=seconds, poll_seconds=0.2)
        assert current == release, f"{release} is not serving; got: {current}"

    def wait_ssh(self, seconds: float = 60) -> None:
        """Waits for sshd, which may start later than the application after a boot."""
        limit = time.monotonic() + seconds
        while True:
            try:
                self.node("true")
            except UnreachableError:
                assert time.monotonic() < limit, "app1 is unreachable over SSH"
            else:
                return

    def pids(self, pool: str, release: str) -> list[str]:
        main = self.node(f"systemctl show --property=MainPID --value example-{pool}@{release}").stdout.strip()
        return self.node(f"cat /proc/{main}/task/{main}/children").stdout.split()

    @contextmanager
    def load(self) -> Iterator[Load]:
        """Runs clients with keep-alive and new connections during the block. Results are ready after it."""
        seen = Load()
        self.connections.put(self.builder, Path(__file__).parent / "load.py", "/run/load.py")
        program = f"exec python3 /run/load.py {LOAD_SECONDS_LIMIT}"
        command = ["ssh", "-F", str(STATE / "ssh_config"), "builder1", program]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            assert process.stdin
            assert process.stdout
            assert process.stdout.readline() == "running\n"
            try:
                yield seen
            finally:
                process.stdin.close()  # the load stops when its input closes
                totals = json.loads(process.stdout.read())
                process.wait(timeout=30)
        for name, value in totals.items():
            setattr(seen, name, value)
        print(
            f"{seen.requests} requests, {len(seen.failures)} lost, "
            f"slowest {seen.slowest_seconds:.2f} s, {seen.releases}"
        )
