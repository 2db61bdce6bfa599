"""`bulkhead db.reinit`: deletes one standby's data and clones it from the primary again."""

import math
import time
from collections.abc import Mapping

from bulkhead.cluster import fencing
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.errors import CancelledError, FailedError, RefusedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases import stored
from bulkhead.operations.tiers.databases.members import (
    STATUS,
    Members,
    cluster_of,
    require,
    why_ineligible,
)
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.units import byte_count
from bulkhead.terminal import screen

# Its output changes when the data directory is replaced.
COPY = "find /var/lib/postgresql -maxdepth 3 -name PG_VERSION -printf '%i %C@\\n'"
# Prints `streaming`, or nothing while PostgreSQL is down.
RECEIVER = """cd / && sudo -u postgres psql --no-psqlrc --tuples-only --no-align \
--command='SELECT status FROM pg_stat_wal_receiver' 2>/dev/null || true"""
# patronictl needs the cluster's name here.
REINIT = "patronictl reinit \"$(sed -n 's/^scope: //p' /etc/patroni/config.yml)\" {host} --force"
# An immediate stop, because a clean one would wait for an archive that refuses this host.
WIPE = f"""set -e; systemctl disable --quiet patroni; systemctl stop --no-block patroni
data=$(sed -n 's/^  data_dir: //p' /etc/patroni/config.yml)
programs=$(sed -n 's/^  bin_dir: //p' /etc/patroni/config.yml)
cd /; runuser -u postgres -- "$programs/pg_ctl" stop --mode=immediate --pgdata="$data" || true
systemctl stop patroni; rm -rf -- "$data" /var/lib/postgresql/pgbackrest/spool/archive
{stored.DELETE_ETCD}"""
REQUEST_SECONDS = 60.0
# A clone without progress for this long has failed, or Patroni keeps restarting it.
STUCK_SECONDS = 600.0
POLL_SECONDS = 2.0
SHOW_SECONDS = 15.0  # between progress lines


def operate(operation: Operation, connections: Connections, host: str) -> None:
    require(operation.inventory, host)
    with operation.locked(connections) as actions:
        if fencing.current(operation.inventory, connections).of(operation.inventory.host(host).node_address):
            _wipe(operation, actions, host)
            return
        run(operation, Members(operation.inventory, connections, actions), host)


def _wipe(operation: Operation, actions: Actions, host: str) -> None:
    """Deletes the data of a fenced host, so that a converge admits it as a new member."""
    operation.say(f"{host} is fenced. This stops its PostgreSQL and etcd, and deletes their data.")
    operation.say("Commits that exist only there will be lost.")
    if not operation.confirm("Delete the data?"):
        return
    with operation.record(host=host):
        actions.run(operation.inventory.host(host), WIPE, timeout_seconds=stored.DELETE_SECONDS)
    operation.say(f"{host} is empty. To make it a standby again, run: bulkhead converge")


def plan(members: Members, host: str) -> tuple[str, bool]:
    """Returns the primary to clone from, and whether the standby has rows that the primary lacks."""
    nodes = members.inspect()
    cluster = cluster_of(nodes, members)
    primary = cluster.leader
    assert primary is not None
    if host == primary.name:
        raise RefusedError(
            f"{host} is the primary, and only a standby can be reinitialised.",
            hint="Switch over to a standby first: bulkhead db.switchover",
        )
    node = nodes[host]
    if node.patroni is None:
        raise RefusedError(
            f"Patroni does not respond on {host}, so it cannot clone the primary.", hint=STATUS
        )
    others = [name for name in nodes if name not in (host, primary.name)]
    reasons = [why_ineligible(name, nodes, cluster) for name in others]
    if all(reasons):
        problems = "; ".join(reasons) or "there is no third database host"
        raise RefusedError(
            f"During the clone only {primary.name} would have every commit: {problems}.",
            hint=f"{STATUS}\n  Repair another standby first.",
        )
    return primary.name, node.patroni.watch.not_cloned == "own rows"


def run(operation: Operation, members: Members, host: str) -> None:
    primary, own_rows = plan(members, host)
    operation.say(f"{host} deletes its copy of the database and clones {primary}.")
    if own_rows:
        operation.say(f"{host} has rows that {primary} lacks. They will be lost.")
    if not operation.confirm("Clone it?"):
        return
    steps = screen.Steps(2)
    with operation.record(host=host):
        steps.step(f"clones {primary}", host=host)
        try:
            _clone(members, host, steps)
        except KeyboardInterrupt:
            raise CancelledError(
                f"Stopped (Ctrl-C). {host} continues cloning.", hint="Follow it: bulkhead status"
            ) from None
        steps.step(f"streams from {primary}", host=host)
    operation.say(f"{host} is a standby again.")


def _clone(members: Members, host: str, steps: screen.Steps) -> None:
    before = members.work(host, COPY, REQUEST_SECONDS)
    output = members.work(host, REINIT.format(host=host), REQUEST_SECONDS)
    if "Failed:" in output:
        raise FailedError(f"Patroni did not start the clone: {output.strip().splitlines()[-1]}", hint=STATUS)
    clone = Clone(members, host, before, steps)
    poll_until(clone.has_finished, seconds=math.inf, poll_seconds=POLL_SECONDS)


class Clone:
    """A clone that Patroni is running. It may take hours, so it has failed only if it stalls."""

    def __init__(self, members: Members, host: str, before: str, steps: screen.Steps) -> None:
        self._members = members
        self._host = host
        self._before = before
        self._steps = steps
        self._progress = ""
        self._progressed_at = self._reported_at = time.monotonic()

    def has_finished(self) -> bool:
        """Whether the standby is streaming again. Raises FailedError if the clone stalls."""
        nodes, now = self._members.inspect(), time.monotonic()
        if self._streams(nodes):
            return True
        progress = self._copied(nodes)
        if progress != self._progress:
            self._progress, self._progressed_at = progress, now
            if progress and now - self._reported_at >= SHOW_SECONDS:
                self._steps.note(progress, host=self._host)
                self._reported_at = now
        if now - self._progressed_at >= STUCK_SECONDS:
            raise FailedError(
                f"{self._host} is not streaming, and its clone made no progress for {STUCK_SECONDS:g} s.",
                hint=f"See why: bulkhead logs {self._host} --unit patroni",
            )
        return False

    def _streams(self, nodes: Mapping[str, HostFacts]) -> bool:
        try:
            if why_ineligible(self._host, nodes, cluster_of(nodes, self._members)):
                return False
        except RefusedError:  # a failover during the clone
            return False
        # Patroni's report can be a few seconds old, and describe the old data directory.
        copy = self._members.work(self._host, COPY, REQUEST_SECONDS)
        if copy in ("", self._before):
            return False
        return self._members.work(self._host, RECEIVER, REQUEST_SECONDS).strip() == "streaming"

    def _copied(self, nodes: Mapping[str, HostFacts]) -> str:
        for node in nodes.values():
            if node.patroni and (size := node.patroni.watch.clones.get(self._host)):
                done, total = size
                return f"{byte_count(done)} of {byte_count(total)}" if total else byte_count(done)
        return ""
