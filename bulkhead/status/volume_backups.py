"""Volume backups: their state and age."""

import time
from dataclasses import dataclass

from bulkhead.cluster import volume_backups
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.tiers.databases import backups
from bulkhead.status.units import duration

SERVICE = "volume-backup@due"
DRILL_SERVICE = "volume-backup@drill"


@dataclass(frozen=True)
class VolumeBackups:
    """Times are Unix timestamps."""

    volume: str
    repository: str  # host or bucket
    last: float | None  # start of the last backup
    running: bool
    bytes: int  # of all files in it
    verified: float | None  # end of the last successful drill


def view(audit: Audit) -> tuple[VolumeBackups, ...]:
    if not backups.has_place(audit.inventory):
        return ()  # already reported
    rows: list[VolumeBackups] = []
    usual_hosts = volume_backups.hosts(audit.inventory)
    down = [
        name
        for name, node in audit.facts.nodes.items()
        if node.unreachable is not None or (node.filer_pair and not node.filer_pair.is_serving)
    ]
    for id, host in volume_backups.hosts(audit.inventory, down).items():
        if not audit.inventory.host(host).variables.get(backups.KEY):
            return ()  # already reported
        node = audit.facts.nodes.get(host)
        if node is None or node.unreachable is not None or "volume_backups" in {*node.unknown, *node.late}:
            continue  # the host is the finding
        if host != usual_hosts[id] and id not in (node.volume_backups or {}):
            continue  # the standby takes over within ten minutes
        if node.volume_backups is None:
            message = f"{id} has no backups"
            audit.report(Code.volume_backup_missing, id, message, audit.converge("volume_backups"))
            continue
        # Without a state, the first backup starts within a minute.
        volume = node.volume_backups.get(id) or volume_backups.volume_of(id, {})
        _check_drill(audit, host, volume)
        for store in volume.stores or (volume_backups.Store(volume.running, None, None, 0, ""),):
            _check_store(audit, host, volume, store)
            rows.append(
                VolumeBackups(
                    volume=id,
                    repository=store.name,
                    last=store.last,
                    running=bool(volume.running) and volume.running == store.name,
                    bytes=store.bytes,
                    verified=volume.verified.at if volume.verified else None,
                )
            )
    return tuple(rows)


def _check_store(audit: Audit, host: str, volume: volume_backups.Volume, store: volume_backups.Store) -> None:
    age = time.time() - store.last if store.last else 0
    if store.lacks_files:
        message = f"{volume.id} has lost files, so {store.name} keeps its old backups: {store.suspect}"
        audit.report(Code.volume_files_lost, volume.id, message, volume_backups.lost_files_hint(volume.id))
    elif store.error and not store.last and volume.running == store.name:
        message = f"{store.name} has no backup of {volume.id}. One is running ({volume.percent}%)"
        audit.report(Code.volume_backup_missing, volume.id, message, "bulkhead status")
    elif store.error:
        message = f"backups of {volume.id} to {store.name} are failing: {store.error}"
        audit.report(Code.volume_backup_failed, volume.id, message, audit.journal(host, SERVICE))
    elif age > backups.OLD_SECONDS and volume.running != store.name:
        message = f"the last backup of {volume.id} is {duration(int(age))} old ({store.name})"
        audit.report(Code.volume_backup_overdue, volume.id, message, f"bulkhead volumes.backup {volume.id}")


def _check_drill(audit: Audit, host: str, volume: volume_backups.Volume) -> None:
    if volume.failed:
        message = f"the last restore drill of {volume.id} failed on {host}: {volume.failed.error}"
        audit.report(Code.volume_drill_failed, volume.id, message, audit.journal(host, DRILL_SERVICE))
    elif volume.verified and time.time() - volume.verified.at > backups.VERIFIED_SECONDS:
        age = duration(int(time.time() - volume.verified.at))
        message = f"the last verified restore of {volume.id} is {age} old"
        audit.report(Code.volume_drill_overdue, volume.id, message, f"bulkhead volumes.drill {volume.id}")
