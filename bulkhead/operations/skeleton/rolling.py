"""The rolling runner: works on one host at a time, while the others serve.

It owns the plan, the gates, the ledger, signals, progress, the return to service and resuming. The tiers
(operations/tiers) define what each of these means for their hosts.
"""

import threading
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from bulkhead.cluster import ledger
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.etcd import Etcd
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import CancelledError, Error, FailedError, RefusedError
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.service import DRAINING, STATUS, Report, Service
from bulkhead.operations.skeleton.stop import stoppable
from bulkhead.terminal import screen

RETURNED = "returned"
# A bad package should fail first where it does the least harm. Unlisted tiers come before these.
ORDER = ("workers", "app_servers", "caches", "brokers", "databases", "filers", "load_balancers")
Claims = Mapping[str, list[str]]
Entries = Sequence[Mapping[str, Any]]  # of one operation


@dataclass(frozen=True)
class Action:
    """The work on each host."""

    verb: str  # for the screen: restart
    event: str  # for the ledger: restarted
    run: Callable[[str, Report], None]
    drains: bool = True  # False if `run` itself keeps the host's clients safe
    prepare: Callable[[str], None] = lambda _host: None  # while the host is in service
    repair: Callable[[str], None] = lambda _host: None  # completes a `run` that was interrupted


@dataclass(frozen=True)
class Plan:
    title: str
    hosts: Mapping[str, str]  # in order, each with its line in the plan
    action: Action
    services: Sequence[Service]  # in the order in which a host leaves them
    notes: Sequence[str] = ()
    left_out: Mapping[str, Claims] = field(default_factory=dict)  # by an earlier run: see left_out()
    details: Mapping[str, Any] = field(default_factory=dict)  # for the ledger


def past_operations(inventory: Inventory, connections: Connections) -> list[Entries]:
    """The ledger of all operators, oldest first."""
    return list(ledger.read(Etcd(inventory, connections)).values()) if inventory.hosts("databases") else []


def interrupted(inventory: Inventory, connections: Connections) -> dict[str, Claims]:
    return left_out(past_operations(inventory, connections), inventory.everyone)


def left_out(operations: Iterable[Entries], known: Container[str], by: str = "patch") -> dict[str, Claims]:
    """The known hosts that an operation took out of service and never put back. `by` ends its name."""
    hosts: dict[str, Claims] = {}
    for entry in (entry for entries in operations for entry in entries):
        name, host = entry["operation"], entry.get("host", "")
        if name.endswith(by) and entry["event"] == DRAINING and host in known:
            hosts[host] = entry["claims"]
        elif entry["event"] == RETURNED or name.startswith("host."):
            hosts.pop(host, None)
        elif name in ("drain", "undrain") and host in hosts:
            hosts[host] = {}  # the operator has taken the drain over
    return hosts


def services_for(host: str, services: Iterable[Service]) -> list[Service]:
    return [service for service in services if host in service.hosts]


def in_order(hosts: Sequence[str], services: Sequence[Service]) -> list[str]:
    """A host that is in several tiers takes its place in the last of them."""
    places: dict[str, tuple[int, int]] = {}
    for service in services:
        if service.group in ORDER and set(hosts).intersection(service.hosts):
            for position, host in enumerate(service.order()):
                places[host] = max(places.get(host, (-1, 0)), (ORDER.index(service.group), position))
    return sorted(hosts, key=lambda host: places.get(host, (-1, 0)))


def take_out(host: str, services: Sequence[Service], report: Report) -> None:
    """Takes a host out of all its tiers: first those that are clients of the others."""
    report.record(DRAINING, host=host, claims=report.claims)
    for service in services_for(host, services):
        service.leave(host, report)


def return_to_service(host: str, services: Sequence[Service], report: Report) -> None:
    """Returns a host to all its tiers. Each is healthy before its clients follow."""
    for service in reversed(services_for(host, services)):
        service.rejoin(host, report)
        service.wait_healthy(host)
    report.record(RETURNED, host=host)


def roll(operation: Operation, plan: Plan) -> bool:
    """Checks the plan, shows it, asks for confirmation, and runs it. Returns False after a dry run."""
    show(operation, plan)
    if not operation.confirm("Start?"):
        return False
    with (
        stoppable(operation.say, abortable=True) as stopping,
        operation.record(hosts=list(plan.hosts), **plan.details) as record,
    ):
        result = execute(operation, plan, record, stopping)
    operation.say(result)
    return True


