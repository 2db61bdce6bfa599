"""The database hosts that a restore works on."""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from bulkhead.cluster import fencing, patroni
from bulkhead.cluster.connections import Connections, ssh_command
from bulkhead.cluster.history import Entry
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import NOT_INSTALLED, REFUSED, Program
from bulkhead.cluster.waiting import poll_until, retry_until
from bulkhead.config.inventory import LOCAL_HAPROXY, Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import CommandError, Error, HostError, RefusedError
from bulkhead.operations.skeleton.facade import Remote
from bulkhead.operations.skeleton.moment import END, Moment, moment_of
from bulkhead.operations.tiers.databases.restore import clients
from bulkhead.operations.tiers.databases.restore.choice import source_from
from bulkhead.operations.tiers.databases.restore.plan import DatabaseHost, RestorePlan
from bulkhead.operations.tiers.databases.restore.source import Backup, Source
from bulkhead.status.facts import tier_parts
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.units import byte_count
from bulkhead.terminal.screen import clock

PROGRAM = Program("database-restore")
BACKUP_UNIT = "postgres-backup@before-restore.service"
POSTGRES = "runuser -u postgres --"

QUERY_SECONDS = 120.0  # a repository in the cloud responds slowly
STOP_SECONDS = 300.0
POLL_SECONDS = 2.0
PROGRESS_SECONDS = 30
PHASES = {
    "waiting": "the backup is recent: waiting two minutes for later changes to be archived",
    "recovering": "replaying WAL since the backup",
    "checking": "checking tables and indexes",
}
# A host that is unreachable for this long counts as lost. Its restore continues without the controller.
PATIENCE_SECONDS = 120.0
SERVE_SECONDS = 180.0
STUCK_SECONDS = 600.0  # for a clone that makes no progress
# Lines in Patroni's journal. FAILURE matches a failed clone or start, which Patroni retries forever.
FAILURE = r"^(pg_basebackup: error|CRITICAL)"
CAUSE = rf"{FAILURE}|^ERROR|^\[\d+\] (FATAL|PANIC)"
MOST_FAILURES = 6


@dataclass(frozen=True)
class Order:
    """What the host's program restores."""

    id: str
    target: str
    backup: str
    timeline: str
    repository: int = 0
    fence: bool = False

    def options(self) -> str:
        """The program's options, without those at their default, which an older program does not know."""
        given = {name: str(value) for name, value in vars(self).items() if value and name != "fence"}
        options = [f"--{name}={shlex.quote(value)}" for name, value in given.items()]
        return " ".join([*options, *(["--fence"] if self.fence else [])])


class Databases(Protocol):
    """Tests have a fake."""

    def inspect(self) -> Mapping[str, DatabaseHost]: ...

    def source(self, host: str, moment: Moment | None, live_timeline: int | None) -> Source: ...

    def migrations_since(self, host: str, at: float, past: Sequence[Sequence[Entry]]) -> list[str]: ...

    def archive_present(self, host: str) -> None: ...

    def back_up_present(self, host: str, note: Callable[[str], None]) -> str: ...

    def stop(self, host: str) -> None: ...

    def restore(self, plan: RestorePlan, note: Callable[[str], None]) -> Mapping[str, Any]: ...

    def forget(self, host: str) -> None: ...

    def start(self, host: str) -> None: ...

    def wait_until_it_leads(self, host: str) -> None: ...

    def clone(self, host: str, *, force: bool = False) -> None: ...

    def abandon(self, host: str) -> None: ...

    def leave_timeline(self, host: str, id: str, timeline: int) -> None: ...

    def wait_until_it_streams(self, host: str, note: Callable[[str], None]) -> None: ...

    def clear_cache(self) -> bool: ...

    def check_from_outside(self) -> str: ...

    def log_in(self) -> str: ...

    def back_up(self, host: str) -> None: ...


