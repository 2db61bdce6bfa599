"""Queues: backlog, consumers, and why a queue is stuck."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from bulkhead.cluster import rabbitmq
from bulkhead.config.problem import listed
from bulkhead.node.brokers.messages import RECEIPTS_PREFIX
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.tiers.brokers import members
from bulkhead.status.tiers.brokers.facts import queues_of
from bulkhead.status.tiers.workers.consumers import RUNNING

# Idle workers must take a waiting message within this time.
TAKE_SECONDS = 30
# Time for a task to stop after its time limit, and for the broker to report it.
LIMIT_MARGIN_SECONDS = 60
STUCK = "STUCK"
MAX_UNLISTED_FINDINGS = 3  # more are reported together
STUCK_CODES = {
    "no_consumer": Code.queue_no_consumer,
    "idle": Code.queue_stalled,
    "held": Code.queue_task_overdue,
}


@dataclass(frozen=True)
class Queue:
    name: str
    kind: str  # queue, dead letters, delayed, or other: not in the application's description
    ready: int | None  # None: unknown
    unacked: int | None
    consumers: int | None
    in_per_second: float | None
    out_per_second: float | None
    oldest_seconds: int | None
    oldest_is_least: bool  # oldest_seconds is a minimum
    state: str
    why: str

    @property
    def is_healthy(self) -> bool:
        return not self.why

    @property
    def messages(self) -> int:
        return (self.ready or 0) + (self.unacked or 0)


@dataclass(frozen=True)
class Stuck:
    why: str
    outage: bool
    cause: str  # no_majority, no_consumer, idle or held


def messages(count: int) -> str:
    return f"{count} message{'s' if count != 1 else ''}"


def stuck(queue: rabbitmq.Queue, time_limit_seconds: int) -> Stuck | None:
    """Why no message of this queue is processed, or None."""
    if not queue.has_majority:
        return Stuck("it has no quorum", True, "no_majority")
    if queue.consumers == 0:
        waiting = (
            f", and {messages(queue.ready)} {'are' if queue.ready > 1 else 'is'} waiting"
            if queue.ready
            else ""
        )
        return Stuck(f"no worker consumes it{waiting}", True, "no_consumer")
    backlog, held, silent = (
        seconds or 0 for seconds in (queue.backlog_seconds, queue.held_seconds, queue.silent_seconds)
    )
    if queue.ready and not queue.unacked and min(backlog, silent) >= TAKE_SECONDS:
        return Stuck(f"its workers run but take none of its {messages(queue.ready)}", False, "idle")
    if queue.unacked and min(held, silent) >= time_limit_seconds + LIMIT_MARGIN_SECONDS:
        return Stuck(
            f"its workers have held {messages(queue.unacked)} for longer than the task time limit "
            f"({time_limit_seconds} s)",
            False,
            "held",
        )
    return None


def queues(audit: Audit) -> tuple[Queue, ...]:
    cluster = members.seen(audit)
    described = queues_of(audit.inventory)
    if not audit.nodes("brokers"):
        return ()
    if cluster is None or cluster.queues is None:
        return tuple(_unknown(name, "?") for name in described)
    rows = [_described(audit, cluster.queue(name), name, raw) for name, raw in described.items()]
    letters = cluster.queue(rabbitmq.DEAD_LETTERS)
    if letters is not None:
        rows.append(_dead_letters(audit, letters))
    known = {*described, rabbitmq.DEAD_LETTERS}
    others = [_other(queue) for queue in cluster.queues if queue.name not in known and _is_shown(queue)]
    _report_unlisted(audit, [row for row in others if row.why])
    return (*rows, *others)


def _described(audit: Audit, queue: rabbitmq.Queue | None, name: str, raw: Mapping[str, Any]) -> Queue:
    if queue is None:
        cluster = members.seen(audit)
        if cluster is not None and cluster.partial:
            return _unknown(name, "no leader yet")  # the previous leader does not respond
        if any(node.release and node.release.current for node in audit.reached("workers")):
            message = f"queue {name} does not exist: no worker has declared it yet"
            audit.report(Code.queue_missing, name, message, _workers_hint(audit, name))
        return _unknown(name, "not there")
    blockage = stuck(queue, int(raw.get("time_limit_seconds", 0)))
    if blockage is not None and blockage.cause != "no_majority":  # reported with the brokers
        no_consumer = blockage.cause == "no_consumer"
        hint = _workers_hint(audit, name) if no_consumer else audit.command_line("workers.restart")
        audit.report(STUCK_CODES[blockage.cause], name, f"queue {name} is stuck: {blockage.why}", hint)
    return _row(queue, "queue", blockage.why if blockage else "")


def _dead_letters(audit: Audit, queue: rabbitmq.Queue) -> Queue:
    reason = ""
    if queue.messages:
        reason = f"{messages(queue.messages)} failed: interrupted, timed out or rejected"
        message = f"queue {queue.name}: {reason}"
        audit.report(Code.queue_dead_letters, queue.name, message, audit.command_line("dead-letters"))
    return _row(queue, "dead letters", reason)


def _is_shown(queue: rabbitmq.Queue) -> bool:
    if queue.name.startswith(RECEIPTS_PREFIX):
        return False
    return bool(queue.messages) or (
        queue.kind == "quorum" and not queue.name.startswith(rabbitmq.DELAY_PREFIX)
    )


def _other(queue: rabbitmq.Queue) -> Queue:
    """A queue that the application's description lacks, such as Celery's default queue `celery`."""
    if not queue.counted:
        return replace(_unknown(queue.name, "?"), kind="other")
    if queue.name.startswith(rabbitmq.DELAY_PREFIX):
        return _row(queue, "delayed", "")
    unserved = queue.ready and queue.consumers == 0
    return _row(queue, "other", f"no worker consumes its {messages(queue.ready)}" if unserved else "")


def _report_unlisted(audit: Audit, rows: list[Queue]) -> None:
    hint = "bulkhead converge   # after you list it there: docs/application.md"
    if len(rows) > MAX_UNLISTED_FINDINGS:
        names = [row.name for row in sorted(rows, key=lambda row: -row.messages)]
        message = (
            f"queues {listed(names)} are stuck: no worker consumes their "
            f"{messages(sum(row.messages for row in rows))}: application.queues does not list them"
        )
        audit.report(Code.queue_unlisted, names, message, hint)
        return
    for row in rows:
        message = f"queue {row.name} is stuck: {row.why}: application.queues does not list it"
        audit.report(Code.queue_unlisted, row.name, message, hint)


def abridged(rows: Sequence[Queue], most: int) -> list[Queue]:
    """The rows for a screen, with only the `most` longest of the unlisted queues, and a row for the rest."""
    others = sorted((row for row in rows if row.kind == "other"), key=lambda row: -row.messages)
    rest = others[most:]
    if len(rest) < 2:
        return list(rows)
    total = replace(
        _unknown(f"{len(rest)} more", ""),
        ready=sum(row.ready or 0 for row in rest),
        unacked=sum(row.unacked or 0 for row in rest),
        consumers=sum(row.consumers or 0 for row in rest),
    )
    return [*(row for row in rows if row.kind != "other"), *others[:most], total]


def _workers_hint(audit: Audit, name: str) -> str:
    reached = audit.reached("workers")
    if any("broker_login" in node.refused for node in reached):
        return audit.converge("site")
    drained = [node.host for node in reached if node.release and node.release.drained]
    if drained:
        return audit.command_line("undrain", drained[0])
    for node in reached:
        running = node.release.queues.get(name, {}) if node.release else {}
        if not running and node.release is not None:
            return audit.command_line("undrain", node.host)
        if RUNNING not in running.values():
            return audit.journal(node.host, f"'{audit.application}-queue-{name}@*'")
    if reached:
        return audit.journal(reached[0].host, f"'{audit.application}-queue-{name}@*'")
    return audit.bring_back(audit.nodes("workers")[0].host) if audit.nodes("workers") else "bulkhead status"


def _unknown(name: str, state: str) -> Queue:
    return Queue(name, "queue", None, None, None, None, None, None, False, state, "")


def _row(queue: rabbitmq.Queue, kind: str, reason: str) -> Queue:
    exact = max(0, int(time.time()) - queue.head_at) if queue.head_at and queue.ready else None
    minimum = queue.at_least_old_seconds()
    return Queue(
        name=queue.name,
        kind=kind,
        ready=queue.ready,
        unacked=queue.unacked,
        consumers=queue.consumers,
        in_per_second=queue.in_per_second,
        out_per_second=queue.out_per_second,
        oldest_seconds=exact if exact is not None else minimum,
        oldest_is_least=exact is None and minimum is not None,
        state=_state(queue, kind, reason),
        why=reason,
    )


def _state(queue: rabbitmq.Queue, kind: str, reason: str) -> str:
    if kind == "dead letters":
        return "LOOK" if reason else "empty"
    if kind == "delayed":
        return "not due"
    if reason:
        return STUCK
    if queue.ready and (queue.in_per_second or 0) > (queue.out_per_second or 0):
        return "grows"
    if queue.ready:
        return "waits"
    return "works" if queue.unacked or queue.out_per_second else "idle"
