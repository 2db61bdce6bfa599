"""Tracks which hosts are switched, failed or out of service. Shows, records and summarizes that state."""

from __future__ import annotations

import math
import re
import threading
from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import Any, Protocol

from bulkhead.cluster.ledger import Record
from bulkhead.cluster.traffic import unix_now
from bulkhead.operations.commands.deploy.judge.watch import ServicePeriod, TrafficWatch
from bulkhead.operations.commands.deploy.node import Exposure, NodeFailure, Switcher
from bulkhead.operations.commands.deploy.plan import ROLLBACK, DeployPlan
from bulkhead.operations.commands.deploy.timeline import STATES, Event
from bulkhead.operations.tiers.application.cluster import DeployCluster
from bulkhead.terminal.text import plural

OUTPUT_CHARACTERS = 2000  # of a migration's output and of a failure's reason, in the ledger
SHOWN = {"swapping": "swapped in place", "deadline": "drain deadline over", "waiting": "drained"}


class ProgressView(Protocol):
    """The screen, as terminal/live.py draws it."""

    def step(self, number: int, total: int, where: str, what: str) -> None: ...

    def node(
        self, host: str, release: str | None = None, state: str | None = None, sessions: int | None = None
    ) -> None: ...

    def say(self, line: str) -> None: ...


