"""The application's repositories and volumes, through the application's own storage command.

The command (`application.storage`) runs on an application server and prints JSON lines. The application
implements the move, and keeps it safe from interruptions (examples/forge/HOSTING.md). One call handles many
repositories, because starting the command takes longer than moving a small one.
"""

import json
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import Runner, last_line
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import CutOffError, Error, HostError, RefusedError, UnreachableError
from bulkhead.operations.releases.manifest import PROGRAM
from bulkhead.operations.skeleton.facade import Remote

QUERY_SECONDS = 30.0
MOVE_SECONDS = 6 * 3600.0  # for a whole batch, which may be one large repository
PARALLEL = 4
DOCS = "examples/forge/HOSTING.md"


@dataclass(frozen=True)
class Repository:
    name: str
    volume: str
    size_bytes: int
    frozen_for: str = ""


@dataclass(frozen=True)
class RepositoryMove:
    """A move in progress, or a completed one whose old copy still exists (`switched`)."""

    name: str
    state: str
    source: str
    target: str
    size_bytes: int


@dataclass(frozen=True)
class Outcome:
    """The result for one repository."""

    name: str
    ok: bool
    message: str = ""
    target: str = ""
    size_bytes: int = 0
    frozen_milliseconds: int = 0


def _parse[Row: (Repository, RepositoryMove, Outcome)](kind: type[Row], row: Mapping[str, Any]) -> Row:
    """Ignores fields that only a newer application has."""
    names = {field.name for field in fields(kind)}
    return kind(**{name: value for name, value in row.items() if name in names})


class StorageCluster(Remote):
    """The storage command on an inventory's application servers, over SSH."""

    def __init__(self, inventory: Inventory, connections: Connections, actions: Actions | None) -> None:
        super().__init__(inventory, connections, actions or Actions(connections, None))
        application = inventory.checked_application()
        self.volumes: Mapping[str, str] = {volume.id: volume.state for volume in inventory.checked_volumes()}
        if not self.volumes or not application.storage:
            raise RefusedError(
                f"The application has no volumes, or no storage command ({inventory.sources}).",
                hint=f"To set them up, see {DOCS}.",
            )
        self._arguments = ("run", *application.storage)
        self._servers = inventory.hosts("app_servers")
        self._clients = [*self._servers, *inventory.hosts("workers")]

    def measure(self) -> dict[str, Mapping[str, Any] | Error]:
        """The usage and write latency of every volume, as reported by each host that mounts it."""
        return self._connections.map_hosts(
            self._clients,
            lambda host: PROGRAM.json(
                self._connections, host, *self._arguments, "measure", seconds=QUERY_SECONDS
            ),
            timeout_seconds=QUERY_SECONDS,
        )

    def inspect(self, *names: str, volume: str = "") -> tuple[list[Repository], list[RepositoryMove]]:
        """The named repositories, or those of a volume, and their moves."""
        arguments = ["list", *(["--volume", volume] if volume else []), *names]
        rows = self._rows(arguments, QUERY_SECONDS * 4, changes=False)
        repositories = [_parse(Repository, row) for row in rows if "state" not in row]
        return repositories, [_parse(RepositoryMove, row) for row in rows if "state" in row]

    def move(self, names: Sequence[str], target: str) -> list[Outcome]:
        """With an empty target, the application chooses the volume with the most free space."""
        revision = self._actions.lock.token.revision if self._actions.lock else 0
        arguments = ["move", "--to", target, "--revision", str(revision), "--parallel", str(PARALLEL), *names]
        return self._outcomes(arguments)

    def confirm(self, volume: str) -> list[Outcome]:
        """Removes the old copies that moves have left on the volume."""
        return self._outcomes(["confirm", "--volume", volume])

    def _outcomes(self, arguments: Sequence[str]) -> list[Outcome]:
        return [_parse(Outcome, row) for row in self._rows(arguments, MOVE_SECONDS, changes=True)]

    def _rows(self, arguments: Sequence[str], seconds: float, *, changes: bool) -> list[dict[str, Any]]:
        """Runs the command on the first reachable application server."""
        runner: Runner = self._actions if changes else self._connections
        unreachable: list[str] = []
        for host in self._servers:
            try:
                result = PROGRAM.run(runner, host, *self._arguments, *arguments, seconds=seconds, check=False)
            except UnreachableError as error:
                if changes and isinstance(error, CutOffError):  # it may still be running there
                    raise
                unreachable.append(host.name)
                continue
            if result.code:
                listing = self.command(host.name, f"sudo {PROGRAM} {shlex.join(self._arguments)} list")
                reason = last_line(result.stderr.strip() or result.stdout)
                raise HostError(
                    host.name,
                    f"the application's storage command failed: {reason}",
                    hint=f"See its repositories: {listing}",
                )
            return [json.loads(line) for line in result.stdout.splitlines() if line.startswith("{")]
        raise RefusedError(f"No application server is reachable ({listed(unreachable)}).")