class RealDatabases(Remote):
    parts = tier_parts("databases")

    def __init__(self, inventory: Inventory, connections: Connections, actions: Actions) -> None:
        super().__init__(inventory, connections, actions, fencing.members(inventory, connections))
        self.connections = connections
        self._started: dict[str, float] = {}  # when this operation started Patroni
        self.absent: tuple[str, ...] = ()  # unreachable members that the restore goes on without

    def inspect(self) -> Mapping[str, DatabaseHost]:
        nodes = self._nodes()
        if any("host" in node.late for node in nodes.values()):  # it may only be busy
            nodes = self._nodes()
        unreachable = [node for node in nodes.values() if node.unreachable is not None]
        # Once the primary has dropped a member, that one cannot be promoted while the others are stopped.
        has_primary = any(node.patroni and node.patroni.writable for node in nodes.values())
        if unreachable and (not has_primary or any(node.host in _members(nodes) for node in unreachable)):
            raise RefusedError(
                f"{listed(node.host for node in unreachable)} cannot be reached "
                f"({unreachable[0].unreachable}), and could still become the primary with the old data.",
                hint="If it has just failed, try again in a minute. Otherwise bring it back "
                f"({ssh_command(self._hosts[unreachable[0].host])}), or see docs/disaster-recovery.md.",
            )
        self.leave_out([node.host for node in unreachable])
        reports = self.connections.map_hosts(
            self._hosts.values(), lambda host: self._query(host.name, "look")
        )
        members = {}
        for name, report in reports.items():
            if isinstance(report, Error):
                raise report
            members[name] = member_of(nodes[name], report, _members(nodes))
        return members

    def leave_out(self, hosts: Sequence[str]) -> None:
        self.absent += tuple(host for host in hosts if self._hosts.pop(host, None))

    def member(self, host: str) -> DatabaseHost:
        nodes = self._nodes()
        return member_of(nodes[host], self._query(host, "look"), _members(nodes))

    def is_outdated(self, host: str) -> bool:
        """Whether its program is older than format 2. Unlike `inspect`, this waits for no repository."""
        return PROGRAM.run(self.connections, self._hosts[host], "survey", "--help", check=False).code != 0

    def source(self, host: str, moment: Moment | None, live_timeline: int | None) -> Source:
        target = moment.for_postgres if moment else END
        return source_from(self._query(host, "source", target), moment, live_timeline)

    def survey(self, host: str) -> Mapping[str, Any]:
        return self._query(host, "survey")

    def migrations_since(self, host: str, at: float, past: Sequence[Sequence[Entry]]) -> list[str]:
        return clients.migrations_since(self._inventory, self.connections, host, at, past)

    def archive_present(self, host: str) -> None:
        """Archives all WAL up to now, including a commit that is later than any target time."""
        self._act(host, f"{PROGRAM} archive", STUCK_SECONDS)

    def back_up_present(self, host: str, note: Callable[[str], None]) -> str:
        """Takes a backup on the primary, and returns its label."""
        self._act(host, f"systemctl start --no-block {BACKUP_UNIT}", 60)
        started = reported = time.monotonic()

        def poll() -> Mapping[str, str]:
            nonlocal reported
            if time.monotonic() - reported >= PROGRESS_SECONDS:
                reported = time.monotonic()
                note(f"{clock(reported - started)}  backup in progress")
            show = f"systemctl show --property Job,Result {BACKUP_UNIT}"
            return dict(line.split("=", 1) for line in self._read(host, show).splitlines())

        unit = poll_until(poll, lambda unit: not unit["Job"], seconds=float("inf"), poll_seconds=POLL_SECONDS)
        state = self._nodes()[host].backups
        repositories = state.repositories if state else ()
        if unit["Result"] != "success" or not repositories:
            # `bulkhead status` reports the error. A failed unit would be a second finding.
            self._act(host, f"systemctl reset-failed {BACKUP_UNIT} || true", 60)
            errors = (
                f"{repository.name}: {repository.error}" for repository in repositories if repository.error
            )
            raise HostError(
                host,
                f"the backup failed ({'; '.join(errors) or unit['Result']}).",
                hint=f"bulkhead logs {host} --unit {BACKUP_UNIT}",
            )
        return next(repository for repository in repositories if not repository.error).backups[-1].label

    def stop(self, host: str) -> None:
        # Masked, so that neither a boot nor a converge starts a member with the old data. Masked only after
        # the stop: a masked unit has no settings, and systemd would kill PostgreSQL's processes one by one.
        finish = (
            ""
            if self.is_outdated(host)
            else f"systemctl stop --no-block patroni && {PROGRAM} finish-stop && "
        )
        self._act(host, f"{finish}systemctl stop patroni && systemctl mask --quiet patroni", STUCK_SECONDS)

    def restore(self, plan: RestorePlan, note: Callable[[str], None]) -> Mapping[str, Any]:
        target = END if plan.latest else moment_of(plan.at).for_postgres
        order = Order(plan.id, target, plan.backup, plan.timeline, plan.repository, fence=plan.recovers)
        self.begin(plan.host, "cluster", order)
        return self.follow(plan.host, "cluster", plan.id, note)

    def begin(self, host: str, kind: str, order: Order) -> None:
        """Starts a restore on the host. Repeating an order resumes it."""
        self._act(host, f"{PROGRAM} begin {kind} {order.options()}", 60)

    def state(self, host: str, kind: str) -> Mapping[str, Any]:
        return self._query(host, "status", kind)

    def follow(self, host: str, kind: str, id: str, note: Callable[[str], None]) -> Mapping[str, Any]:
        """Waits for a restore on the host, which runs independently of the controller."""
        reported_progress = ""

        def poll() -> Mapping[str, Any]:
            nonlocal reported_progress
            state = retry_until(
                lambda: self.state(host, kind), seconds=PATIENCE_SECONDS, poll_seconds=POLL_SECONDS
            )
            progress = progress_of(state)
            if progress and progress != reported_progress:
                note(progress)
                reported_progress = progress
            return state

        state = poll_until(
            poll, lambda state: ended(state, id), seconds=float("inf"), poll_seconds=POLL_SECONDS
        )
        if not is_of(state, id) or state.get("phase") != "recovered":
            reason = state.get("error", "") if is_of(state, id) else ""
            hint = f"bulkhead logs {host} --unit bulkhead-restore-{kind}"
            raise HostError(host, f"the restore failed: {reason or 'it reported no result'}.", hint=hint)
        return state

    def forget(self, host: str) -> None:
        self._act(host, f"{POSTGRES} {PROGRAM} forget{' --exclusive' if self.absent else ''}", 60)

    def start(self, host: str) -> None:
        self._started[host] = time.monotonic()
        self._act(host, "systemctl unmask --quiet patroni && systemctl start patroni", STOP_SECONDS)

    def wait_until_it_leads(self, host: str) -> None:
        def is_primary() -> bool:
            node = self._nodes()[host]
            if node.patroni is not None and node.patroni.writable:
                return True
            self._require_no_loop(host, "it is not the primary")
            return False

        if not poll_until(is_primary, seconds=SERVE_SECONDS, poll_seconds=POLL_SECONDS):
            raise self._failure(host, f"it is not the primary after {SERVE_SECONDS:g} s", CAUSE)

    def _journal(self, host: str, pattern: str) -> list[str]:
        """The matching lines of Patroni and PostgreSQL since this operation started them."""
        seconds = round(time.monotonic() - self._started.get(host, time.monotonic())) + 1
        command = f"journalctl -q -o cat -u patroni --since=-{seconds}s --grep={shlex.quote(pattern)}"
        return self.connections.run(self._hosts[host], command, check=False).stdout.splitlines()

    def _require_no_loop(self, host: str, problem: str) -> None:
        if len(self._journal(host, FAILURE)) >= MOST_FAILURES:
            raise self._failure(host, problem, FAILURE)

    def _failure(self, host: str, problem: str, pattern: str) -> HostError:
        cause = "".join(f": {' '.join(line.split())}" for line in self._journal(host, pattern)[-1:])
        return HostError(host, f"{problem}{cause}.", hint=f"bulkhead logs {host} --unit patroni")

    def clone(self, host: str, *, force: bool = False) -> None:
        """Discards the data of a member that this operation stopped, and starts it. A running one is already
        cloning.

        `force`: also delete data whose last WAL no repository accepts.
        """
        discard = f"{PROGRAM} discard{' --force' if force else ''}"
        self._act(host, f"systemctl is-active --quiet patroni || {discard}", STUCK_SECONDS)
        self.start(host)

    def abandon(self, host: str) -> None:
        """Stops a restore that is still running on the host."""
        self.remove(host, "cluster")

    def begin_drill(self, host: str, id: str, marker_seconds: int) -> None:
        arguments = f"drill --in-background --id={id} --marker-seconds={marker_seconds}"
        self._act(host, f"{PROGRAM} {arguments}", 60)

    def remove(self, host: str, kind: str) -> None:
        self._act(host, f"{PROGRAM} remove {kind}", STOP_SECONDS)

    def reachable(self) -> list[str]:
        return [name for name, node in self._nodes().items() if node.unreachable is None]

    def leader(self) -> str | None:
        primaries = [name for name, node in self._nodes().items() if node.patroni and node.patroni.writable]
        return primaries[0] if primaries else None

    def leave_timeline(self, host: str, id: str, timeline: int) -> None:
        """The restored member has taken the next timeline, and the archive refuses a second one with that
        number. So this member recovers to the end of its own timeline and takes a free number."""
        order = Order(f"{id}-back", END, "none", str(timeline))
        self.begin(host, "cluster", order)
        self.follow(host, "cluster", order.id, lambda _line: None)

    def wait_until_it_streams(self, host: str, note: Callable[[str], None]) -> None:
        """A clone may take hours, so the timeout applies only to time without progress."""
        until = time.monotonic() + SERVE_SECONDS
        reported = ""
        while time.monotonic() < until:
            nodes = self._nodes()
            members = _members(nodes)
            member = members.get(host)
            if follows(members, host):
                return
            self._require_no_loop(host, "its clone keeps failing")
            if member is not None and member.state == patroni.CLONING and _copied(nodes, host) != reported:
                until = time.monotonic() + STUCK_SECONDS
                note(reported := _copied(nodes, host))
            time.sleep(POLL_SECONDS)  # between polls
        raise self._failure(
            host, f"it is not streaming ({member.state if member else 'not a member'})", CAUSE
        )

    def clear_cache(self) -> bool:
        return clients.clear_cache(self._inventory, self.connections, self._actions)

    def log_in(self) -> str:
        return clients.log_in(self._inventory, self.connections)

    def check_from_outside(self) -> str:
        """Connects to the primary as the application does, and returns the address. Empty if there is
        none."""
        address = next(
            (vip.address for vip in self._inventory.virtual_addresses if vip.kind == "internal"), ""
        )
        hosts = list(self._hosts.values())
        if self._inventory.uses_local_haproxy:
            address = LOCAL_HAPROXY
            hosts = [host for host in hosts if host in self._inventory.hosts("load_balancers")]
        if not address or not hosts:
            return ""
        host = hosts[0]
        ready = f"pg_isready --quiet --host {address} --port 5432"
        retry_until(
            lambda: self.connections.run(host, ready, timeout_seconds=20),
            seconds=SERVE_SECONDS, poll_seconds=POLL_SECONDS,
        )  # fmt: skip
        return address

    def back_up(self, host: str) -> None:
        """Starts a backup and does not wait for it."""
        self._act(host, "systemctl start --no-block postgres-backup@incr.service", 60)

    def _query(self, host: str, *arguments: str) -> Mapping[str, Any]:
        """The output of the host's program, for an action that changes nothing."""
        try:
            return dict(PROGRAM.json(self.connections, self._hosts[host], *arguments, seconds=QUERY_SECONDS))
        except CommandError as error:
            raise _explained(error) from None

    def _act(self, host: str, command: str, seconds: float) -> None:
        try:
            self.work(host, command, seconds)
        except CommandError as error:
            raise _explained(error) from None


