"""A restore's plan as data. It derives from facts alone, so that it can be shown, recorded and resumed."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.operations.skeleton.moment import Moment, moment_of
from bulkhead.operations.tiers.databases.restore.source import Source
from bulkhead.status.units import byte_count, duration

# A cautious rate, for the screen only.
BYTES_PER_SECOND = 100e6
# The startup time of PostgreSQL and Patroni, whatever the size.
LEAST_SECONDS = 60
# WAL that is replayed, and the files that PostgreSQL writes for itself.
SPARE_BYTES = 2 * 10**9
CLOCKS_SECONDS = 5.0


@dataclass(frozen=True)
class DatabaseHost:
    """One database host, as it is before the restore."""

    host: str
    is_primary: bool
    streams: bool
    timeline: int | None
    now: float  # its clock
    data_bytes: int
    free_bytes: int
    problem: str = ""  # why it cannot read the repository
    foreign: bool = False  # its database is not the one in the backups
    importing: bool = False
    paused: bool = False  # Patroni then neither starts nor stops PostgreSQL
    reserve_bytes: int = 0  # of the disk budget. Copies leave it free, and a restore in place may use it


@dataclass(frozen=True)
class RestorePlan:
    id: str
    at: float  # the target time
    backup: str
    timeline: str  # to follow
    host: str  # is restored first, and becomes the primary
    others: tuple[str, ...]  # are cloned from it, in this order
    leader: str | None  # the old primary, which keeps its data until all others serve
    timeline_before: int | None  # of the old primary
    repository: int = 0
    latest: bool = False  # to the end of the archive, of which `at` is an estimate
    unarchived: bool = False  # the current data cannot be archived, and the operator accepts its loss
    recovers: bool = False  # a stage of `bulkhead recover`, which converges and checks the other tiers next
    absent: tuple[str, ...] = ()  # unreachable members, which discard their data when they return

    @property
    def members(self) -> tuple[str, ...]:
        return (self.host, *self.others)

    @property
    def untouched_primary(self) -> str | None:
        """The host whose untouched data can serve again, as long as it is not cloned."""
        return self.leader if self.leader != self.host else None

    @property
    def target(self) -> str:
        """The target time, for messages."""
        return "the last archived commit" if self.latest else str(moment_of(self.at))

    def recorded(self) -> dict[str, Any]:
        return asdict(self)

    @classmethod
    def of(cls, recorded: Mapping[str, Any]) -> RestorePlan:
        return cls(**{**recorded, **{name: tuple(recorded.get(name, ())) for name in ("others", "absent")}})


def plan_for(
    id: str, moment: Moment | None, members: Mapping[str, DatabaseHost], source: Source
) -> RestorePlan:
    """`moment`: None for the end of the archive. Raises RefusedError if there is too little disk space."""
    primary = next((member for member in members.values() if member.is_primary), None)
    host = target_host(members)
    available = host.free_bytes + host.data_bytes
    if available < source.backup.bytes + SPARE_BYTES:
        raise RefusedError(
            f"{host.host} has too little disk space: the backup has {byte_count(source.backup.bytes)}, and "
            f"{byte_count(available)} are free or used by the current data.",
            hint="Free space there, or enlarge the disk.",
        )
    others = [name for name in members if name != host.host]
    others.sort(key=lambda name: members[name].is_primary)
    return RestorePlan(
        id=id,
        at=moment.at.timestamp() if moment else source.end or host.now,
        backup=source.backup.label,
        timeline=source.timeline,
        host=host.host,
        others=tuple(others),
        leader=primary.host if primary else None,
        timeline_before=primary.timeline if primary else None,
        repository=source.repository,
        latest=moment is None,
    )


def require_possible(moment: Moment | None, host: DatabaseHost) -> None:
    """Raises RefusedError if the host cannot read the backups, or the time is in the future."""
    if host.problem:
        raise RefusedError(
            f"{host.host} cannot read the backups: {host.problem}", hint="See their state: bulkhead status"
        )
    if moment and moment.at.timestamp() > host.now:
        is_clock_skew = moment.at.timestamp() - host.now < CLOCKS_SECONDS
        raise RefusedError(
            f"{moment} is in the future: the time on {host.host} is {moment_of(round(host.now))}.",
            hint="Try again in a few seconds."
            if is_clock_skew
            else "If you mean yesterday, include the day: --to 'yesterday 14:05'",
        )


def target_host(members: Mapping[str, DatabaseHost]) -> DatabaseHost:
    """The standby with the most space. A standby, so that the primary's data stays intact until the end."""
    ranked = sorted(
        members.values(), key=lambda member: (member.is_primary, not member.streams, -member.free_bytes)
    )
    return ranked[0]


