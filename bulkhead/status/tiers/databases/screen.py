"""Draws the sections of the screen for the database and the backups."""

from rich.console import Group, RenderableType
from rich.text import Text

from bulkhead.node.postgres_backup.timelines import SEGMENT_BYTES
from bulkhead.status.tier import Section
from bulkhead.status.tiers.databases.backups import Backups
from bulkhead.status.tiers.databases.members import Database
from bulkhead.status.units import byte_count
from bulkhead.status.volume_backups import VolumeBackups
from bulkhead.status.widgets import BAD, GOOD, ago, columns, state_label, styled
lazy from bulkhead.status.report import View


def _database(database: Database) -> RenderableType:
    table = columns("", "role", "state", "lag", "timeline", "etcd")
    shown = database.members
    for row in shown:
        table.add_row(
            row.name,
            styled(row.role, "bold" if row.name == database.leader else ""),
            state_label(row.state, GOOD if row.is_healthy else BAD),
            "" if row.name == database.leader else byte_count(row.lag_bytes),
            str(row.timeline) if row.timeline is not None else "?",
            styled(row.etcd, "" if row.etcd in ("leader", "member") else BAD),
        )
    above: list[RenderableType] = []
    if database.late:
        above.append(styled("primary unknown: some members timed out", "yellow"))
    elif database.leader is None:
        above.append(styled("NO PRIMARY", BAD))
    if database.paused:
        above.append(styled("PAUSED: no automatic failover", BAD))
    if database.watchdog_armed is None:
        return Group(*above, table)
    state = "armed" if database.watchdog_armed else "not armed"
    return Group(*above, table, styled(f"watchdog on {database.leader}: {state}"))


def _all_backups(view: View) -> RenderableType:
    databases = [_backups(view.backups)] if view.backups else []
    return Group(*databases, *([_volume_backups(view.volume_backups)] if view.volume_backups else []))


def _backups(rows: tuple[Backups, ...]) -> RenderableType:
    table = columns("", "last backup", "recoverable from", "to", "size", "verified")
    for row in rows:
        last = f"{ago(row.last)} ago ({row.kind})" if row.last else "none yet"
        table.add_row(
            row.repository,
            f"{row.running} backup running" if row.running else last,
            f"{ago(row.first)} ago" if row.first else "",
            f"{ago(max(row.archived, row.last))} ago" if row.last and row.archived else "",
            byte_count(row.repository_bytes),
            f"{ago(row.verified)} ago" if row.verified else "none yet",
        )
    notes = [
        f"{row.repository} cannot restore from {ago(start)} ago to {ago(end)} ago: WAL is missing"
        for row in rows
        for start, end in row.lost
        if end and row.first and end > row.first
    ]
    if rows[0].queued_bytes > SEGMENT_BYTES:
        notes.append(f"{byte_count(rows[0].queued_bytes)} of WAL are queued on the primary")
    return Group(table, *map(Text, notes))


def _volume_backups(rows: tuple[VolumeBackups, ...]) -> RenderableType:
    table = columns("", "last backup", "repository", "size", "verified")
    for row in rows:
        last = f"{ago(row.last)} ago" if row.last else "none yet"
        table.add_row(
            row.volume,
            "backup running" if row.running else last,
            row.repository,
            byte_count(row.bytes),
            f"{ago(row.verified)} ago" if row.verified else "none yet",
        )
    return table


def sections(view: View) -> list[Section]:
    return [
        ("DATABASE", view.database, _database(view.database) if view.database else ""),
        ("BACKUPS", view.backups or view.volume_backups, _all_backups(view)),
    ]