def _explained(error: CommandError) -> HostError:
    if error.code == REFUSED and PROGRAM in error.command:
        return HostError(error.host, f"{' '.join(error.output.split()).rstrip('.')}.")
    if error.code != NOT_INSTALLED:
        return error
    return HostError(
        error.host, "the restore program is not installed.", hint="Install it: bulkhead converge databases"
    )


def _members(nodes: Mapping[str, HostFacts]) -> dict[str, patroni.PatroniMember]:
    """The primary's view, or that of any member that responds."""
    views = sorted(
        (node.patroni for node in nodes.values() if node.patroni), key=lambda view: not view.writable
    )
    return {member.name: member for member in views[0].cluster.members} if views else {}


def follows(members: Mapping[str, patroni.PatroniMember], host: str) -> bool:
    """Whether the standby streams on the primary's timeline. One that has diverged streams only briefly."""
    timelines = [member.timeline for member in members.values() if member.leads]
    member = members.get(host)
    return member is not None and not member.leads and member.healthy and [member.timeline] == timelines


def _copied(nodes: Mapping[str, HostFacts], host: str) -> str:
    sizes = [node.patroni.watch.clones.get(host) for node in nodes.values() if node.patroni]
    done, total = next((size for size in sizes if size), (0, None))
    return f"copied {byte_count(done)} of {byte_count(total)}" if total else "cloning"


