"""Runs the steps of an import on the target cluster's primary, over SSH."""

import json
from collections.abc import Mapping
from typing import Any

from bulkhead.cluster.connections import Connections, require_all
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import AS_POSTGRES, Probe, last_line
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import CommandError, FailedError, RefusedError
from bulkhead.node.errors import REFUSED
from bulkhead.operations.commands.database_import.checks import Target
from bulkhead.operations.skeleton.facade import Remote
from bulkhead.operations.tiers.databases import members

# Runs as the cluster's superuser, who logs in through the local socket.
PROBE = Probe("database_import", AS_POSTGRES)
QUERY_SECONDS = 30.0
# A step's timeout only detects a hung host. It grows with the database, because a step may index or compare
# the largest table.
STEP_SECONDS = 6 * 3600.0
SLOWEST_BYTES_PER_SECOND = 1_000_000
# How long the last changes may take to arrive while clients keep writing.
CATCH_UP_SECONDS = 60


def step_seconds(size_bytes: int) -> float:
    """How long the controller waits for one step of a database of this size."""
    return STEP_SECONDS + size_bytes / SLOWEST_BYTES_PER_SECOND


class ImportCluster(Remote):
    group = "databases"

    def __init__(self, inventory: Inventory, connections: Connections, conninfo: str = "") -> None:
        members.require(inventory, None)
        super().__init__(inventory, connections, Actions(connections, None))
        self._conninfo = conninfo
        self._step_seconds = STEP_SECONDS
        primaries = [node.host for node in self._nodes().values() if node.patroni and node.patroni.writable]
        if len(primaries) != 1:
            raise RefusedError(
                f"PostgreSQL has {len(primaries)} primaries." if primaries else "PostgreSQL has no primary.",
                hint="See the problem: bulkhead status",
            )
        self.leader = inventory.host(primaries[0])
        self.database = self.owner = str(inventory.application["name"])

    @property
    def psql(self) -> str:
        return self.command(self.leader.name, f"sudo -u postgres psql {self.database}")

    @property
    def journal(self) -> str:
        return f"bulkhead logs {self.leader.name} --unit patroni"

    def inspect(self) -> dict[str, Any]:
        state: dict[str, Any] = self._step(self.leader, {"step": "look"}, QUERY_SECONDS)
        self._step_seconds = step_seconds(state["source"]["size"] if state["source"] else 0)
        return state

    def query(self, step: str, **settings: Any) -> Any:
        """Runs a read-only step."""
        return self._step(self.leader, {"step": step, **settings}, self._step_seconds)

    def target(self) -> Target:
        """Checks that every member can reach the source, because each can become the primary."""
        reports: Mapping[str, Any] = require_all(
            self._connections.map_hosts(
                self._hosts.values(), lambda host: self._step(host, {"step": "reach"}, QUERY_SECONDS)
            ),
            activity="Checking the source",
        )
        return Target(
            database=self.database,
            owner=self.owner,
            addresses=tuple(host.node_address for host in self._hosts.values()),
            free_bytes={host: report["free"] for host, report in reports.items()},
            unreachable={host: report["why"] for host, report in reports.items() if report["why"]},
            psql=self.psql,
        )

    def change(self, actions: Actions, step: str, **settings: Any) -> Any:
        """Runs a step that changes something, under the environment's lock."""
        return self._step(self.leader, {"step": step, **settings}, self._step_seconds, actions)

    def tidy(self, actions: Actions) -> None:
        """Drops the reverse replication slot, which a former primary may still have and which blocks a new
        one."""
        for host in self._hosts.values():
            PROBE.run(actions, host, secrets=self._request({"step": "tidy"}), seconds=QUERY_SECONDS)

    def _request(self, settings: Mapping[str, Any]) -> dict[str, str]:
        request = {
            "conninfo": self._conninfo,
            "database": self.database,
            "owner": self.owner,
            "members": [host.node_address for host in self._hosts.values()],
            "patience": CATCH_UP_SECONDS,
            **settings,
        }
        return {"request": json.dumps(request)}

    def _step(
        self, host: Host, settings: Mapping[str, Any], seconds: float, actions: Actions | None = None
    ) -> Any:
        runner = actions or self._actions
        result = PROBE.run(runner, host, secrets=self._request(settings), seconds=seconds, check=False)
        if result.code == 0:
            return json.loads(result.stdout)
        if result.code != REFUSED and "Traceback" in result.stderr:
            raise CommandError(host.name, "the import program", result.code, result.stderr)
        error_type = RefusedError if result.code == REFUSED else FailedError
        raise error_type(
            f"{host.name}: {last_line(result.stderr)}.",
            hint=f"See the import's progress: {self._inventory.command_line('db.import')}",
        )
