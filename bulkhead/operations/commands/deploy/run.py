"""`bulkhead deploy` and `bulkhead rollback`: plan -> show -> confirm -> act -> verify -> record.

`Run` uploads the release, migrates, and switches the hosts in batches (node.py).
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TypeVar

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.ledger import Record
from bulkhead.cluster.traffic import Traffic, unix_now
from bulkhead.config.command_line import CommandLine
from bulkhead.config.description.forms import GitRef
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.config.problem import listed
from bulkhead.config.schema import Model, problems_with
from bulkhead.errors import (
    FATAL,
    CancelledError,
    Error,
    FailedError,
    HeldError,
    PartialError,
    SettingsError,
    escaped,
)
from bulkhead.operations.commands.deploy import certificates, left_out, prune
from bulkhead.operations.commands.deploy.judge import outside, visit
from bulkhead.operations.commands.deploy.judge.bake import Bake
from bulkhead.operations.commands.deploy.judge.watch import TrafficWatch
from bulkhead.operations.commands.deploy.node import NodeFailure, in_parallel
from bulkhead.operations.commands.deploy.plan import DEPLOY, DeployPlan
from bulkhead.operations.commands.deploy.prepare import Preparation, prepare
from bulkhead.operations.commands.deploy.progress import (
    OUTPUT_CHARACTERS,
    Progress,
    ProgressView,
    names,
    traffic_summary,
)
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.commands.deploy.rollback import Rollback
from bulkhead.operations.commands.deploy.settings import Settings, settings_of
from bulkhead.operations.commands.deploy.timeline import svg
from bulkhead.operations.releases.migrations import that_ran
from bulkhead.operations.releases.store import live_release
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.stop import StoppedError, stoppable
from bulkhead.operations.tiers.application.cluster import DeployCluster
from bulkhead.operations.tiers.application.hosts import AppNode
from bulkhead.operations.tiers.workers.cluster import RealWorkerCluster, wait_counted
from bulkhead.terminal import live
from bulkhead.terminal.live import as_json
from bulkhead.terminal.text import plural

# Schedulers can switch in parallel: the new one starts before the old one stops, and only one is active.
SCHEDULERS_AT_ONCE = 3

Say = Callable[[str], None]
T = TypeVar("T")


class _Ref(Model):
    ref: GitRef


def _continue_or_back(command_line: CommandLine) -> str:
    return f"To continue: {command_line('deploy', '--resume')}. To roll back: {command_line('rollback')}"


def _fix_and_deploy(command_line: CommandLine) -> str:
    return f"Fix the cause, then run: {command_line('deploy')}"


def to_screen(line: str) -> None:
    print(escaped(line), flush=True)


def operate(
    inventory: Inventory, connections: Connections, request: DeployRequest, say: Say = to_screen
) -> None:
    if request.resume and request.release:
        raise SettingsError(
            f"--resume continues the interrupted deploy, so it takes no release ({request.release}).",
            hint="Omit --resume or the release.",
        )
    settings_of(inventory, request.options or {})  # an invalid option is an error before the lock is taken
    if request.ref and (problems := problems_with(_Ref, {"ref": request.ref}, "")):
        raise SettingsError(f"--ref {problems[0].what}.", hint="Example: --ref v1.4")
    if request.source and not Path(request.source).is_dir():
        raise SettingsError(f"--source {request.source} is not a directory.", hint="Name your checkout.")
    skipped = left_out.parse(inventory, request.skip)
    name = " ".join(
        filter(None, [request.operation, request.release, "--resume" if request.resume else None])
    )

    def say_line(line: str) -> None:
        say(as_json("line", text=line) if request.as_json else line)

    operation = Operation(inventory, name, request.yes, request.dry_run, kind=request.operation, say=say_line)
    with operation.locked(connections, exempt=skipped) as actions:
        prepared = prepare(inventory, connections, actions, request, say_line)
        plan = prepared.plan
        operation = replace(operation, kind=plan.operation)  # a resumed run may be a rollback

        def finish() -> None:
            live_release.record(inventory, connections, plan.target.id, say_line)
            if plan.operation == DEPLOY:
                certificates.renew(inventory.cluster, connections, skipped, say_line)

        for line in prepared.warnings():
            say_line(line)
        if prepared.nothing_to_do:
            operation.has_nothing_to_do(
                f"Release {plan.target.id} is already deployed to {plural(len(plan.nodes), 'host')}. "
                "Nothing was changed.",
                release=plan.target.id,
            )
            if not request.dry_run:
                finish()
            return
        prepared.require_sound()
        for line in prepared.lines(connections):
            say_line(line)
        if operation.confirm(_question(plan, inventory.environment_name)):
            traffic = Traffic(prepared.inventory, connections) if prepared.cluster.has_balancers else None
            view = live.View(list(plan.nodes), say=say, as_json=request.as_json)
            try:
                act(operation, prepared, traffic, view)
            except PartialError:  # the release is live
                live_release.record(inventory, connections, plan.target.id, say_line)
                raise
            is_first = not skipped and not any(plan.before.values())
            if is_first and prepared.application.queues and inventory.hosts("workers"):
                wait_counted(
                    RealWorkerCluster(inventory, connections, actions)
                )  # or `status` reports an outage
            finish()


def _question(plan: DeployPlan, environment: str) -> str:
    if plan.operation == DEPLOY:
        return f"Deploy {plan.target.id} to {environment}?"
    return f"Roll back {environment} to {plan.target.id}?"


def act(operation: Operation, prepared: Preparation, traffic: Traffic | None, view: live.View) -> None:
    """Runs the plan, checks the result from outside, and removes old releases."""
    inventory, plan, settings = operation.inventory, prepared.plan, prepared.settings
    pages = visit.of_site(prepared.inventory, prepared.application) if plan.operation == DEPLOY else None
    if pages and any(plan.before.values()):
        pages.before()
    if traffic:
        traffic.start()
    watch = TrafficWatch(traffic, prepared.cluster.pools)
    started = unix_now()
    with (
        stoppable(view.say) as stopping,
        operation.record(**prepared.entry()) as record,
        view,
        watch.followed(view.traffic),
    ):
        run = Run(plan, settings, prepared.cluster, watch, view, record, stopping, prepared.marker)
        try:
            run.run()
            view.step(
                plan.steps - bool(plan.after),
                plan.steps,
                "from outside",
                f"verify that every application server serves {plan.target.id}",
            )
            try:
                outside.prove(
                    prepared.inventory, prepared.application, plan, view.say, prepared.cluster.verify_release
                )
            except FailedError as error:
                raise FailedError(f"{error.message}{run.ends()}", hint=error.hint) from None
            if pages and (broken := pages.after(view.say)):
                run.reject(broken)
            prune.after(prepared.cluster, plan, settings.keep_releases, view.say)
            run.finish()
        finally:
            _draw(inventory, plan, run, watch, started, view.say)
    prune.here(store_of(inventory), prune.spared(plan), settings.keep_releases, operation.say)
    outcome = (
        f"Deployed {plan.target.id} to" if plan.operation == DEPLOY else f"Rolled back to {plan.target.id} on"
    )
    operation.say(f"{outcome} {plural(len(plan.nodes), 'host')} in {unix_now() - started:.0f} s.{run.ends()}")
    if traffic:
        operation.say(traffic_summary(plan, *run.lost()))


def _draw(
    inventory: Inventory, plan: DeployPlan, run: Run, watch: TrafficWatch, started: float, say: Say
) -> None:
    title = f"{inventory.environment_name}: {plan.operation} {plan.target.id}"
    folder = store_of(inventory) / prune.TIMELINES
    try:
        folder.mkdir(parents=True, exist_ok=True)
        stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(started))
        file = folder / f"{stamp}-{plan.operation}-{plan.target.id}.svg"
        file.write_text(svg(title, run.events, watch.seconds(), started, unix_now()))
    except (OSError, Error) as error:
        say(f"Could not write the timeline: {error}")
    else:
        say(f"Timeline: {file}")


class OverBudgetError(Exception):
    """More hosts failed than --max-failed allows."""


class Run:
    """Rolls the plan's release out to its hosts."""

    def __init__(
        self,
        plan: DeployPlan,
        settings: Settings,
        cluster: DeployCluster,
        watch: TrafficWatch,
        view: ProgressView,
        record: Record,
        stopping: threading.Event,
        marker: Callable[[str, Collection[str]], list[str]] | None = None,
    ) -> None:
        self._plan, self._settings, self._cluster, self._stopping = plan, settings, cluster, stopping
        self._progress = Progress(
            plan, cluster, watch, view, record, stopping, answered_seconds=min(5.0, settings.bake_seconds)
        )
        self._progress.marker = marker
        self._switcher = self._progress.switcher
        self._bake = Bake(settings, cluster, watch, self._progress, stopping)
        self._rollback = Rollback(self._progress)
        self.events = self._progress.events

    def lost(self) -> tuple[int, int]:
        return self._progress.lost_requests()

    def ends(self) -> str:
        return self._progress.out_of_service()

    def run(self) -> None:
        """Returns if all hosts have the release. Otherwise raises an error that describes the cluster's
        state."""
        progress, target = self._progress, self._plan.target.id
        try:
            try:
                self._forward()
                progress.mark_left_out(target)
                progress.sweep()
            except OverBudgetError:
                self._end_over_budget()
            except FATAL:
                raise
            except FailedError as error:
                progress.sweep()
                failures = "" if progress.failures() in error.message else progress.failures()
                raise FailedError(f"{error.message}{failures}{self.ends()}", hint=error.hint) from None
        except StoppedError:
            self._bake.steering.stop()
            progress.sweep()
            raise CancelledError(
                f"Stopped (Ctrl-C) at step {progress.step} of {self._plan.steps}. Switched: "
                f"{listed(progress.switched)}. The cluster stays up.{progress.failures()}{self.ends()}",
                hint=_continue_or_back(self._plan.command_line),
            ) from None
        except FATAL as error:
            error.message += f"\n  Stopped at step {progress.step} of {self._plan.steps}."
            error.message += progress.failures() + self.ends()
            error.args = (error.message,)
            raise
        if progress.failed:
            raise PartialError(
                f"Release {target} is on all hosts except {listed(progress.failed)}:"
                f"{progress.failures()}{progress.cost()}{self.ends()}",
                hint=f"Fix them, then run: {progress.next_command}",
            )
        if self._switcher.left_drained:
            raise FailedError(
                f"Release {target} is on all hosts, but some could not be undrained:{self.ends()}",
                hint="Check the load balancers: bulkhead status",
            )

    def reject(self, broken_pages: Sequence[str]) -> None:
        """Fails a release that all hosts run already. Always raises."""
        self._progress.broken_pages = broken_pages
        self._end_over_budget()

    def finish(self) -> None:
        """Runs the application's `after`, once. Its failure is reported, and rolls nothing back."""
        progress, plan = self._progress, self._plan
        if not plan.after:
            return
        host = plan.after_on
        progress.step = plan.steps - 1  # the check from outside
        progress.next_step(host, " ".join(plan.after))
        progress.write("finishing", host=host)
        try:
            output = self._cluster.after(host, plan.target.id, plan.after).strip()
        except FATAL:
            raise
        except FailedError as error:
            raise PartialError(
                f"Release {plan.target.id} is deployed and stays live, but its `after` command failed:"
                f"\n  {error.message}",
                hint=f"Fix the cause, then retry it: {plan.command_line('deploy', '--resume')}",
            ) from None
        for line in output.splitlines():
            progress.say(f"  {line}")
        progress.write("finished", host=host, said=output[-OUTPUT_CHARACTERS:])

    def _forward(self) -> None:
        self._stage()
        self._configure()
        self._migrate()
        failed = self._progress.failed
        for number, batch in enumerate(self._plan.batches, 1):
            self._progress.write(
                "batch", name=batch.name, number=number, of=len(self._plan.batches), nodes=list(batch.hosts)
            )
            nodes = [self._plan.nodes[host] for host in batch.hosts if host not in failed]
            self._in_groups(self._switch, nodes, batch.at_once)
            if batch.pools and self._settings.bake_seconds:
                judged = self._bake.run(batch)
                self._require_budget()
                for host in judged:
                    if host in failed:
                        self._rollback.switch_back(host)
        width = max([SCHEDULERS_AT_ONCE, *(batch.at_once for batch in self._plan.batches if not batch.pools)])
        schedulers = [host for host in self._plan.beats if host not in failed]
        self._in_groups(self._switch_scheduler, schedulers, width)

    def _stage(self) -> None:
        """Uploads the archive to the hosts that lack it."""
        progress = self._progress
        hosts = [host for host in self._plan.to_stage if host not in progress.failed]
        if not hosts:
            return
        progress.next_step(names(hosts), f"receive {self._plan.target.id}")
        for host, result in self._cluster.send(hosts, progress.say).items():
            if isinstance(result, FATAL):
                raise result
            if isinstance(result, Error):
                progress.fail(NodeFailure(host, result.reason, serves=True))
        progress.write("staged", nodes=[host for host in hosts if host not in progress.failed])
        self._require_budget("none was switched")

    def _configure(self) -> None:
        """Uploads the settings, and checks them on one application server."""
        progress, plan = self._progress, self._plan
        hosts = [host for host in plan.hosts if host not in progress.failed]
        for host, result in self._cluster.configure(hosts, plan.target.id).items():
            if isinstance(result, FATAL):
                raise result
            if isinstance(result, Error):
                progress.fail(NodeFailure(host, result.reason, serves=True))
        self._require_budget("none was switched")
        servers = [host for host in hosts if plan.nodes[host].has_pools and host not in progress.failed]
        if servers and plan.operation == DEPLOY:
            self._check_stop()
            self._cluster.check(servers[0], plan.target.id, progress.say)

    def _migrate(self) -> None:
        if not self._plan.migrate:
            return
        self._check_stop()
        progress = self._progress
        hosts = [host for host in (self._plan.migrate_on, *self._plan.hosts) if host not in progress.failed]
        if not hosts:
            raise FailedError(
                f"No host received the release:{progress.failures()}",
                hint=_fix_and_deploy(self._plan.command_line),
            )
        host = hosts[0]
        progress.next_step(host, " ".join(self._plan.migrate))
        progress.write("migrating", host=host)
        try:
            output = self._cluster.migrate(host, self._plan.target.id).strip()
        except FATAL:
            raise
        except FailedError as error:
            raise FailedError(f"{error.message}\n  No host was switched.", hint=error.hint) from None
        for line in output.splitlines():
            progress.say(f"  {line}")
        progress.write("migrated", host=host, said=output[-OUTPUT_CHARACTERS:])
        progress.migrations += that_ran(output)

    def _in_groups(self, act: Callable[[T], None], targets: Sequence[T], at_once: int) -> None:
        """Acts on `at_once` hosts at a time. If too many fail, the current group finishes and no other
        starts."""
        for start in range(0, len(targets), at_once):
            self._check_stop()
            in_parallel(act, targets[start : start + at_once])
            self._require_budget()

    def _switch(self, node: AppNode) -> None:
        progress = self._progress
        held = node.host in self._plan.held
        progress.next_step(node.host, f"switch to {self._plan.target.id}")
        try:
            self._switcher.switch(node, self._plan.target, held=held, later=node.later)
        except FATAL:
            raise
        except FailedError as error:
            before = self._plan.rollback_target(node)
            progress.fail(self._switcher.restore(node, before, error, held=held))
        else:
            since = [exposure.since for exposure in self._switcher.exposures if exposure.host == node.host]
            progress.switched[node.host] = since[-1] if since else unix_now()

    def _switch_scheduler(self, host: str) -> None:
        progress = self._progress
        progress.next_step(host, f"switch {self._plan.nodes[host].last} to {self._plan.target.id}")
        try:
            self._cluster.switch(host, self._plan.target)
        except FATAL:
            raise
        except FailedError as error:
            # Its queues have the new release already, so the host must roll back.
            progress.fail(NodeFailure(host, error.reason, serves=True), switched=True)
        else:
            progress.write("scheduler", host=host)

    def _require_budget(self, state: str = "") -> None:
        progress = self._progress
        if len(progress.failed) > self._settings.max_failed:
            if state and not progress.switched:
                raise FailedError(
                    f"Too many hosts failed, and {state}:{progress.failures()}",
                    hint=_fix_and_deploy(self._plan.command_line),
                )
            raise OverBudgetError

    def _end_over_budget(self) -> None:
        """Rolls back, or stops in place with `--on-failure hold`."""
        if self._plan.operation == DEPLOY and self._settings.on_failure != "hold":
            self._rollback.run()
        self._bake.steering.stop()
        progress = self._progress
        progress.sweep()
        progress.write("held", nodes=list(progress.switched))
        raise HeldError(
            f"Release {self._plan.target.id} failed:{progress.failures()}{progress.cost()}\n"
            f"  The {self._plan.operation} is on hold. Switched: "
            f"{listed(progress.switched)}.{self.ends()}",
            hint=_continue_or_back(self._plan.command_line),
        )

    def _check_stop(self) -> None:
        if self._stopping.is_set():
            raise StoppedError
