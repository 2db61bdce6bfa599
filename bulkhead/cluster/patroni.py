"""The PostgreSQL cluster as Patroni's REST API reports it."""

import shlex
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any

LEADER_ROLES = ("leader", "master", "primary", "standby_leader")
SYNCHRONOUS_ROLES = ("sync_standby", "quorum_standby")
RUNNING_STATES = ("running", "streaming")
CLONING = "creating replica"
# Runs SQL from standard input on a database host, as the superuser. The database's name follows.
PSQL = "cd / && runuser -u postgres -- psql --no-psqlrc -qtA --set=ON_ERROR_STOP=1 --dbname"


def as_application(name: str, *options: str) -> str:
    """A psql with the application's login, whose name changes with each rotation.

    A superuser's SET ROLE would not do: the application's triggers and views could undo it.
    """
    query = (
        f"SELECT rolname FROM pg_roles WHERE rolcanlogin AND rolname ~ '^{name}(_[0-9]+)?$'"  # noqa: S608 - a validated name
        f" AND pg_has_role(oid, '{name}', 'member') LIMIT 1"
    )
    psql = shlex.join(["psql", "--set=ON_ERROR_STOP=1", *options, f"--dbname={name}"])
    login = f"login=$({PSQL} postgres --command {shlex.quote(query)} </dev/null)"
    return f'{login} && cd / && runuser -u postgres -- {psql} --username="${{login:?}}"'


@dataclass(frozen=True)
class PatroniMember:
    name: str
    role: str  # leader, replica, sync_standby, quorum_standby
    state: str  # running, streaming, starting, stopped, start failed ...
    timeline: int | None
    lag_bytes: int | None  # None for the primary, and if unknown
    pending_restart: bool

    @property
    def is_primary(self) -> bool:
        return self.role in LEADER_ROLES

    @property
    def synchronous(self) -> bool:
        """Whether commits wait for it, or for a quorum of such members."""
        return self.role in SYNCHRONOUS_ROLES

    @property
    def running(self) -> bool:
        return self.state in RUNNING_STATES

    @property
    def healthy(self) -> bool:
        """A standby must stream: otherwise it falls behind."""
        return self.state == ("running" if self.is_primary else "streaming")


@dataclass(frozen=True)
class PostgresCluster:
    members: tuple[PatroniMember, ...]
    paused: bool  # an operator has disabled automatic failover
    scheduled_switchover: str | None

    @property
    def leader(self) -> PatroniMember | None:
        """The running primary. Patroni may still list one that is down."""
        return next((member for member in self.members if member.is_primary and member.running), None)

    @property
    def replicas(self) -> tuple[PatroniMember, ...]:
        return tuple(member for member in self.members if not member.is_primary)

    def why_ineligible(self, name: str) -> str:
        """Why this standby may lack commits or cannot be promoted; empty if it is eligible."""
        member = next((replica for replica in self.replicas if replica.name == name), None)
        if member is None:
            return f"{name} is not in the cluster"
        if not member.healthy:
            return f"{name} is not streaming ({member.state})"
        if not member.synchronous:
            return f"{name} is not a synchronous standby yet"
        return ""


@dataclass(frozen=True)
class Quorum:
    """The last primary and its synchronous standbys. A standby can be promoted if `votes` others confirm
    that it has all acknowledged commits."""

    leader: str
    standbys: tuple[str, ...]
    votes: int

    def can_elect(self, running: Collection[str]) -> bool:
        return self.leader in running or len(set(self.standbys) & set(running)) > self.votes


@dataclass(frozen=True)
class Watch:
    """Findings of the host's watch program (bulkhead/node/databases/postgres_watch.py)."""

    error: str = ""  # PostgreSQL's message, if this member does not stream
    not_cloned: str = ""  # why a member that cannot catch up is not cloned
    clones: Mapping[str, tuple[int, int | None]] = field(default_factory=dict)  # bytes copied, and the total
    quorum: Quorum | None = None  # known while the cluster has no primary
    importing: str = ""  # an unfinished import: copied, or switched after the cutover
    collations: Mapping[str, str] = field(default_factory=dict)  # by database
    stale_collations: tuple[str, ...] = ()  # databases whose indexes were built with another version of ICU


@dataclass(frozen=True)
class PatroniState:
    """One host's report on itself and the cluster. Each host's Patroni has its own view."""

    role: str
    state: str
    cluster: PostgresCluster
    watch: Watch = Watch()
    watchdog_armed: bool | None = None

    @property
    def writable(self) -> bool:
        return self.role in LEADER_ROLES and self.state in RUNNING_STATES


def parse(
    member: Mapping[str, Any],
    cluster: Mapping[str, Any],
    watch: Mapping[str, Any] | None = None,
    watchdog_armed: bool | None = None,
) -> PatroniState:
    """Parses the responses to `GET /patroni` and `GET /cluster`, and the findings of the watch program."""
    return PatroniState(
        role=str(member.get("role", "unknown")),
        state=str(member.get("state", "unknown")),
        cluster=parse_cluster(cluster),
        watch=_watch(watch or {}),
        watchdog_armed=watchdog_armed,
    )


def _watch(report: Mapping[str, Any]) -> Watch:
    last = report.get("synchronous")
    return Watch(
        error=str(report.get("error", "")),
        not_cloned=str(report.get("not_cloned", "")),
        clones={name: (done, total) for name, (done, total) in report.get("clones", {}).items()},
        quorum=_quorum(last) if last else None,
        importing=str(report.get("import", "")),
        collations={name: collation for name, collation, _ in report.get("collations", ())},
        stale_collations=tuple(name for name, _, is_stale in report.get("collations", ()) if is_stale),
    )


def _quorum(last: Mapping[str, Any]) -> Quorum:
    """Patroni's key /sync."""
    standbys = (last.get("sync_standby") or "").split(",")
    return Quorum(str(last["leader"]), tuple(filter(None, standbys)), int(last.get("quorum") or 0))


def parse_cluster(data: Mapping[str, Any]) -> PostgresCluster:
    switchover = data.get("scheduled_switchover")
    return PostgresCluster(
        members=tuple(_member(entry) for entry in data.get("members", [])),
        paused=bool(data.get("pause", False)),
        scheduled_switchover=str(switchover.get("at")) if isinstance(switchover, Mapping) else None,
    )


def _member(entry: Mapping[str, Any]) -> PatroniMember:
    # "unknown" until a member has reported its position.
    lag, timeline = entry.get("lag"), entry.get("timeline")
    return PatroniMember(
        name=str(entry.get("name", "?")),
        role=str(entry.get("role", "unknown")),
        state=str(entry.get("state", "unknown")),
        timeline=timeline if isinstance(timeline, int) else None,
        lag_bytes=lag if isinstance(lag, int) else None,
        pending_restart=bool(entry.get("pending_restart", False)),
    )
