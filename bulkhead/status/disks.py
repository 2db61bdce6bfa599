"""File systems that are filling up: the host, the contents and the time left."""

from dataclasses import dataclass

from bulkhead.cluster import disks
from bulkhead.config.problem import listed
from bulkhead.node.postgres_backup.timelines import SEGMENT_BYTES
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.tiers.databases.members import leader_of
from bulkhead.status.units import byte_count, duration

FULL_PERCENT = 85
# Lab hosts share the disk of the machine that they run on.
LAB_PERCENT = 97
# PostgreSQL stops when the next WAL segment (16 MB) does not fit.
LEAST_BYTES = 32 * 1024 * 1024
# The smaller one is the distance from the reserve at which it warns, as in the alert DiskBudgetLow.
_RESERVE_WARNING_SHARE, _RESERVE_WARNING_BYTES = 0.1, 10 * 2**30
_LARGEST_USERS = 4


@dataclass(frozen=True)
class Row(disks.Disk):
    host: str = ""


def file_systems(audit: Audit) -> tuple[Row, ...]:
    rows = []
    shared: set[str] = set()
    for node in audit.facts.nodes.values():
        for disk in node.disks:
            rows.append(Row(**vars(disk), host=node.host))
            is_shared = disk.path.startswith(disks.VOLUMES) or (audit.in_lab and disk.path == "/")
            if is_shared and disk.path in shared:
                continue  # one finding for all hosts
            shared.add(disk.path)
            limit = LAB_PERCENT if audit.in_lab and is_shared else FULL_PERCENT
            _check_usage(audit, node, disk, limit)
    return tuple(rows)


def _check_usage(audit: Audit, node: HostFacts, disk: disks.Disk, limit: int) -> None:
    room = disk.free_bytes - disk.reserve_bytes
    is_near_reserve = disk.reserve_bytes and room < min(
        _RESERVE_WARNING_SHARE * disk.size_bytes, _RESERVE_WARNING_BYTES
    )
    if max(disk.used_percent, disk.inodes_percent) <= limit and not is_near_reserve:
        return
    forecast = ""
    if disk.full_in_seconds is not None:
        forecast = f"; full in {duration(disk.full_in_seconds)} at this rate"
    if disk.inodes_percent > max(disk.used_percent, limit):
        code = Code.disk_inodes_low
        state = f"has used {disk.inodes_percent:.0f} % of its inodes (files)"
        command = f"sudo du --inodes -xd2 {disk.path} | sort -n | tail"
    else:
        code = Code.disk_space_low
        state = f"is {disk.used_percent:.0f} % full, {byte_count(disk.free_bytes)} free"
        command = f"sudo du -xhd2 {disk.path} | sort -h | tail"
    if disk.free_bytes < LEAST_BYTES and "the database" in disk.holds and node.host == leader_of(audit):
        code = Code.postgres_disk_full
    message = f"{node.host}: {disk.path} {state}{forecast}. "
    if is_near_reserve:
        when = f"stop in {byte_count(room)}" if room > 0 else "have stopped"
        message += f"Uploads and their backups {when}, at the reserve of {byte_count(disk.reserve_bytes)}. "
    largest = sorted(disk.usage_bytes.items(), key=lambda user: -user[1])[:_LARGEST_USERS]
    contents = [f"{user} ({byte_count(size)})" for user, size in largest] or disk.holds
    message += f"It holds {listed(contents)}"
    if "the database" in disk.holds and node.backups and node.backups.wal.queued_bytes > SEGMENT_BYTES:
        message += f", with {byte_count(node.backups.wal.queued_bytes)} of WAL queued for the archive"
    audit.report(code, node.host, message, audit.on(node.host, command))
