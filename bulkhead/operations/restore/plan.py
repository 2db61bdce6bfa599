"""The plan of a restore, as data: made from facts alone, so that it can be shown, recorded and continued."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.operations.restore.moment import Moment, moment_of
from bulkhead.operations.restore.source import Backup, Restored, Source, source_of
from bulkhead.status.units import byte_count, duration

# A cautious rate, for the screen only.
BYTES_PER_SECOND = 100e6
# Starts of PostgreSQL and Patroni, whatever the size.
LEAST_SECONDS = 60
# WAL that is replayed, and the files that PostgreSQL writes for itself.
SPARE_BYTES = 2 * 10**9
CLOCKS_SECONDS = 5.0


@dataclass(frozen=True)
class Member:
    """One database host, as it is before the restore."""

    host: str
    leads: bool
    streams: bool
    timeline: int | None
    now: float  # its clock
    data_bytes: int
    free_bytes: int
    backups: tuple[Backup, ...] = ()
    problem: str = ""  # why it cannot read the repository


@dataclass(frozen=True)
class RestorePlan:
    id: str
    at: float  # the wanted time
    backup: str
    timeline: str  # to follow
    host: str  # gets the data first, and then leads
    others: tuple[str, ...]  # are cloned from it, in this order
    leader: str | None  # keeps its data until all others serve
    timeline_before: int | None  # of this leader

    @property
    def members(self) -> tuple[str, ...]:
        return (self.host, *self.others)

    @property
    def way_back(self) -> str | None:
        """The host whose untouched data can serve again, as long as it is not cloned."""
        return self.leader if self.leader != self.host else None

    def recorded(self) -> dict[str, Any]:
        return asdict(self)

    @classmethod
    def of(cls, recorded: Mapping[str, Any]) -> RestorePlan:
        return cls(**{**recorded, "others": tuple(recorded["others"])})


def make_plan(
    id: str, moment: Moment, members: Mapping[str, Member], restores: Sequence[Restored]
) -> tuple[RestorePlan, Source]:
    """Raises RefusedError if the restore cannot succeed."""
    at = moment.at.timestamp()
    leader = next((member for member in members.values() if member.leads), None)
    host = _target_host(members)
    source = checked_source(moment, host, restores)
    room = host.free_bytes + host.data_bytes
    if room < source.backup.bytes + SPARE_BYTES:
        raise RefusedError(
            f"{host.host} has too little disk space: the backup has {byte_count(source.backup.bytes)}, and "
            f"{byte_count(room)} are free or used by the present data.",
            mend="Free space there, or enlarge the disk.",
        )
    others = [name for name in members if name != host.host]
    others.sort(key=lambda name: members[name].leads)
    plan = RestorePlan(
        id=id,
        at=at,
        backup=source.backup.label,
        timeline=source.timeline,
        host=host.host,
        others=tuple(others),
        leader=leader.host if leader else None,
        timeline_before=leader.timeline if leader else None,
    )
    return plan, source


def checked_source(moment: Moment, host: Member, restores: Sequence[Restored]) -> Source:
    """The backup for this time, as this host sees the repository."""
    if host.problem:
        raise RefusedError(
            f"{host.host} cannot read the backups: {host.problem}", mend="See their state: bulkhead status"
        )
    at = moment.at.timestamp()
    if at > host.now:
        early = at - host.now < CLOCKS_SECONDS
        raise RefusedError(
            f"{moment} is in the future: {host.host} has {moment_of(round(host.now))}.",
            mend="Try again in some seconds."
            if early
            else "For a time of yesterday, type the day as well: --to 'yesterday 14:05'",
        )
    source = source_of(at, host.backups, restores)
    if source is None:
        first = min((backup.ended for backup in host.backups), default=None)
        raise RefusedError(
            f"There is no backup from before {moment}."
            + (f" The first one ended at {moment_of(first)}." if first else ""),
            mend="Choose a later time." if first else "Make one: bulkhead db.backup",
        )
    return source


def _target_host(members: Mapping[str, Member]) -> Member:
    """A standby, so that the leader's data stay as they are until the end. The one with the most space."""
    rank = sorted(members.values(), key=lambda each: (each.leads, not each.streams, -each.free_bytes))
    return rank[0]


def lines(plan: RestorePlan, source: Source, moment: Moment, environment: str, now: float) -> list[str]:
    """The plan as it is shown before anything changes."""
    backup = source.backup
    seconds = LEAST_SECONDS + backup.bytes / BYTES_PER_SECOND
    shown = [f"Restore PostgreSQL of {environment} to {moment}"]
    if moment.assumed:
        shown.append(f"  you typed no time zone, so this is {moment.assumed}, the zone of this machine")
    shown += [
        f"  backup      {backup.label} ({backup.kind}, {byte_count(backup.bytes)}), then the changes until "
        "that time",
        f"  lost        what was written since then, in {period(now - plan.at)}",
        f"  outage      about {duration(round(seconds))} for {byte_count(backup.bytes)}; the application "
        "answers with errors meanwhile",
        f"  order       stop {listed(plan.members)}; restore {plan.host}, which then leads"
        + (f"; clone {' and then '.join(plan.others)} from it" if plan.others else ""),
    ]
    if plan.leader is None:
        shown.append("  No member leads now, so changes that are not archived yet are lost.")
    elif plan.way_back:
        shown.append(f"  way back    {plan.way_back} keeps the present data until its clone begins")
    else:
        shown.append(
            "  way back    restore the present moment: all changes until the stop are archived first"
        )
    return shown


def period(seconds: float) -> str:
    """A length of time with its second unit: 12 min 31 s."""
    whole = max(0, round(seconds))
    parts: list[str] = []
    for size, unit in ((86400, "d"), (3600, "h"), (60, "min"), (1, "s")):
        count, whole = divmod(whole, size)
        if count or (unit == "s" and not parts):
            parts.append(f"{count} {unit}")
    return " ".join(parts[:2])
