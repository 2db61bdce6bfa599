"""Prepares a deploy without changing any service: facts, the last operation, settings, release and plan."""

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Any

from bulkhead.cluster import history
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.config.command_line import CommandLine
from bulkhead.config.description.application import Application
from bulkhead.config.description.own_settings import Settings as OwnSettings
from bulkhead.config.description.own_settings import converged_fields, differing, with_values
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.config.problem import listed
from bulkhead.config.role import is_deployer
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.node.application.service_environment import digests
from bulkhead.operations.commands.deploy import environment, left_out, restore_warning, resume
from bulkhead.operations.commands.deploy.early_check import EarlyCheck
from bulkhead.operations.commands.deploy.plan import ROLLBACK, DeployPlan, build_plan
from bulkhead.operations.commands.deploy.plan_text import lines
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.commands.deploy.settings import Settings, settings_of
from bulkhead.operations.commands.deploy.target import choose
from bulkhead.operations.releases.checkout import Checkout, described
from bulkhead.operations.releases.known_warnings import KnownWarnings
from bulkhead.operations.releases.store.local import manifest_of
from bulkhead.operations.tiers.application import facts
from bulkhead.operations.tiers.application.cluster import DeployCluster
from bulkhead.operations.tiers.application.hosts import AppNode, Target

NO_LIMIT = 10**6


@dataclass(frozen=True)
class State:
    """What the hosts and the ledger report before the operation starts."""

    facts: facts.DeployFacts
    operations: Sequence[Sequence[history.Entry]]
    last: history.LastRollout | None
    known_warnings: KnownWarnings
    checkout: Checkout

    @property
    def unfinished(self) -> history.LastRollout | None:
        """The interrupted operation that this one follows."""
        return self.last if self.last and self.last.open else None


@dataclass(frozen=True)
class Preparation:
    inventory: Inventory
    application: Application
    request: DeployRequest  # with --resume, that of the interrupted operation
    skipped: Sequence[str]  # with --skip, of any tier
    cluster: DeployCluster
    state: State
    plan: DeployPlan
    settings: Settings
    host_settings: Mapping[str, OwnSettings]  # also of skipped hosts

    @property
    def nothing_to_do(self) -> bool:
        """An interrupted operation must be verified and closed, even if all of its hosts are switched."""
        last, plan = self.state.unfinished, self.plan
        closes = last is not None and (plan.operation == ROLLBACK or last.release == plan.target.id)
        return not (plan.hosts or self.state.facts.lost or plan.skipped or closes)

    def require_preconditions(self) -> None:
        """Raises RefusedError if the cluster is not ready for the operation."""
        facts.require_healthy(
            self.state.facts,
            self.plan.target,
            self.cluster.pools,
            has_balancers=self.cluster.has_balancers,
            repairs=self.plan.operation == ROLLBACK or self.request.resume,
            application=self.application.name,
            suffix=self.application.suffix,
            command_line=self.inventory.command_line,
            on=lambda host, command: f"{ssh_command(self.inventory.host(host))} {command}",
        )

    def warnings(self) -> list[str]:
        """Returns warnings about changes that the operation cannot apply."""
        wanted = converged_fields(self.inventory.variables.get("application", {}))
        known = [node.description for node in self.plan.nodes.values() if node.description]
        if fields := sorted({name for description in known for name in differing(description, wanted)}):
            names = listed(f"application.{name}" for name in fields)
            return [f"WARNING: only `bulkhead converge` applies the changes to {names}."]
        return []

    def lines(self, connections: Connections) -> list[str]:
        """Returns the plan for the screen."""
        shown = []
        if last := self.state.unfinished:
            shown.append(
                f"The last {last.operation} ({last.release}, by {last.by} at {last.at}) "
                f"stopped at {last.steps}."
            )
        queues = {name: queue.drain_deadline_seconds for name, queue in self.application.queues.items()}
        shown += lines(self.plan, self.settings, self.cluster.pools, queues)
        if is_deployer():
            shown.append("  the hosts keep their settings and secrets, which only an admin can change")
        if self.plan.schema.migrations:
            shown += restore_warning.warnings(self.inventory, connections)
        if not self.plan.hosts:
            shown.append("  all hosts are already switched; only the external check and the cleanup remain")
        return shown + [
            f"  the load balancer {name} is unreachable ({reason})"
            for name, reason in self.state.facts.silent.items()
            if name not in self.plan.lost
        ]

    def entry(self) -> dict[str, Any]:
        """Returns the first ledger entry. The next operation reads it (resume.py), possibly with another
        version of Bulkhead, so fields must keep their names and meanings."""
        plan, last = self.plan, self.state.unfinished
        manifest = manifest_of(store_of(self.inventory), plan.target.id)
        return {
            "release": plan.target.id,
            "commit": manifest.commit if manifest else "",
            "before": dict(plan.before),
            "batches": [list(batch.hosts) for batch in plan.batches],
            "skipped": list(plan.skipped),
            "held": sorted(plan.drained),
            "options": dict(self.request.options or {}),
            "migrated": bool(last and last.migrated and last.release == plan.target.id),
            "finished": bool(last and last.finished and last.release == plan.target.id),
            "keeps_release": plan.keeps_release,
            "steps": plan.steps,
            "step": 0,
        }


