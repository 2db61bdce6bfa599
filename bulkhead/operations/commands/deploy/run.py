"""`bulkhead deploy` and `bulkhead rollback`: plan -> show -> confirm -> act -> verify -> record."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.traffic import unix_now
from bulkhead.config.description.forms import GitRef
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.config.schema import Model, problems_with
from bulkhead.errors import Error, PartialError, SettingsError, escaped
from bulkhead.operations.commands.deploy import certificates, left_out, prune
from bulkhead.operations.commands.deploy.examine import examined, require_consent
from bulkhead.operations.commands.deploy.judge.judge import Judge
from bulkhead.operations.commands.deploy.migrate import Migrator
from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK, DeployPlan
from bulkhead.operations.commands.deploy.prepare import Preparation, prepare
from bulkhead.operations.commands.deploy.progress import Progress
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.commands.deploy.rollout import Rollout
from bulkhead.operations.commands.deploy.settings import settings_of
from bulkhead.operations.commands.deploy.timeline import svg
from bulkhead.operations.commands.deploy.undo import Undo
from bulkhead.operations.releases.store import live_release
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.stop import stoppable
from bulkhead.operations.tiers.workers.cluster import WorkerCluster, wait_counted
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
                _record(operation, connections, prepared)
                if plan.operation == DEPLOY and not _renew(operation, connections, prepared):
                    raise certificates.not_renewed()
            return
        prepared.require_sound()
        prepared = examined(prepared, say_line)
        for line in prepared.lines(connections):
            say_line(line)
        require_consent(prepared.plan, prepared.request)
        if operation.confirm(_question(plan, inventory.environment_name)):
            view = live.View(list(plan.nodes), say=say, as_json=request.as_json)
            _act(operation, connections, actions, prepared, view, began)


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
    return " ".join(filter(None, [request.operation, request.release, "--resume" * request.resume]))


def _question(plan: DeployPlan, environment: str) -> str:
    if plan.keeps_release:
        return f"Restart {plan.target.id} in {environment} with these settings?"
    if plan.operation == DEPLOY:
        return f"Deploy {plan.target.id} to {environment}?"
    return f"Roll back {environment} to {plan.target.id}?"


def _act(
    operation: Operation,
    connections: Connections,
    actions: Actions,
    prepared: Preparation,
    view: live.View,
    began: float,
) -> None:
    inventory, plan, settings, say = operation.inventory, prepared.plan, prepared.settings, operation.say
    judge = Judge(
        prepared.inventory,
        connections,
        actions,
        prepared.application,
        plan,
        settings,
        since=began,
        known=prepared.known,
    )
    started = unix_now()
    with (
        stoppable(view.say) as stopping,
        operation.record(**prepared.entry()) as record,
        prepared.known.recorded(record),
    ):
        progress = Progress(plan, view, record)
        marker = left_out.Marker(prepared.inventory, connections, actions, plan, prepared.host_settings)
        migrator = Migrator(plan, prepared.cluster, progress, marker, prepared.request.accept_data_loss)
        undo = Undo(plan, prepared.cluster, judge, progress, marker, migrator)
        rollout = Rollout(plan, settings, prepared.cluster, judge, progress, stopping, marker, migrator, undo)
        try:
            with view, judge.following(view.say, view.traffic, stopping):
                rollout.run()
        except PartialError:  # the release is live
            _record(operation, connections, prepared)
            raise
        finally:
            _draw(inventory, progress, judge, started)
        if plan.is_first and not plan.skipped and prepared.application.queues and inventory.hosts("workers"):
            wait_counted(WorkerCluster(inventory, connections, actions))  # or `status` reports an outage
        with ThreadPoolExecutor(1) as background:
            recorded = background.submit(_record, operation, connections, prepared)
            is_renewed = plan.operation != DEPLOY or _renew(operation, connections, prepared)
        recorded.result()
        prune.here(store_of(inventory), prune.spared(plan), settings.keep_releases, say)
        rollout.require_working()  # last, when it has had the most requests
    say(f"{_outcome(plan)} in {unix_now() - began:.0f} s.{progress.out_of_service()}")
    if summary := judge.summary():
        say(summary)
    if not is_renewed:
        raise certificates.not_renewed()


def _record(operation: Operation, connections: Connections, prepared: Preparation) -> None:
    """What is live: the release for a recovery, and the project's files for other checkouts."""
    live_release.record(operation.inventory, connections, prepared.plan.target.id, operation.say)
    if prepared.plan.operation == DEPLOY:
        prepared.checkout.record(operation.name, operation.say)


def _renew(operation: Operation, connections: Connections, prepared: Preparation) -> bool:
    return certificates.renew(operation.inventory.cluster, connections, prepared.skipped, operation.say)


def _outcome(plan: DeployPlan) -> str:
    release, hosts = plan.target.id, plural(len(plan.nodes), "host")
    if plan.operation == ROLLBACK:
        return f"Rolled back to {release} on {hosts}"
    return f"Restarted {release} on {hosts}" if plan.keeps_release else f"Deployed {release} to {hosts}"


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
