"""The hosts that back up volumes."""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from itertools import chain
from typing import Any

from bulkhead.cluster import volume_backups
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import Program, last_line
from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.cluster.waiting import retry_until
from bulkhead.config.filers import pairs_of
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import Error, HostError, RefusedError, SettingsError
from bulkhead.node.launch import NOT_FOUND
from bulkhead.node.volume_backup import history, restic
from bulkhead.operations.skeleton.facade import Remote

PROGRAM = Program("volume-backup")
QUERY_SECONDS = 300.0  # a bucket may respond slowly
START_SECONDS = 60.0
# A host that is unreachable for this long counts as lost. Its work continues without the controller.
UNREACHABLE_SECONDS = 120.0
POLL_SECONDS = 2.0
_IS_PRIMARY = "grep --quiet 'ro:Primary/.* r' /proc/drbd"  # and not frozen


@dataclass(frozen=True)
class Snapshot:
    id: str
    at: float
    size: int
    files: int = 0
    suspect: bool = False  # it lacks most files of the last good one


@dataclass(frozen=True)
class VolumeSnapshots:
    """A volume and its backups."""

    path: str  # on the host
    mounted: bool
    empty: bool
    free_bytes: int
    snapshots: Mapping[str, tuple[Snapshot, ...]]  # by store, oldest first
    errors: Mapping[str, str]  # by store, for those that do not respond

    @property
    def good(self) -> list[tuple[str, Snapshot]]:
        """The snapshots that are not suspect, each with its store, oldest first."""
        pairs = [(store, snapshot) for store, snapshots in self.snapshots.items() for snapshot in snapshots]
        return sorted((pair for pair in pairs if not pair[1].suspect), key=lambda pair: pair[1].at)


@dataclass(frozen=True)
class Order:
    """What the host's program restores (bulkhead/node/volume_backup/restoring.py)."""

    id: str
    volume: str
    path: str
    into: str
    store: str
    snapshots: tuple[str, ...]
    in_place: bool
    only_if_lost: bool = False


class VolumeHosts(Remote):
    def __init__(self, inventory: Inventory, connections: Connections, actions: Actions) -> None:
        super().__init__(inventory, connections, actions)
        usual, standbys = (volume_backups.hosts(inventory, down) for down in ((), inventory.everyone))
        replaceable = {name for id, name in usual.items() if standbys[id] != name}
        pairs = pairs_of(inventory.cluster.variables.get("volumes"))
        outcomes = connections.map_hosts(
            [inventory.host(name) for name in replaceable],
            lambda host: connections.run(host, _IS_PRIMARY if host.name in pairs else "true"),
        )
        down = [name for name, outcome in outcomes.items() if isinstance(outcome, Error)]
        self.hosts: Mapping[str, str] = volume_backups.hosts(inventory, down)

    def inspect(self, volume: str) -> VolumeSnapshots:
        volumes = self._query(volume, "look", QUERY_SECONDS)
        if volume not in volumes:
            raise RefusedError(
                f"{self.hosts[volume]} does not back up {volume} yet.",
                hint="bulkhead converge volume_backups",
            )
        return parse_snapshots(volumes[volume])

    def begin(self, order: Order) -> None:
        """Starts a restore. Repeating an order resumes it."""
        self._act(order.volume, PROGRAM.command("begin", json.dumps(asdict(order))))

    def start(self, volume: str, action: str) -> None:
        """Starts the service instance `action`: `now-VOLUME`, `accept-VOLUME` or `drill`."""
        self._act(volume, f"systemctl start --no-block volume-backup@{action}.service")

    def state(self, volume: str) -> Mapping[str, Any]:
        """The state that the host's services have recorded."""
        return retry_until(
            lambda: self._query(volume, "status", START_SECONDS),
            seconds=UNREACHABLE_SECONDS,
            poll_seconds=POLL_SECONDS,
        )

    def _query(self, volume: str, action: str, seconds: float) -> Mapping[str, Any]:
        host = self._inventory.host(self.hosts[volume])
        result = PROGRAM.run(self._connections, host, action, seconds=seconds, check=False)
        if result.code == NOT_FOUND:
            raise RefusedError(
                f"{host.name} does not take backups yet.", hint="bulkhead converge volume_backups"
            )
        if result.code:
            raise HostError(host.name, last_line(result.stderr), hint=ssh_command(host))
        report: Mapping[str, Any] = json.loads(result.stdout)
        return report

    def _act(self, volume: str, command: str) -> None:
        host = self._inventory.host(self.hosts[volume])
        result = self._actions.run(host, command, timeout_seconds=START_SECONDS, check=False)
        if result.code:
            raise HostError(host.name, last_line(result.stderr), hint="See what is running: bulkhead status")


def parse_snapshots(raw: Mapping[str, Any]) -> VolumeSnapshots:
    stores = {
        name: [restic.Snapshot(**snapshot) for snapshot in store["snapshots"]]
        for name, store in raw["stores"].items()
    }
    # All stores together: a new store may know the volume only as it is after the loss.
    good = {snapshot.id for snapshot in history.good(chain.from_iterable(stores.values()))}
    return VolumeSnapshots(
        path=raw["path"],
        mounted=raw["mounted"],
        empty=raw["empty"],
        free_bytes=raw["free_bytes"],
        snapshots={
            name: tuple(
                Snapshot(
                    snapshot.id,
                    snapshot.at,
                    snapshot.size,
                    snapshot.volume_files,
                    suspect=snapshot.id not in good,
                )
                for snapshot in snapshots
            )
            for name, snapshots in stores.items()
        },
        errors={name: store["error"] for name, store in raw["stores"].items() if store["error"]},
    )


def require(cluster: VolumeHosts, volume: str) -> str:
    """The host that backs up the volume."""
    if volume not in cluster.hosts:
        raise SettingsError(
            f"{volume} is not a volume with backups.",
            hint=f"Volumes with backups: {listed(cluster.hosts) or 'none'}. Retired ones have no backups.",
        )
    return cluster.hosts[volume]
