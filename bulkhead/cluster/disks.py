"""File systems of the hosts: their contents, and when they will be full. No I/O."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from bulkhead.config import filers
from bulkhead.config.backup_hosts import candidates, repository_hosts
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.tiers import TIERS, tiers_of

VOLUMES = filers.DIRECTORY
BACKUPS = "the databases' backups"
REPOSITORY = "/var/lib/pgbackrest"
EVERYWHERE = {"/var/log": "logs", "/var": "data of services", "/": "the system"}
GROUPS = {group: tier.disks for group, tier in TIERS.items() if tier.disks}
# A forecast beyond this is not reliable.
LONGEST_SECONDS = 30 * 86400


@dataclass(frozen=True)
class Disk:
    """A file system that contains data of Bulkhead's services."""

    path: str  # mount point
    holds: tuple[str, ...]
    used_percent: float
    free_bytes: int
    inodes_percent: float  # 0 if the file system creates inodes on demand
    full_in_seconds: int | None  # at the rate since an earlier check; None: unknown, or not within a month
    size_bytes: int = 0
    reserve_bytes: int = 0  # of the disk budget
    usage_bytes: Mapping[str, int] = field(
        default_factory=dict, hash=False
    )  # by user; only if it is filling up


def places(inventory: Inventory, host: Host) -> dict[str, str]:
    """Paths on this host, and their contents."""
    contents: dict[str, str] = {}
    for group, paths in GROUPS.items():
        if host in inventory.hosts(group):
            contents |= paths
    if _is_client(inventory, host):
        contents[f"/srv/{inventory.application.get('name', '')}"] = "releases"
    if host.name in candidates(inventory):
        contents[f"{REPOSITORY}/backup"] = BACKUPS  # only where it exists
    elif host.name in repository_hosts(inventory):
        contents[REPOSITORY] = BACKUPS
    for volume in _volumes(inventory):
        if host.name in (volume.get("filer"), volume.get("peer")):
            contents[volume["export"]] = f"volume {volume['id']}"
    return contents | EVERYWHERE


def every_place(applications: Sequence[str], volumes: Sequence[Mapping[str, Any]]) -> list[str]:
    """The paths that places() and mounted_volumes() can return for any host."""
    return [
        *EVERYWHERE,
        *(path for paths in GROUPS.values() for path in paths),
        *(f"/srv/{name}" for name in applications),
        *(REPOSITORY, f"{REPOSITORY}/backup"),
        *(volume["export"] for volume in volumes if volume.get("export")),
        *(filers.path_of(volume["id"]) for volume in volumes),
    ]


def mounted_volumes(inventory: Inventory, host: Host) -> dict[str, str]:
    """Mount points of volumes that the operator mounts, without a filer of the inventory."""
    return {
        filers.path_of(volume["id"]): f"volume {volume['id']}"
        for volume in _volumes(inventory)
        if not volume.get("filer") and _is_client(inventory, host)
    }


def _is_client(inventory: Inventory, host: Host) -> bool:
    return any(tier.runs_application for tier in tiers_of(inventory, host.name))


def _volumes(inventory: Inventory) -> list[Mapping[str, Any]]:
    return [volume for volume in inventory.variables.get("volumes") or () if isinstance(volume, Mapping)]


def parse(data: Sequence[Mapping[str, Any]]) -> tuple[Disk, ...]:
    return tuple(_disk(report) for report in data)


def _disk(raw: Mapping[str, Any]) -> Disk:
    space, inodes = raw["space"], raw["inodes"]
    times = [
        _full_in(now["free"], now["used"] - before, seconds)
        for seconds, used_space, used_inodes in raw["earlier"]
        for now, before in ((space, used_space), (inodes, used_inodes))
    ]
    return Disk(
        path=raw["path"],
        holds=tuple(raw["holds"]),
        used_percent=_percent(space),
        free_bytes=space["free"],
        inodes_percent=_percent(inodes),
        full_in_seconds=min((forecast for forecast in times if forecast is not None), default=None),
        size_bytes=space["used"] + space["free"],
        reserve_bytes=raw.get("reserve", 0),
        usage_bytes=raw.get("users", {}),
    )


def _percent(part: Mapping[str, int]) -> float:
    """Like `df`, counts blocks reserved for root as neither used nor free."""
    total = part["used"] + part["free"]
    return round(100 * part["used"] / total, 1) if total else 0.0


def _full_in(free: int, grown: int, seconds: float) -> int | None:
    if grown <= 0:
        return None
    remaining = int(free / grown * seconds)
    return remaining if remaining <= LONGEST_SECONDS else None
