"""`bulkhead deploy` and `bulkhead rollback`: plan -> show -> confirm -> act -> verify -> record."""

import time
from collections.abc import Callable, Collection, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.traffic import unix_now
from bulkhead.config.description.forms import GitRef
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.config.role import is_deployer
from bulkhead.config.schema import Model, problems_with
from bulkhead.errors import Error, PartialError, SettingsError, escaped
from bulkhead.operations.commands.deploy import left_out, prune
from bulkhead.operations.commands.deploy.examine import final_plan, require_consent
from bulkhead.operations.commands.deploy.migrate import Migrator
from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK, DeployPlan
from bulkhead.operations.commands.deploy.prepare import Preparation, prepare
from bulkhead.operations.commands.deploy.progress import Progress
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.commands.deploy.rollout import Rollout
from bulkhead.operations.commands.deploy.settings import settings_of
from bulkhead.operations.commands.deploy.timeline import svg
from bulkhead.operations.commands.deploy.undo import Undo
from bulkhead.operations.commands.deploy.verification.verifier import Verifier
from bulkhead.operations.releases.build.run import with_source
from bulkhead.operations.releases.store import live_release
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.stop import stoppable
from bulkhead.operations.tiers import certificates
from bulkhead.operations.tiers.workers.cluster import WorkerCluster, wait_counted
from bulkhead.status.facts import VISITOR_PARTS, as_visitor, probe_hosts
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
    started = unix_now()
    _require_valid(inventory, request)
    skipped = left_out.parse(inventory, request.skip)
    operation = _operation(inventory, request, say)
    with operation.locked(connections, exempt=skipped, wait_seconds=request.wait_seconds) as actions:
        if request.wait_seconds:  # requests that failed during the wait say nothing about this release
            started = unix_now()
        if is_deployer():
            inventory = _without_vault(inventory, connections, skipped)
        prepared = prepare(inventory, connections, actions, request, operation.say)
        Deployment(operation, connections, actions, prepared, say, started).run()


