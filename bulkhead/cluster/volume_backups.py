"""Volume backups, as reported by the hosts that take them.

bulkhead/node/volume_backup writes a file for each volume, in /var/lib/bulkhead-volume-backup:

    {"stores": {NAME: STORE}, "running": {"store": NAME, "percent": N} or null,
     "proven": DRILL or null, "failed": DRILL or null}

Times are Unix timestamps.
"""

from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from bulkhead.config import uploads, volume_backups
from bulkhead.config.inventory import Inventory


@dataclass(frozen=True)
class Store:
    name: str  # host or bucket
    tried: float | None  # end of the last backup, whether it worked or not
    last: float | None  # every file that existed then is in the last backup
    bytes: int  # of all files in it
    error: str
    suspect: str = ""  # how the volume differs from its last good backup, if it has lost most files

    @property
    def lacks_files(self) -> bool:
        """Whether lost files are the only problem."""
        return bool(self.suspect) and self.error in ("", self.suspect)


@dataclass(frozen=True)
class Drill:
    at: float
    seconds: float
    bytes: int
    repositories: int
    error: str


@dataclass(frozen=True)
class Volume:
    id: str
    stores: tuple[Store, ...]
    running: str  # name of the store
    percent: int
    verified: Drill | None
    failed: Drill | None


def parse(data: Mapping[str, Mapping[str, Any]]) -> Mapping[str, Volume]:
    return {id: volume_of(id, report) for id, report in data.items()}


def volume_of(id: str, data: Mapping[str, Any]) -> Volume:
    running = data.get("running") or {}
    return Volume(
        id=id,
        stores=tuple(
            Store(
                name,
                store.get("tried"),
                store.get("last"),
                store.get("bytes", 0),
                store.get("error", ""),
                store.get("suspect", ""),
            )
            for name, store in data.get("stores", {}).items()
        ),
        running=running.get("store", ""),
        percent=running.get("percent", 0),
        verified=_drill(data.get("proven")),
        failed=_drill(data.get("failed")),
    )


def _drill(report: Mapping[str, Any] | None) -> Drill | None:
    return Drill(**{field: report[field] for field in Drill.__dataclass_fields__}) if report else None


def lost_files_hint(volume: str) -> str:
    """What to run when a volume has lost most of its files."""
    return (
        f"bulkhead volumes.restore {volume}, or if the files were deleted on purpose: "
        f"bulkhead volumes.backup {volume} --accept-deletions"
    )


def hosts(inventory: Inventory, down: Container[str] = ()) -> dict[str, str]:
    """The host that backs up each volume. The object store and a pair have another for one that is `down`."""
    inventory = inventory.cluster
    volumes: Iterable[Any] = inventory.variables.get("volumes") or ()
    clients = inventory.hosts("workers") or inventory.hosts("app_servers")
    described = [
        {**volume, "filer": volume["peer"]} if volume.get("peer") and volume.get("filer") in down else volume
        for volume in volumes
        if isinstance(volume, Mapping) and {"id", "state"} <= volume.keys()
    ]
    for id in filter(None, map(stored_volume, inventory.per_application)):
        mirror = uploads.mirror_volume(id, [host.name for host in inventory.hosts(uploads.GROUP)], {})
        if mirror["filer"] in down:
            mirror["filer"] = mirror.get("standby", mirror["filer"])
        described.append(mirror)
    return volume_backups.hosts_of(described, [host.name for host in clients])


def stored_volume(inventory: Inventory) -> str:
    """The id under which the object store is backed up. Empty unless it has the application's uploads."""
    variables, names = inventory.variables, [host.name for host in inventory.hosts(uploads.GROUP)]
    media = inventory.application.get("media")
    return uploads.stored_volume(
        media, variables.get("volumes"), variables.get("uploads_s3"), names, inventory.suffix
    )