def show(operation: Operation, plan: Plan) -> None:
    """Prints the plan. Raises RefusedError if a host cannot leave service."""
    notes = [*plan.notes, *_check(plan)]
    for host in plan.left_out:
        operation.say(f"An interrupted run may have left {host} out of service. It returns to service first.")
    if plan.hosts:
        operation.say(plan.title)
    width = max(map(len, plan.hosts), default=0)
    for host, line in plan.hosts.items():
        operation.say(f"  {host:{width}}  {line}".rstrip())
    for note in dict.fromkeys(notes):
        operation.say(note)


def execute(operation: Operation, plan: Plan, record: ledger.Record, stopping: threading.Event) -> str:
    """Runs a confirmed plan, and returns its result as text."""
    return _Run(operation, plan, record, stopping).run()


def _check(plan: Plan) -> list[str]:
    """Runs the gates of all hosts, so that a problem on the last host is found before the first changes."""
    notes = []
    for service in plan.services if plan.action.drains else ():
        hosts = [host for host in plan.hosts if host in service.hosts]
        if hosts:
            try:
                notes += service.check(hosts)
            except RefusedError:
                # The host that is put back first may be the cause. Each host's gates run again at its turn.
                if not any(host in service.hosts for host in plan.left_out):
                    raise
    return notes


class _Run:
    def __init__(self, operation: Operation, plan: Plan, record: ledger.Record, stopping: threading.Event):
        self._operation = operation
        self._plan = plan
        self._record = record
        self._stopping = stopping
        self._steps = screen.Steps(len(plan.left_out) + len(plan.hosts))
        self._done: list[str] = []
        self._out: str | None = None  # the host that may not be serving
        self._changed = False

    def run(self) -> str:
        try:
            for host, claims in self._plan.left_out.items():
                self._resume(host, claims)
            for host in self._plan.hosts:
                self._turn(host)
            worked = {*self._plan.left_out, *self._done}
            results = [
                service.finish(self._report(""))
                for service in self._plan.services
                if worked.intersection(service.hosts)
            ]
        except KeyboardInterrupt:
            raise self._stopped(CancelledError, "Stopped (Ctrl-C).", "") from None
        except Error as error:
            if isinstance(error, RefusedError) and not self._changed:
                raise
            kind = CancelledError if isinstance(error, CancelledError) else FailedError
            raise self._stopped(kind, error.message, error.hint) from None
        return " ".join([f"Done: {listed(self._done or self._plan.left_out)}.", *filter(None, results)])

    def _resume(self, host: str, claims: Claims) -> None:
        self._steps.step("return to service", host=host)
        self._out, self._changed = host, True
        self._plan.action.repair(host)
        return_to_service(host, self._plan.services, self._report(host, claims))
        self._out = None

    def _turn(self, host: str) -> None:
        action, services, report = self._plan.action, self._plan.services, self._report(host)
        self._check_signals()
        self._steps.step(action.verb, host=host)
        action.prepare(host)
        if action.drains:
            for service in services_for(host, services):
                service.require_spare(host)
            self._out, self._changed = host, True
            take_out(host, services, report)
            if not self._stopping.is_set():
                action.run(host, report)
                self._finished(host)
            return_to_service(host, services, report)
        else:
            self._out = host
            try:
                action.run(host, report)
            except RefusedError:
                self._out = None
                raise
            self._changed = True
            for service in services_for(host, services):
                service.wait_healthy(host)
            self._finished(host)
        self._out = None
        report("is in service")
        if host not in self._done:
            raise KeyboardInterrupt

    def _finished(self, host: str) -> None:
        self._done.append(host)
        self._record(self._plan.action.event, host=host)

    def _check_signals(self) -> None:
        if self._stopping.is_set():
            raise KeyboardInterrupt

    def _report(self, host: str, claims: Claims | None = None) -> Report:
        return Report(host, partial(self._steps.note, host=host), self._record, dict(claims or {}))

    def _stopped(self, kind: type[Error], reason: str, hint: str) -> Error:
        """An error with the operation's progress and the command that resumes it."""
        out = self._out
        done = [host for host in self._done if host != out]
        remaining = [host for host in self._plan.hosts if host not in done]
        lines = [reason, f"Done: {listed(done)}. Not done: {listed(remaining)}."]
        hints = [hint or STATUS]
        if out is not None:
            lines.append(f"{out} may be out of service. A command that was started there keeps running.")
            hints += [
                service.abandon(out, self._operation.say)
                for service in reversed(services_for(out, self._plan.services))
            ]
        hints.append(f"Continue: {self._plan.details.get('command', self._operation.command)}")
        return kind("\n  ".join(lines), hint="\n  ".join(dict.fromkeys(filter(None, hints))))