def lines(
    plan: RestorePlan, source: Source, moment: Moment | None, environment: str, now: float
) -> list[str]:
    """The plan as it is shown before anything changes."""
    backup = source.backup
    seconds = LEAST_SECONDS + backup.bytes / BYTES_PER_SECOND
    plan_lines = [f"Restore PostgreSQL of {environment} to {plan.target}"]
    if moment and moment.assumed:
        plan_lines.append(f"  --to has no time zone, so this machine's is used: {moment.assumed}")
    origin = f" from {source.repository_name}" if source.repository_name else ""
    plan_lines.append(
        f"  backup      {backup.label} ({backup.kind}, {byte_count(backup.bytes)}){origin}, then the changes "
        + ("since" if plan.latest else "until that time")
    )
    plan_lines += [
        f"  warning     {name} cannot be read: {reason}" for name, reason in source.unreadable.items()
    ]
    if not plan.latest:
        plan_lines.append(f"  lost        everything written since then ({period(now - plan.at)})")
    elif source.end is not None:
        gap = "; later WAL cannot be used, because some is missing" if source.has_gap else ""
        plan_lines.append(
            f"  lost        everything written after the archive's end, {moment_of(source.end)} "
            f"({period(now - source.end)} ago){gap}"
        )
    plan_lines += [
        f"  outage      about {duration(round(seconds))} for {byte_count(backup.bytes)}; the application "
        "returns errors during that time",
        f"  order       stop {listed(plan.members)}; restore {plan.host}, which becomes the primary"
        + (f"; clone {' and then '.join(plan.others)} from it" if plan.others else ""),
    ]
    plan_lines += [
        f"  left out    {host} is unreachable; it gets the restored data when it returns"
        for host in plan.absent
    ]
    if plan.unarchived:
        plan_lines.append(
            "  warning     the current data is not in the backups, and will be lost permanently"
        )
    if plan.untouched_primary and not plan.recovers:
        plan_lines.append(f"  rollback    {plan.untouched_primary} keeps the current data until it is cloned")
    elif plan.leader is None and not plan.recovers:
        plan_lines.append("  There is no primary, so changes that are not archived yet are lost.")
    elif plan.leader is not None and not plan.unarchived:
        plan_lines.append(
            "  rollback    restore to the current time: all changes up to the stop are archived first"
        )
    return plan_lines


def consequences(
    members: Mapping[str, DatabaseHost], migrations: Sequence[str], *, has_cache: bool
) -> list[str]:
    """The plan's lines about side effects of the restore."""
    plan_lines = []
    if migrations:
        plan_lines.append("  undoes      these migrations, which the running release may need:")
        plan_lines += [f"                {name}" for name in migrations]
    if any(member.importing for member in members.values()):
        plan_lines.append(
            "  cancels     the running import (docs/import.md says what to remove on the old database)"
        )
    if has_cache:
        plan_lines.append("  empties     the cache")
    return plan_lines


def period(seconds: float) -> str:
    """A duration in its two largest units: 12 min 31 s."""
    remainder = max(0, round(seconds))
    parts: list[str] = []
    for size, unit in ((86400, "d"), (3600, "h"), (60, "min"), (1, "s")):
        count, remainder = divmod(remainder, size)
        if count or (unit == "s" and not parts):
            parts.append(f"{count} {unit}")
    return " ".join(parts[:2])