def prepare(
    inventory: Inventory,
    connections: Connections,
    actions: Actions,
    request: DeployRequest,
    say: Callable[[str], None],
) -> Preparation:
    """Builds the release if necessary. Raises an Error if the operation cannot start."""
    application, skipped = inventory.checked_application(), left_out.parse(inventory, request.skip)
    host_settings = _host_settings(inventory, application, request, say)
    inventory = left_out.without(inventory, skipped)
    state = _read_state(inventory, connections, application)
    request = _with_resumed(request, state.last, inventory.command_line)
    _require_current_checkout(state.checkout, request, inventory.command_line)
    if request.operation == ROLLBACK and not is_deployer():
        host_settings = _without_stale_secrets(host_settings, state.checkout, say)
    settings = _deploy_settings(inventory, request, state.facts)
    facts.require_hosts(state.facts, settings.max_failed, skipped)  # before a build, which takes minutes

    to_send = {host: _to_send(host_settings[host], request) for host in state.facts.nodes}
    nodes = {host: _with_changes(node.settled(), to_send[host]) for host, node in state.facts.nodes.items()}
    server = _server_for_early_check(nodes)
    early = EarlyCheck(inventory, connections, actions, server, to_send[server], say) if server else None
    known = state.known_warnings
    target, release = choose(inventory, connections, request, nodes, state.operations, known, say, early)
    nodes = early.updated(nodes) if early else nodes

    skipped_nodes = [host for host in skipped if host in host_settings]
    return Preparation(
        inventory=inventory,
        application=application,
        request=request,
        skipped=skipped,
        cluster=DeployCluster(inventory, connections, actions, application, release, to_send, known),
        state=state,
        plan=_draft_plan(inventory, application, request, settings, state, target, nodes, skipped_nodes),
        settings=settings,
        host_settings=host_settings,
    )


def _read_state(inventory: Inventory, connections: Connections, application: Application) -> State:
    with ThreadPoolExecutor(2) as background:
        checkout = background.submit(Checkout, inventory, connections)
        ledger = background.submit(history.past_operations, inventory, connections)
        cluster_facts = facts.settled(inventory, connections, application)
    operations = ledger.result()
    return State(
        facts=cluster_facts,
        operations=operations,
        last=history.last_rollout(operations),
        known_warnings=KnownWarnings(operations, inventory.command_line),
        checkout=checkout.result(),
    )


def _require_current_checkout(checkout: Checkout, request: DeployRequest, command_line: CommandLine) -> None:
    if request.operation != ROLLBACK and not request.overwrite:
        command = "bulkhead converge" if request.keeps_release else command_line("deploy")
        checkout.require_current(f"{command} --overwrite")


def _without_stale_secrets(
    host_settings: dict[str, OwnSettings], checkout: Checkout, say: Callable[[str], None]
) -> dict[str, OwnSettings]:
    """An outdated checkout does not block a rollback, but must not send its secrets."""
    if not (missing := checkout.missing()):
        return host_settings
    say(f"WARNING: the hosts keep their current secrets. This checkout lacks changes:{described(missing)}")
    return {host: {"secrets": {}} for host in host_settings}


def _server_for_early_check(nodes: Mapping[str, AppNode]) -> str | None:
    """Only an admin's first deploy checks its settings before the build has finished."""
    if is_deployer() or any(node.current or node.missed or node.unfinished for node in nodes.values()):
        return None
    return next((host for host, node in nodes.items() if node.has_pools), None)


