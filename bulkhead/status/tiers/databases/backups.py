"""PostgreSQL backups: their state and age, and the window for point-in-time recovery."""

import time
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime

from bulkhead.cluster import backups, disks
from bulkhead.config import opt_out
from bulkhead.config.backup_hosts import repository_hosts
from bulkhead.config.inventory import Inventory
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.tiers.databases.members import leader_of
from bulkhead.status.units import byte_count, duration

KEY = "postgres_backup_key"
# A backup is taken daily, and may take hours.
OLD_SECONDS = 36 * 3600
# WAL is archived every minute.
BEHIND_SECONDS = 600
# A restore drill runs weekly.
VERIFIED_SECONDS = 15 * 86400
SERVICE = "postgres-backup@due,postgres-backup@tick"


@dataclass(frozen=True)
class Backups:
    """Times are Unix timestamps. The recovery window is from `first` to `archived`, except for the gaps in
    `lost`."""

    repository: str
    last: float | None  # end of the last backup
    kind: str
    first: float | None
    archived: float | None
    lost: tuple[tuple[int, int | None], ...]  # from, until; None: until the next backup
    running: str
    repository_bytes: int
    verified: float | None  # end of the last successful restore drill
    queued_bytes: int = 0  # WAL on the primary that some repository lacks


def view(audit: Audit) -> tuple[Backups, ...]:
    if not _are_enabled(audit):
        return ()
    _check_location(audit)
    nodes = [node for node in audit.nodes("databases") if node.backups]
    primary = next((node for node in nodes if node.host == leader_of(audit)), None)
    if primary is None or primary.backups is None:
        return ()  # the missing primary is the finding
    _check_drills(audit, nodes)
    _check_dropped_wal(audit, primary.host, primary.backups.wal)
    if not _is_newly_promoted(primary.backups):
        for repository in primary.backups.repositories:
            _check_repository(audit, primary.host, primary.backups, repository)
    return tuple(
        _row(repository, _last_verified(nodes, repository), primary.backups.wal)
        for repository in primary.backups.repositories
    )


def _is_newly_promoted(state: backups.HostBackups) -> bool:
    """Until its backup timer runs again, a promoted standby has the values of its last term as primary."""
    return not state.is_primary and time.time() - (state.at or 0) < BEHIND_SECONDS


def _last_verified(nodes: list[HostFacts], repository: backups.Repository) -> float | None:
    """The last successful drill of this repository. One that predates its oldest backup does not count."""
    drills = [
        node.backups.verified.at
        if node.backups.verified_in is None
        else node.backups.verified_in.get(repository.name, 0)
        for node in nodes
        if node.backups and node.backups.verified
    ]
    last = max(drills, default=0)
    return last if repository.backups and last >= repository.backups[0].ended else None


def _are_enabled(audit: Audit) -> bool:
    databases = audit.inventory.hosts("databases")
    if not databases:
        return False
    if not databases[0].variables.get(KEY):
        message = f"the databases have no backups: the secret {KEY} is missing"
        hint = "bulkhead lab.up" if audit.in_lab else "bulkhead secrets && bulkhead converge databases"
        audit.report(Code.backup_key_missing, audit.environment, message, hint)
        return False
    return has_place(audit.inventory)


def has_place(inventory: Inventory) -> bool:
    """Whether there is a bucket or a host for backups. Only a partial environment has neither."""
    return bool(inventory.variables.get("backup_s3") or repository_hosts(inventory))


def repositories_in_use(nodes: Iterable[HostFacts]) -> list[str]:
    """The names in the latest report of a database host's backup timer."""
    reports = [node.backups for node in nodes if node.backups and node.backups.repositories]
    latest = max(reports, key=lambda report: (report.is_primary, report.at or 0), default=None)
    return [repository.name for repository in latest.repositories] if latest else []


def _check_location(audit: Audit) -> None:
    variables = audit.inventory.variables
    if not variables.get("backup_s3") and opt_out.is_required(opt_out.BACKUP_BUCKET, variables):
        message = "the backups do not go to a bucket, so they would be lost with the hosts"
        hint = f"set backup_s3 (docs/backups.md), or add {opt_out.BACKUP_BUCKET} to {opt_out.VARIABLE}"
        audit.report(Code.backup_bucket_missing, audit.environment, message, hint)