class Progress:
    """Thread-safe."""

    def __init__(
        self,
        plan: DeployPlan,
        cluster: DeployCluster,
        watch: TrafficWatch,
        view: ProgressView,
        record: Record,
        stopping: threading.Event,
        *,
        answered_seconds: float,
    ) -> None:
        self.plan = plan
        self.switcher = Switcher(
            cluster, self.report, stopping, watch.unanswered, answered_seconds=answered_seconds
        )
        self._watch, self._view, self._record = watch, view, record
        self._lock = threading.RLock()
        self.step = 0
        self.events: list[Event] = []
        started = unix_now()
        # When each host was switched. Includes the hosts of the interrupted run that this one continues.
        self.switched = {
            host: started
            for host, node in plan.nodes.items()
            if node.current == plan.target.id != plan.before.get(host)
            and plan.rollback_target(node) is not None
        }
        self.switcher.exposures += [
            Exposure(host, plan.target.id, since) for host, since in self.switched.items()
        ]
        self.failed: dict[str, str] = dict(plan.lost)  # with the reason
        self.broken_pages: Sequence[str] = ()
        self.not_serving: set[str] = set(plan.lost)
        self.marker: Callable[[str, Collection[str]], list[str]] | None = None  # left_out.Marker
        self._catching_up: list[str] = []
        self.migrations = list(plan.ran)
        # During a rollback, a drained host may have the bad release, which `bulkhead undrain` would expose.
        self.going_back = plan.operation == ROLLBACK

    def say(self, line: str) -> None:
        self._view.say(line)

    def next_step(self, where: str, what: str) -> None:
        with self._lock:
            self.step += 1
            step = self.step
        self._view.step(step, self.plan.steps, where, what)

    def write(self, event: str, **fields: Any) -> None:
        """Writes an entry to the ledger."""
        self._record(event, step=self.step, steps=self.plan.steps, **fields)

    def report(self, host: str, state: str, **fields: Any) -> None:
        """Reports a host's new state to the ledger, the screen and the timeline."""
        with self._lock:
            if state in STATES:
                self.events.append(Event(unix_now(), host, state))
            if state != "waiting":
                self.write(state, host=host, **fields)
        self._view.node(host, fields.get("release"), SHOWN.get(state, state), fields.get("sessions"))

    def fail(self, failure: NodeFailure, *, switched: bool = False) -> None:
        """`switched`: the host runs the new release, so it may have to roll back."""
        with self._lock:
            self.failed[failure.host] = failure.reason
            if not failure.serves:
                self.not_serving.add(failure.host)
            if not switched:
                self.switched.pop(failure.host, None)
        self._view.say(f"FAILED {failure.host}")  # the final message has the cause
        self.write(
            "failure", host=failure.host, said=failure.reason[-OUTPUT_CHARACTERS:], serves=failure.serves
        )

    def show(self, host: str, state: str) -> None:
        """Updates the screen only."""
        self._view.node(host, state=state)

    def went_back(self, host: str, release: str) -> None:
        with self._lock:
            self.switched.pop(host, None)
            self.not_serving.discard(host)
        self.report(host, "rolled back", release=release)

    def mark_left_out(self, live_release: str) -> None:
        if self.marker:
            self._catching_up = self.marker(live_release, self.failed)

    def sweep(self) -> None:
        # An unreachable host stays drained: when it returns, its release will differ from the others'.
        self.switcher.sweep({mark for mark in self.plan.own if mark[0] in self.plan.nodes})

    # --- parts of the final message ------------------------------------------------------------------------

    def failures(self) -> str:
        """Each cause once, with the hosts that it affects."""
        by_cause: dict[str, list[str]] = {}
        for host, reason in self.failed.items():
            by_cause.setdefault(re.sub(r"\n *Full output: .*", "", reason.replace(host, "")), []).append(host)
        causes = (f"{', '.join(hosts)}: {self.failed[hosts[0]]}" for hosts in by_cause.values())
        return "".join(f"\n  {line}" for line in (*causes, *self.broken_pages))

    def lost_requests(self) -> tuple[int, int]:
        """Returns the failed and the total number of requests that reached the new release, including on
        hosts that have since rolled back."""
        periods = []
        until: dict[str, float] = {}
        for exposure in reversed(self.switcher.exposures):
            if exposure.release == self.plan.target.id:
                end = until.get(exposure.host, math.inf)
                periods.append(ServicePeriod(exposure.host, exposure.since, end))
            until[exposure.host] = exposure.since
        return self._watch.lost(periods)

    def cost(self) -> str:
        lost, total = self.lost_requests()
        return f"\n  {traffic_summary(self.plan, lost, total)}" if total else ""

    def migrations_that_stay(self) -> str:
        if not self.migrations:
            return ""
        lines = "".join(f"\n    {line}" for line in self.migrations)
        return f"\n  These migrations were not reverted:{lines}"

    @property
    def next_command(self) -> str:
        command_line = self.plan.command_line
        return command_line("rollback") if self.going_back else command_line("deploy", "--resume")

    def out_of_service(self) -> str:
        """Returns a line for each host that is out of service, with the command that restores it."""
        drained = self.switcher.left_drained
        undrain = partial(self.plan.command_line, "undrain")
        lines = [
            f"NOT SERVING {host}: {self.next_command if self.going_back else undrain(host)}"
            for host in sorted(drained)
        ]
        idle = sorted(self.not_serving.difference(drained, self._catching_up))
        lines += [
            f"NOT SERVING {host}: find the cause with `bulkhead status`, then run: {self.next_command}"
            for host in idle
            if self.plan.before.get(host)
        ]
        if empty := [host for host in idle if not self.plan.before.get(host)]:
            lines.append(f"NOT SERVING {', '.join(empty)}: no earlier release")
        outlook = "When it reaches the others, it catches up before it serves again."
        if not self.going_back and any(node.changed_settings for node in self.plan.nodes.values()):
            outlook = "It lacks the new settings. When it is back, run: bulkhead converge"
        lines += [f"Left out {host}. {outlook}" for host in self._catching_up]
        lines += [
            f"{lb} missed the undrain of {host}, and may still have it drained. Once {lb} is reachable, run: "
            f"{undrain(host)}"
            for lb, hosts in sorted(self.switcher.left_on.items())
            for host in sorted(hosts)
        ]
        lines += [
            f"{host} was drained by an operator, and stays drained. To undo: {undrain(host)}"
            for host in sorted(self.plan.held)
        ]
        return "".join(f"\n  {line}" for line in lines)


def traffic_summary(plan: DeployPlan, failed: int, total: int) -> str:
    release = "the restored release" if plan.operation == ROLLBACK else "the new release"
    if not total:
        return f"No requests have reached {release} yet."
    return f"{plural(total, 'request')} reached {release}; {failed or 'none'} failed."


def names(hosts: Sequence[str]) -> str:
    """The hosts, or their number if there are many."""
    return ", ".join(hosts) if len(hosts) <= 4 else f"{len(hosts)} hosts"
