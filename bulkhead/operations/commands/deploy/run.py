"""`bulkhead deploy` and `bulkhead rollback`: plan -> show -> confirm -> act -> verify -> record."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.traffic import unix_now
from bulkhead.config.description.forms import GitRef
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.config.schema import Model, problems_with
from bulkhead.errors import (
    Error,
    PartialError,
    SettingsError,
    escaped,
)
from bulkhead.operations.commands.deploy import certificates, left_out, prune
from bulkhead.operations.commands.deploy.judge.judge import Judge
from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK, DeployPlan
from bulkhead.operations.commands.deploy.prepare import Preparation, prepare
from bulkhead.operations.commands.deploy.progress import (
    Progress,
)
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.commands.deploy.rollout import Rollout
from bulkhead.operations.commands.deploy.settings import settings_of
from bulkhead.operations.commands.deploy.timeline import svg
from bulkhead.operations.releases.store import live_release
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.stop import stoppable
from bulkhead.operations.tiers.workers.cluster import RealWorkerCluster, wait_counted
from bulkhead.terminal import live
from bulkhead.terminal.live import as_json
from bulkhead.terminal.text import plural

Say = Callable[[str], None]


class _Ref(Model):
    ref: GitRef


def to_screen(line: str) -> None:
    print(escaped(line), flush=True)


def operate(
    inventory: Inventory, connections: Connections, request: DeployRequest, say: Say = to_screen
) -> None:
    began = unix_now()
    _require_valid(inventory, request)
    skipped = left_out.parse(inventory, request.skip)

    def say_line(line: str) -> None:
        say(as_json("line", text=line) if request.as_json else line)

    operation = Operation(
        inventory, _name(request), request.yes, request.dry_run, kind=request.operation, say=say_line
    )
    with operation.locked(connections, exempt=skipped) as actions:
        prepared = prepare(inventory, connections, actions, request, say_line)
        plan = prepared.plan
        operation = replace(operation, kind=plan.operation)  # a resumed run may be a rollback
        for line in prepared.warnings():
            say_line(line)
        if prepared.nothing_to_do:
            operation.has_nothing_to_do(
                f"Release {plan.target.id} is already deployed to {plural(len(plan.nodes), 'host')}. "
                "Nothing was changed.",
                release=plan.target.id,
            )
            if not request.dry_run:
                _wrap_up(operation, connections, plan, skipped)
            return
        prepared.require_sound()
        for line in prepared.lines(connections):
            say_line(line)
        if not operation.confirm(_question(plan, inventory.environment_name)):
            return
        judge = Judge(
            prepared.inventory,
            connections,
            actions,
            prepared.application,
            plan,
            prepared.settings,
            since=began,
        )
        try:
            rollout = _act(
                operation, prepared, judge, live.View(list(plan.nodes), say=say, as_json=request.as_json)
            )
        except PartialError:  # the release is live
            live_release.record(inventory, connections, plan.target.id, say_line)
            raise
        if plan.is_first and not skipped and prepared.application.queues and inventory.hosts("workers"):
            wait_counted(RealWorkerCluster(inventory, connections, actions))  # or `status` reports an outage
        _wrap_up(operation, connections, plan, skipped)
        prune.here(store_of(inventory), prune.spared(plan), prepared.settings.keep_releases, say_line)
        _conclude(rollout, unix_now() - began, say_line)


def _require_valid(inventory: Inventory, request: DeployRequest) -> None:
    """Before the lock is taken."""
    if request.resume and request.release:
        raise SettingsError(
            f"--resume continues the interrupted deploy, so it takes no release ({request.release}).",
            hint="Omit --resume or the release.",
        )
    settings_of(inventory, request.options or {})
    if request.ref and (problems := problems_with(_Ref, {"ref": request.ref}, "")):
        raise SettingsError(f"--ref {problems[0].what}.", hint="Example: --ref v1.4")
    if request.source and not Path(request.source).is_dir():
        raise SettingsError(f"--source {request.source} is not a directory.", hint="Name your checkout.")


def _name(request: DeployRequest) -> str:
    if request.keeps_release:
        return "settings.apply"
    return " ".join(filter(None, [request.operation, request.release, request.resume and "--resume"]))


def _question(plan: DeployPlan, environment: str) -> str:
    if plan.keeps_release:
        return f"Restart {plan.target.id} in {environment} with these settings?"
    if plan.operation == DEPLOY:
        return f"Deploy {plan.target.id} to {environment}?"
    return f"Roll back {environment} to {plan.target.id}?"


def _act(operation: Operation, prepared: Preparation, judge: Judge, view: live.View) -> Rollout:
    plan, started = prepared.plan, unix_now()
    with (
        stoppable(view.say) as stopping,
        operation.record(**prepared.entry()) as record,
        prepared.known.recorded(record),
        view,
        judge.following(view.say, view.traffic, stopping),
    ):
        progress = Progress(plan, view, record)
        rollout = Rollout(
            plan, prepared.settings, prepared.cluster, judge, progress, stopping, prepared.marker
        )
        try:
            rollout.run()
        finally:
            _draw(operation.inventory, progress, judge, started)
    return rollout


def _wrap_up(
    operation: Operation, connections: Connections, plan: DeployPlan, skipped: Sequence[str]
) -> None:
    """Also after a deploy that changed nothing."""
    inventory = operation.inventory
    with ThreadPoolExecutor(1) as background:
        recorded = background.submit(
            live_release.record, inventory, connections, plan.target.id, operation.say
        )
        if plan.operation == DEPLOY:
            certificates.renew(inventory.cluster, connections, skipped, operation.say)
    recorded.result()


def _conclude(rollout: Rollout, seconds: float, say: Say) -> None:
    """Raises PartialError if the release that is now live fails."""
    plan, judge = rollout.plan, rollout.judge
    if problems := [*rollout.progress.problems, *judge.still_failing()]:
        details = "".join(f"\n  {problem}" for problem in problems)
        raise PartialError(
            f"Release {plan.target.id} is live, but it fails:{details}{rollout.out_of_service()}"
            f"\n  {judge.summary()}",
            hint="See why with `bulkhead logs --errors`. Then deploy a fix, or another release from: "
            + plan.command_line("releases"),
        )
    outcome = "Rolled back to {} on" if plan.operation == ROLLBACK else "Deployed {} to"
    outcome = "Restarted {} on" if plan.keeps_release else outcome
    hosts = plural(len(plan.nodes), "host")
    say(f"{outcome.format(plan.target.id)} {hosts} in {seconds:.0f} s.{rollout.out_of_service()}")
    if summary := judge.summary():
        say(summary)


def _draw(inventory: Inventory, progress: Progress, judge: Judge, started: float) -> None:
    plan, say = progress.plan, progress.say
    title = f"{inventory.environment_name}: {plan.operation} {plan.target.id}"
    folder = store_of(inventory) / prune.TIMELINES
    try:
        folder.mkdir(parents=True, exist_ok=True)
        stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(started))
        file = folder / f"{stamp}-{plan.operation}-{plan.target.id}.svg"
        file.write_text(svg(title, progress.events, judge.seconds(), started, unix_now()))
    except (OSError, Error) as error:
        say(f"Could not write the timeline: {error}")
    else:
        say(f"Timeline: {file}")