def _row(repository: backups.Repository, verified_at: float | None, wal: backups.WalQueue) -> Backups:
    last = repository.backups[-1] if repository.backups else None
    lost = [(backup.lost_since, backup.ended) for backup in repository.backups if backup.lost_since]
    ongoing = [(repository.lost_since, None)] if repository.lost_since else []
    return Backups(
        repository=repository.name,
        last=last.ended if last else None,
        kind=last.kind if last else "",
        first=repository.backups[0].ended if last else None,
        archived=repository.archived,
        lost=(*lost, *ongoing),
        running=repository.running,
        repository_bytes=sum(backup.repository_bytes for backup in repository.backups),
        verified=verified_at,
        queued_bytes=wal.queued_bytes,
    )


def _check_dropped_wal(audit: Audit, primary: str, wal: backups.WalQueue) -> None:
    if wal.dropped_at:
        message = (
            f"{primary} has dropped {byte_count(wal.dropped_bytes)} of unarchived WAL to protect its disk, "
            f"last at {_timestamp(wal.dropped_at)}. A repository that lacks it gets a full backup once "
            "archiving works again"
        )
        audit.report(Code.wal_dropped, primary, message, audit.journal(primary, "postgres-watch"))


def _check_repository(
    audit: Audit, primary: str, state: backups.HostBackups, repo: backups.Repository
) -> None:
    now = time.time()
    journal = audit.journal(primary, SERVICE)
    last = repo.backups[-1].ended if repo.backups else None
    behind = now - repo.archived if repo.archived else 0
    if repo.lost_since:
        when = _timestamp(repo.lost_since)
        message = f"{repo.name} has a WAL gap: no point-in-time recovery past {when} until the next backup"
        audit.report(Code.wal_archive_gap, repo.name, message, "bulkhead db.backup --full")
    _check_free_space(audit, repo)
    if repo.backups and repo.backups[-1].starts_over:
        first = _timestamp(repo.backups[-1].ended)
        audit.report(
            Code.backup_history_lost,
            repo.name,
            f"{repo.name} has lost earlier backups and cannot restore to before {first}. To acknowledge:",
            "bulkhead db.backup",
        )
    if repo.foreign:
        message = f"this database has no backups: {repo.name} holds an earlier database. To restore it:"
        hint = "bulkhead recover   # or keep this one: bulkhead converge --start-empty"
        audit.report(Code.backup_repository_foreign, repo.name, message, hint)
    elif repo.error:
        since = f" since {_timestamp(repo.archived)}" if repo.archived and behind > BEHIND_SECONDS else ""
        message = f"backups to {repo.name} have been failing{since}: {repo.error}"
        audit.report(Code.backup_failed, repo.name, message, journal)
    elif behind > BEHIND_SECONDS and not repo.lost_since:
        since = duration(int(behind))
        message = (
            f"WAL archiving to {repo.name} is {since} behind ({state.waiting} files pending on {primary})"
        )
        audit.report(Code.wal_archive_lag, repo.name, message, audit.journal(primary, "patroni"))
    elif last and now - last > OLD_SECONDS and not repo.running:
        message = f"the last backup is {duration(int(now - last))} old ({repo.name})"
        audit.report(Code.backup_overdue, repo.name, message, "bulkhead db.backup")


def _check_free_space(audit: Audit, repo: backups.Repository) -> None:
    """A repository on a host needs room for the next full backup before it deletes the oldest one."""
    node = audit.facts.nodes.get(repo.name)
    disk = next((mount for mount in node.disks if disks.BACKUPS in mount.holds), None) if node else None
    needed = max((backup.repository_bytes for backup in repo.backups if backup.kind == "full"), default=0)
    if disk and disk.free_bytes < needed:
        audit.report(
            Code.backup_repository_full,
            repo.name,
            f"{repo.name} has no room for the next full backup: {byte_count(disk.free_bytes)} are free, "
            f"{byte_count(needed)} are needed",
            audit.on(repo.name, f"df -h {disk.path}"),
        )


def _check_drills(audit: Audit, nodes: list[HostFacts]) -> None:
    passed = [node.backups.verified for node in nodes if node.backups and node.backups.verified]
    failed = [(node.backups.failed, node.host) for node in nodes if node.backups and node.backups.failed]
    verified_at = max((drill.at for drill in passed), default=None)
    for drill, host in failed:
        if drill and drill.at > (verified_at or 0):
            message = f"the last restore drill failed on {host}: {drill.error}"
            hint = audit.journal(host, "bulkhead-restore-drill")
            audit.report(Code.restore_drill_failed, host, message, hint)
    if verified_at and time.time() - verified_at > VERIFIED_SECONDS:
        message = f"the last verified restore is {duration(int(time.time() - verified_at))} old"
        audit.report(Code.restore_drill_overdue, audit.environment, message, "bulkhead db.drill")


def _timestamp(at: float) -> str:
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