def member_of(
    node: HostFacts, answer: Mapping[str, Any], members: Mapping[str, patroni.PatroniMember]
) -> DatabaseHost:
    known = members.get(node.host)
    return DatabaseHost(
        host=node.host,
        leads=node.patroni is not None and node.patroni.writable,
        streams=known is not None and known.healthy and not known.leads,
        timeline=known.timeline if known else None,
        now=float(answer["now"]),
        data_bytes=int(answer["data_bytes"]),
        free_bytes=int(answer["free_bytes"]),
        reserve_bytes=int(answer.get("reserve_bytes", 0)),
        backups=tuple(map(_backup, answer["backups"])),
        problem=str(answer["problem"]),
        format=int(answer.get("format", 1)),
        foreign=bool(answer.get("foreign")),
        paused=node.patroni is not None and node.patroni.cluster.paused,
        importing=node.patroni is not None and bool(node.patroni.watch.importing),
    )


def _backup(entry: Mapping[str, Any]) -> Backup:
    """One entry of `pgbackrest info --output=json`."""
    return Backup(
        label=str(entry["label"]),
        kind=str(entry["type"]),
        began=float(entry["timestamp"]["start"]),
        ended=float(entry["timestamp"]["stop"]),
        bytes=int(entry["info"]["size"]),
    )


def ended(state: Mapping[str, Any], id: str) -> bool:
    """Whether this restore has a result. The unit writes its order when it starts."""
    return not state["active"] or (is_of(state, id) and state.get("phase") in ("recovered", "failed"))


def is_of(state: Mapping[str, Any], id: str) -> bool:
    return (state.get("wish") or {}).get("id") == id


def progress_of(state: Mapping[str, Any]) -> str:
    """The progress in steps of ten percent, which keeps logs short."""
    if state.get("phase") == "copying":
        percent = int(state["percent"]) // 10 * 10
        return f"copied {percent} %" if percent else ""
    return PHASES.get(state.get("phase", ""), "")