def _draft_plan(
    inventory: Inventory,
    application: Application,
    request: DeployRequest,
    settings: Settings,
    state: State,
    target: Target,
    nodes: Mapping[str, AppNode],
    skipped: Sequence[str],
) -> DeployPlan:
    """Returns the plan without the analysis of the schema, which examine.py adds."""
    migrate, after, owes_after = _commands(application, request, state.last, target.id)
    targets = resume.rollback_targets(state.last, request.operation, target.id)
    since = target.id if request.operation == ROLLBACK else None
    plan = build_plan(
        request.operation,
        target,
        nodes,
        batches=settings.batches,
        at_once=settings.at_once,
        migrate=migrate,
        drained={host for host, _ in state.facts.drained},
        lost=state.facts.lost,
        before=None if request.keeps_release else targets,  # new settings that fail must not change the code
        later_migrations=resume.migrations_since(state.operations, since),
        after=after,
        owes_after=owes_after,
        skipped=skipped,
    )
    return replace(
        plan,
        command_line=inventory.command_line,
        keeps_release=request.keeps_release,
        has_own_database=_has_own_database(inventory),
    )


def _host_settings(
    inventory: Inventory, application: Application, request: DeployRequest, say: Callable[[str], None]
) -> dict[str, OwnSettings]:
    """Also of skipped hosts. A mistake in them does not block a rollback."""
    hosts = [host for tier in facts.application_hosts(inventory, application) for host in tier]
    if is_deployer():  # each host puts its own in their place
        return {host.name: {"values": {}, "aliases": {}, "secrets": {}} for host in hosts}
    try:
        settings = environment.of_hosts(inventory, hosts, only_secrets=request.operation == ROLLBACK)
    except SettingsError as error:
        if request.operation != ROLLBACK:
            raise
        say(f"WARNING: the hosts keep their current secrets. {error.message}")
        return {host.name: {"secrets": {}} for host in hosts}
    return {
        host: with_values(own, request.values) if request.values else own for host, own in settings.items()
    }


def _with_resumed(
    request: DeployRequest, last: history.LastRollout | None, command_line: CommandLine
) -> DeployRequest:
    """With --resume, the request of the interrupted operation. Options that are given again override."""
    options = {name: value for name, value in (request.options or {}).items() if value is not None}
    if not request.resume:
        return replace(request, options=options)
    last = resume.to_resume(last, command_line)
    if last.keeps_release and is_deployer():
        raise RefusedError(
            "The interrupted operation changes settings, which a deployer cannot do.",
            hint=f"Ask an admin to run: {last.again()}",
        )
    return replace(
        request,
        operation=last.operation,
        release=last.release,
        keeps_release=last.keeps_release,
        options={**last.options, **options},
    )


def _deploy_settings(
    inventory: Inventory, request: DeployRequest, cluster_facts: facts.DeployFacts
) -> Settings:
    options = request.options or {}
    settings = settings_of(inventory, options)
    # Every host has memory for two releases, and the cluster's database has connections for two on every
    # host (config/shape.py). The limit of another database is unknown.
    if not _has_own_database(inventory):
        settings = replace(settings, at_once="100%")
    if request.operation == ROLLBACK:  # it must not stop halfway, so it skips the hosts that fail
        return replace(settings, batches="100%", max_failed=NO_LIMIT, bake_seconds=0)
    if "bake" not in options and not any(node.current for node in cluster_facts.nodes.values()):
        return replace(settings, bake_seconds=0)  # no users to watch, and no release to compare with
    return settings


def _has_own_database(inventory: Inventory) -> bool:
    return not inventory.hosts("databases") or inventory.application_name in inventory.with_own_database


def _to_send(settings: OwnSettings, request: DeployRequest) -> OwnSettings:
    """A rollback restores the release's own plain settings."""
    return {"secrets": settings["secrets"]} if request.operation == ROLLBACK else settings


def _with_changes(node: AppNode, settings: OwnSettings) -> AppNode:
    """A rollback has only secrets, and changes no settings of a release that already runs."""
    if node.current is None or "values" not in settings or is_deployer():
        return node
    return replace(node, changed_settings=tuple(differing(node.settings, digests(settings))))


def _commands(
    application: Application, request: DeployRequest, last: history.LastRollout | None, release: str
) -> tuple[Sequence[str], Sequence[str], bool]:
    """Returns `migrate` and `after` if they are due, and whether an unfinished deploy owes `after`."""
    if request.operation == ROLLBACK or request.keeps_release or (request.options or {}).get("no_migrate"):
        return (), (), False
    has_migrated = request.resume and last and last.migrated
    migrate = () if has_migrated else application.migrate or ()
    after, owes_after = resume.after_command(last, release, application.after)
    return migrate, after, owes_after
