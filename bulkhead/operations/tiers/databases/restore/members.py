"""Stops, starts and clones Patroni's members during a restore."""

import shlex
import time
from collections.abc import Callable, Mapping

from bulkhead.cluster import fencing, patroni
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.config.inventory import Inventory
from bulkhead.errors import HostError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.tiers.databases.restore.program import (
    POLL_SECONDS,
    PROGRAM,
    STOP_SECONDS,
    STUCK_SECONDS,
    RestoreProgram,
)
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.units import byte_count

SERVE_SECONDS = 180.0
# Lines in Patroni's journal. FAILURE matches a failed clone or start, which Patroni retries forever.
FAILURE = r"^(pg_basebackup: error|CRITICAL)"
CAUSE = rf"{FAILURE}|^ERROR|^\[\d+\] (FATAL|PANIC)"
MOST_FAILURES = 6


class PatroniMembers(RestoreProgram):
    def __init__(self, inventory: Inventory, connections: Connections, actions: Actions) -> None:
        super().__init__(inventory, connections, actions, fencing.members(inventory, connections))
        self._started: dict[str, float] = {}  # when this operation started Patroni

    def reachable(self) -> list[str]:
        return [name for name, node in self._nodes().items() if node.unreachable is None]

    def leader(self) -> str | None:
        primaries = [name for name, node in self._nodes().items() if node.patroni and node.patroni.writable]
        return primaries[0] if primaries else None

    def stop(self, host: str) -> None:
        # Masked, so that neither a boot nor a converge starts a member with the old data. Masked only after
        # the stop: a masked unit has no settings, and systemd would kill PostgreSQL's processes one by one.
        finish = f"systemctl stop --no-block patroni && {PROGRAM.command('finish-stop')}"
        self._act(
            host, f"{finish} && systemctl stop patroni && systemctl mask --quiet patroni", STUCK_SECONDS
        )

    def start(self, host: str) -> None:
        self._started[host] = time.monotonic()
        self._act(host, "systemctl unmask --quiet patroni && systemctl start patroni", STOP_SECONDS)

    def clone(self, host: str, *, force: bool = False) -> None:
        """Discards the data of a member that this operation stopped, and starts it. A running one is already
        cloning.

        `force`: also delete data whose last WAL no repository accepts.
        """
        discard = f"{PROGRAM.command('discard')}{' --force' if force else ''}"
        self._act(host, f"systemctl is-active --quiet patroni || {discard}", STUCK_SECONDS)
        self.start(host)

    def wait_until_primary(self, host: str) -> None:
        def is_primary() -> bool:
            node = self._nodes()[host]
            if node.patroni is not None and node.patroni.writable:
                return True
            self._require_no_loop(host, "it is not the primary")
            return False

        if not poll_until(is_primary, seconds=SERVE_SECONDS, poll_seconds=POLL_SECONDS):
            raise self._failure(host, f"it is not the primary after {SERVE_SECONDS:g} s", CAUSE)

    def wait_until_streaming(self, host: str, note: Callable[[str], None]) -> None:
        """A clone may take hours, so the timeout applies only to time without progress."""
        until = time.monotonic() + SERVE_SECONDS
        reported = ""
        while time.monotonic() < until:
            nodes = self._nodes()
            members = members_of(nodes)
            member = members.get(host)
            if follows(members, host):
                return
            self._require_no_loop(host, "its clone keeps failing")
            if member is not None and member.state == patroni.CLONING and _copied(nodes, host) != reported:
                until = time.monotonic() + STUCK_SECONDS
                note(reported := _copied(nodes, host))
            # Patroni sends no events. poll_until() has a fixed deadline, and here progress extends it.
            time.sleep(POLL_SECONDS)  # poll interval
        raise self._failure(
            host, f"it is not streaming ({member.state if member else 'not a member'})", CAUSE
        )

    def _journal(self, host: str, pattern: str) -> list[str]:
        """The matching lines of Patroni and PostgreSQL since this operation started them."""
        seconds = round(time.monotonic() - self._started.get(host, time.monotonic())) + 1
        command = f"journalctl -q -o cat -u patroni --since=-{seconds}s --grep={shlex.quote(pattern)}"
        return self._connections.run(self._hosts[host], command, check=False).stdout.splitlines()

    def _require_no_loop(self, host: str, problem: str) -> None:
        if len(self._journal(host, FAILURE)) >= MOST_FAILURES:
            raise self._failure(host, problem, FAILURE)

    def _failure(self, host: str, problem: str, pattern: str) -> HostError:
        cause = "".join(f": {' '.join(line.split())}" for line in self._journal(host, pattern)[-1:])
        return HostError(host, f"{problem}{cause}.", hint=f"bulkhead logs {host} --unit patroni")


def members_of(nodes: Mapping[str, HostFacts]) -> dict[str, patroni.PatroniMember]:
    """The primary's view, or that of any member that responds."""
    views = sorted(
        (node.patroni for node in nodes.values() if node.patroni), key=lambda view: not view.writable
    )
    return {member.name: member for member in views[0].cluster.members} if views else {}


def follows(members: Mapping[str, patroni.PatroniMember], host: str) -> bool:
    """Whether the standby streams on the primary's timeline. One that has diverged streams only briefly."""
    timelines = [member.timeline for member in members.values() if member.is_primary]
    member = members.get(host)
    return member is not None and not member.is_primary and member.healthy and [member.timeline] == timelines


def _copied(nodes: Mapping[str, HostFacts], host: str) -> str:
    sizes = [node.patroni.watch.clones.get(host) for node in nodes.values() if node.patroni]
    done, total = next((size for size in sizes if size), (0, None))
    return f"copied {byte_count(done)} of {byte_count(total)}" if total else "cloning"
