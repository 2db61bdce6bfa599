"""The restore program on the database hosts: starts and follows restores and drills."""

import shlex
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from bulkhead.cluster.programs import Program
from bulkhead.cluster.waiting import retry_until
from bulkhead.errors import CommandError, HostError
from bulkhead.node.errors import REFUSED
from bulkhead.node.launch import NOT_FOUND
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.facade import Remote
from bulkhead.operations.skeleton.moment import END, Moment
from bulkhead.operations.tiers.databases.restore.choice import source_from
from bulkhead.operations.tiers.databases.restore.source import Source

PROGRAM = Program("database-restore")
POSTGRES = "runuser -u postgres --"
QUERY_SECONDS = 120.0  # a repository in the cloud responds slowly
STOP_SECONDS = 300.0
STUCK_SECONDS = 600.0  # for a clone that makes no progress
POLL_SECONDS = 2.0
PHASES = {
    "waiting": "the backup is recent: waiting two minutes for later changes to be archived",
    "recovering": "replaying WAL since the backup",
    "checking": "checking tables and indexes",
}
# A host that is unreachable for this long counts as lost. Its restore continues without the controller.
UNREACHABLE_SECONDS = 120.0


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
        """The program's options, without those at their default."""
        given = {name: str(value) for name, value in vars(self).items() if value and name != "fence"}
        options = [f"--{name}={shlex.quote(value)}" for name, value in given.items()]
        return " ".join([*options, *(["--fence"] if self.fence else [])])


class RestoreProgram(Remote):
    def source(self, host: str, moment: Moment | None, live_timeline: int | None) -> Source:
        target = moment.for_postgres if moment else END
        return source_from(self._query(host, "source", target), moment, live_timeline)

    def survey(self, host: str) -> Mapping[str, Any]:
        return self._query(host, "survey")

    def archive_present(self, host: str) -> None:
        """Archives all WAL up to now, including a commit that is later than any target time."""
        self._act(host, PROGRAM.command("archive"), STUCK_SECONDS)

    def carry_ids(self, primary: str, host: str, id: str) -> None:
        """Gives the sequences of `primary`, which serves no client from now on, to the restore on `host`."""
        read = PROGRAM.run(self._actions, self._hosts[primary], "read-ids", seconds=STOP_SECONDS, check=False)
        PROGRAM.run(self._actions, self._hosts[host], "keep-ids", id, input=read.stdout)

    def begin(self, host: str, kind: str, order: Order) -> None:
        """Starts a restore on the host. Repeating an order resumes it."""
        self._act(host, f"{PROGRAM.command('begin', kind)} {order.options()}", 60)

    def begin_drill(self, host: str, id: str, marker_seconds: int) -> None:
        arguments = f"drill --in-background --id={id} --marker-seconds={marker_seconds}"
        self._act(host, f"{PROGRAM.command()} {arguments}", 60)

    def state(self, host: str, kind: str) -> Mapping[str, Any]:
        return self._query(host, "status", kind)

    def follow(self, host: str, kind: str, id: str, note: Callable[[str], None]) -> Mapping[str, Any]:
        """Waits for a restore on the host, which runs independently of the controller."""
        reported_progress = ""

        def poll() -> Mapping[str, Any]:
            nonlocal reported_progress
            state = retry_until(
                lambda: self.state(host, kind), seconds=UNREACHABLE_SECONDS, poll_seconds=POLL_SECONDS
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

    def remove(self, host: str, kind: str) -> None:
        self._act(host, PROGRAM.command("remove", kind), STOP_SECONDS)

    def abandon(self, host: str) -> None:
        """Stops a restore that is still running on the host."""
        self.remove(host, "cluster")

    def leave_timeline(self, host: str, id: str, timeline: int) -> None:
        """The restored member has taken the next timeline, and the archive refuses a second one with that
        number. So this member recovers to the end of its own timeline and takes a free number."""
        order = Order(id, END, "none", str(timeline))
        self.begin(host, "cluster", order)
        self.follow(host, "cluster", order.id, lambda _line: None)

    def _query(self, host: str, *arguments: str) -> Mapping[str, Any]:
        """The output of the host's program, for an action that changes nothing."""
        try:
            return dict(PROGRAM.json(self._connections, self._hosts[host], *arguments, seconds=QUERY_SECONDS))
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
    if error.code != NOT_FOUND:
        return error
    return HostError(
        error.host, "the restore program is not installed.", hint="Install it: bulkhead converge databases"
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