class Deployment:
    """One deploy or rollback, from its draft plan to its last line. The caller holds the lock."""

    def __init__(
        self,
        operation: Operation,
        connections: Connections,
        actions: Actions,
        prepared: Preparation,
        output: Say,
        started: float,
    ) -> None:
        self._operation = replace(operation, kind=prepared.plan.operation)  # a resumed run may be a rollback
        self._inventory, self._say = operation.inventory, operation.say
        self._connections, self._actions, self._prepared = connections, actions, prepared
        self._output = output  # for the live view, which formats its own JSON
        self._started = started
        self._has_due_certificates = False

    def run(self) -> None:
        self._show(self._prepared.warnings())
        if self._prepared.nothing_to_do:
            self._finish_unchanged()
            return
        self._prepared.require_preconditions()
        self._examine_release()
        self._show(self._prepared.lines(self._connections))
        if self._confirm():
            self._apply()

    def _apply(self) -> None:
        view = live.View(list(self._plan.nodes), say=self._output, as_json=self._prepared.request.as_json)
        verifier = self._read_baseline()
        with self._recorded_rollout(verifier, view) as rollout:
            self._switch_hosts(rollout, view)
            self._wait_for_first_workers()
            self._record_and_renew()
            self._prune_store()
            rollout.require_working()  # last, when it has had the most requests
        self._show_outcome(rollout)
        self._require_renewed()

    @property
    def _plan(self) -> DeployPlan:
        return self._prepared.plan

    def _show(self, lines: Iterable[str]) -> None:
        for line in lines:
            self._say(line)

    def _finish_unchanged(self) -> None:
        release, hosts = self._plan.target.id, plural(len(self._plan.nodes), "host")
        self._operation.has_nothing_to_do(
            f"Release {release} is already deployed to {hosts}. Nothing was changed.", release=release
        )
        if not self._operation.dry_run:
            self._record_live_release()
            self._renew_certificates()
            self._require_renewed()

    def _examine_release(self) -> None:
        self._prepared = replace(self._prepared, plan=final_plan(self._prepared, self._say))

    def _confirm(self) -> bool:
        require_consent(self._plan, self._prepared.request)
        return self._operation.confirm(_question(self._plan, self._inventory.environment_name))

    def _read_baseline(self) -> Verifier:
        prepared = self._prepared
        return Verifier(
            prepared.inventory,
            self._connections,
            self._actions,
            prepared.application,
            prepared.plan,
            prepared.settings,
            since=self._started,
            known=prepared.state.known_warnings,
        )

    @contextmanager
    def _recorded_rollout(self, verifier: Verifier, view: live.View) -> Iterator[Rollout]:
        """Opens the ledger entry. From here on, Ctrl-C stops the rollout only between its steps."""
        prepared, plan, cluster = self._prepared, self._plan, self._prepared.cluster
        with (
            stoppable(view.say) as stopping,
            self._operation.record(**prepared.entry()) as record,
            prepared.state.known_warnings.recorded(record),
        ):
            progress = Progress(plan, view, record)
            marker = left_out.Marker(
                prepared.inventory, self._connections, self._actions, plan, prepared.host_settings
            )
            migrator = Migrator(plan, cluster, progress, marker, prepared.request.accept_data_loss)
            undo = Undo(plan, cluster, verifier, progress, marker, migrator)
            yield Rollout(
                plan, prepared.settings, cluster, verifier, progress, stopping, marker, migrator, undo
            )

    def _switch_hosts(self, rollout: Rollout, view: live.View) -> None:
        try:
            with view, rollout.verifier.following(view.say, view.traffic, rollout.stopping):
                rollout.run()
        except PartialError:  # the release is live
            self._record_live_release()
            raise
        finally:
            _save_timeline(self._inventory, rollout)

    def _wait_for_first_workers(self) -> None:
        """Until the brokers count them, `status` would report an outage."""
        has_workers = self._prepared.application.queues and self._inventory.hosts("workers")
        if has_workers and self._plan.is_first and not self._plan.skipped:
            wait_counted(WorkerCluster(self._inventory, self._connections, self._actions))

    def _record_and_renew(self) -> None:
        with ThreadPoolExecutor(1) as background:
            recording = background.submit(self._record_live_release)
            self._renew_certificates()
        recording.result()

    def _record_live_release(self) -> None:
        """Records the release for a recovery, and the project's files for other checkouts."""
        live_release.record(self._inventory, self._connections, self._plan.target.id, self._say)
        if self._plan.operation == DEPLOY and not is_deployer():  # who applies no inventory
            self._prepared.state.checkout.record(self._operation.name, self._say)

    def _renew_certificates(self) -> None:
        if self._plan.operation == DEPLOY and not is_deployer():  # the CA's key is in the vault
            self._has_due_certificates = not certificates.renew(
                self._inventory.cluster, self._connections, self._prepared.skipped, self._say
            )

    def _require_renewed(self) -> None:
        if self._has_due_certificates:
            raise certificates.not_renewed()

    def _prune_store(self) -> None:
        keep = self._prepared.settings.keep_releases
        prune.local_store(store_of(self._inventory), prune.spared(self._plan), keep, self._say)

    def _show_outcome(self, rollout: Rollout) -> None:
        seconds = unix_now() - self._started
        self._say(f"{_outcome(self._plan)} in {seconds:.0f} s.{rollout.progress.out_of_service()}")
        if summary := rollout.verifier.summary():
            self._say(summary)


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
    with_source(inventory, request.source)


def _without_vault(inventory: Inventory, connections: Connections, skipped: Collection[str]) -> Inventory:
    """The load balancers report what the checks of the site need."""
    balancers = left_out.without(inventory, skipped).hosts("load_balancers")
    nodes = probe_hosts(inventory, connections, balancers, patient=True, only=VISITOR_PARTS)
    return as_visitor(inventory, nodes.values())


def _operation(inventory: Inventory, request: DeployRequest, output: Say) -> Operation:
    def say(line: str) -> None:
        output(as_json("line", text=line) if request.as_json else line)

    return Operation(inventory, _name(request), request.yes, request.dry_run, kind=request.operation, say=say)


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


def _outcome(plan: DeployPlan) -> str:
    release, hosts = plan.target.id, plural(len(plan.nodes), "host")
    if plan.operation == ROLLBACK:
        return f"Rolled back to {release} on {hosts}"
    return f"Restarted {release} on {hosts}" if plan.keeps_release else f"Deployed {release} to {hosts}"


def _save_timeline(inventory: Inventory, rollout: Rollout) -> None:
    plan, progress = rollout.plan, rollout.progress
    title = f"{inventory.environment_name}: {plan.operation} {plan.target.id}"
    folder = store_of(inventory) / prune.TIMELINES
    try:
        folder.mkdir(parents=True, exist_ok=True)
        stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(progress.started_at))
        file = folder / f"{stamp}-{plan.operation}-{plan.target.id}.svg"
        file.write_text(
            svg(title, progress.events, rollout.verifier.seconds(), progress.started_at, unix_now())
        )
    except (OSError, Error) as error:
        progress.say(f"Could not write the timeline: {error}")
    else:
        progress.say(f"Timeline: {file}")
