"""The cluster under test: the commands that steps run on it, and the checks after each step."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bulkhead.config.inventory import Inventory
from bulkhead.config.places import project
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.containers import Nodes
from tests.scenario import wait_until
from tests.sequence.model import Model
from tests.sequence.site import Site

COMMAND_SECONDS = 1200
RECOVERY_SECONDS = 180


@dataclass(frozen=True)
class Release:
    id: str
    edition: int  # what the application reports


class Cluster:
    def __init__(self, inventory: Inventory) -> None:
        self.inventory = inventory
        self.state_directory = Path(os.environ["BULKHEAD_STATE"])
        self.log_file = self.state_directory / "log/sequence.log"
        self.containers = Nodes(inventory.variables["lab_name"])
        self.site = Site(inventory)
        self.model = Model(frozenset(self.read("/rows")))
        self.step_starts: list[float] = []  # index 0 is the initial backup
        self.release = Release(self.deployed_release_id(), self.read("/")["edition"])
        self.previous_release: Release | None = None
        self.is_rolled_back = False
        # The same cluster, as the users of each additional application see it.
        self.applications = [self, *map(Cluster, inventory.per_application[1:])]

    @contextmanager
    def write_load(self) -> Iterator[None]:
        with ExitStack() as stack:
            for own in self.applications:
                stack.enter_context(own.site.write_load(own.model.writes))
            yield

    def log(self, text: str) -> None:
        with self.log_file.open("a") as file:
            print(time.strftime("%H:%M:%S", time.gmtime()), text, file=file)

    def run(self, *command: str) -> None:
        """Runs a command that must succeed, and logs its output."""
        self.log(f"$ {shlex.join(command)}")
        process = _execute(*command)
        output = process.stdout + process.stderr
        self.log(f"exit code {process.returncode}\n{output}")
        assert process.returncode == 0, f"`{shlex.join(command)}` exited {process.returncode}:\n{output}"

    def bulkhead(self, *arguments: str) -> None:
        self.run("bulkhead", *arguments)

    def status(self) -> dict[str, Any]:
        process = _execute("bulkhead", "status", "--json")
        assert process.stdout, f"`bulkhead status` exited {process.returncode}:\n{process.stderr}"
        status = {**json.loads(process.stdout), "exit_code": process.returncode}
        for finding in status["findings"]:
            self.log(f"status: {finding['what']} ({finding['hint']})")
        return status

    def healthy_status(self) -> dict[str, Any]:
        """Waits until `bulkhead status` exits 0, and returns its report."""
        status = poll_until(
            self.status, lambda status: status["exit_code"] == 0, seconds=RECOVERY_SECONDS, poll_seconds=2
        )
        assert status["exit_code"] == 0, f"status is not healthy: {json.dumps(status['findings'], indent=2)}"
        return status

    def deployed_release_id(self) -> str:
        own = self.healthy_status()["applications"][self.inventory.application_name]
        (release_id,) = {host["current"] for host in own["releases"]}
        return str(release_id)

    def primary(self) -> str:
        return str(self.healthy_status()["database"]["leader"])

    def hosts(self, group: str) -> list[str]:
        return [host.name for host in self.inventory.hosts(group)]

    def resolve(self, host: str) -> str:
        """Returns the host's name. `primary` and `standby` stand for the hosts that have these roles now."""
        if host == "standby":
            return min(set(self.hosts("databases")) - {self.primary()})
        return self.primary() if host == "primary" else host

    def read(self, path: str, address: str | None = None) -> Any:
        """Returns the first successful response."""
        address = address or self.site.addresses[0]
        response = poll_until(
            lambda: self.site.request("GET", path, address),
            lambda response: response is not None,
            seconds=RECOVERY_SECONDS,
            poll_seconds=1,
        )
        assert response is not None, f"{address} does not serve {path} within {RECOVERY_SECONDS} s"
        return response

    def wait_for_write(self) -> None:
        """Waits until a write that is sent from now on is acknowledged."""
        first = len(self.model.writes)
        wait_until(
            lambda: any(write.is_acknowledged for write in self.model.writes[first:]),
            RECOVERY_SECONDS,
            "the site acknowledges a write",
        )

    def verify(self) -> None:
        """Checks that status is healthy, the site serves the right release, and the table is as modelled."""
        self.wait_for_write()
        release_id = self.deployed_release_id()  # waits for a healthy status
        assert release_id == self.release.id, f"the hosts run {release_id} instead of {self.release}"
        for address in self.site.addresses:
            edition = self.read("/", address)["edition"]
            assert edition == self.release.edition, f"{address} serves {edition} instead of {self.release}"
        requested = time.time()
        violations = self.model.violations(self.read("/rows"), requested, time.time())
        assert not violations, f"wrong rows: {violations}\nrestores: {self.model.restores}"
        for additional in self.applications[1:]:
            additional.verify()


def _execute(*command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command,
        cwd=project(),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=COMMAND_SECONDS,
        check=False,
    )
