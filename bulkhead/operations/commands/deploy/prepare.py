"""Prepares a deploy without changing any host: facts, the last operation, settings, release and plan."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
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
from bulkhead.errors import NoReleaseError, RefusedError, SettingsError
from bulkhead.node.application.service_environment import digests
from bulkhead.operations.commands.deploy import environment, left_out, migrations, resume
from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK, DeployPlan, make_plan
from bulkhead.operations.commands.deploy.plan_text import lines
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.commands.deploy.settings import Settings, settings_of
from bulkhead.operations.releases.build.run import find_or_build
from bulkhead.operations.releases.known_warnings import KnownWarnings
from bulkhead.operations.releases.manifest import Release
from bulkhead.operations.releases.store.local import RELEASE_ID, manifest_of, require_stored, stored
from bulkhead.operations.releases.store.shared import fetch
from bulkhead.operations.releases.store.staging import needed_bytes
from bulkhead.operations.tiers.application import facts
from bulkhead.operations.tiers.application.cluster import RealDeployCluster
from bulkhead.operations.tiers.application.hosts import AppNode, Target

NO_LIMIT = 10**6


@dataclass(frozen=True)
class Preparation:
    inventory: Inventory
    application: Application
    cluster: RealDeployCluster
    facts: facts.DeployFacts
    plan: DeployPlan
    settings: Settings
    options: Mapping[str, Any]  # from the command line, or from the resumed deploy's
    skipped: Sequence[str]  # with --skip, of any tier
    resumed: bool
    from_work_tree: bool  # the release was built from the current source
    unfinished: history.Left | None  # the interrupted operation that this one follows
    marker: left_out.Marker
    known: KnownWarnings

    @property
    def nothing_to_do(self) -> bool:
        """An interrupted operation must be verified and closed, even if all of its hosts are switched."""
        last, plan = self.unfinished, self.plan
        closes = last is not None and (plan.operation == ROLLBACK or last.release == plan.target.id)
        return not (plan.hosts or self.facts.lost or plan.skipped or closes)

    def require_sound(self) -> None:
        """Raises RefusedError if a precondition of the operation fails."""
        facts.require_sound(
            self.facts,
            self.plan.target,
            self.cluster.pools,
            max_failed=self.settings.max_failed,
            has_balancers=self.cluster.has_balancers,
            repairs=self.plan.operation == ROLLBACK or self.resumed,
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
        if last := self.unfinished:
            shown.append(
                f"The last {last.operation} ({last.release}, by {last.by} at {last.at}) "
                f"stopped at {last.steps}."
            )
        queues = {name: queue.drain_deadline_seconds for name, queue in self.application.queues.items()}
        shown += lines(
            self.plan,
            self.settings,
            self.cluster.pools,
            queues,
            migrations.added(
                self.inventory,
                connections,
                self.application,
                self.plan,
                from_work_tree=self.from_work_tree,
                ask_django=self.cluster.pending_migrations,
            ),
        )
        if not self.plan.hosts:
            shown.append("  all hosts are already switched; only the external check and the cleanup remain")
        return shown + [
            f"  the load balancer {name} is unreachable ({reason})"
            for name, reason in self.facts.silent.items()
            if name not in self.plan.lost
        ]

    def entry(self) -> dict[str, Any]:
        """Returns the first ledger entry. The next operation reads it (resume.py), possibly with another
        version of Bulkhead, so fields must keep their names and meanings."""
        plan, last = self.plan, self.unfinished
        manifest = manifest_of(store_of(self.inventory), plan.target.id)
        return {
            "release": plan.target.id,
            "commit": manifest.commit if manifest else "",
            "before": dict(plan.before),
            "batches": [list(batch.hosts) for batch in plan.batches],
            "skipped": list(plan.skipped),
            "held": sorted(plan.held),
            "options": {name: value for name, value in self.options.items() if value is not None},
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
    application = inventory.checked_application()
    skipped = left_out.parse(inventory, request.skip)
    # First, to report an unreachable host before a build, which takes minutes.
    with ThreadPoolExecutor(1) as background:
        servers, workers = facts.application_hosts(inventory, application)
        is_rollback = request.operation == ROLLBACK
        evaluated = background.submit(
            environment.of_hosts, inventory, [*servers, *workers], only_secrets=is_rollback
        )
        inventory = left_out.without(inventory, skipped)
        cluster_facts = facts.settled(inventory, connections, application)
        operations = history.past_operations(inventory, connections)
    try:
        all_settings = evaluated.result()
    except SettingsError as error:
        if not is_rollback:
            raise
        say(f"WARNING: the hosts keep their current secrets. {error.message}")
        all_settings = {host.name: {"secrets": {}} for host in (*servers, *workers)}
    if request.values:
        all_settings = {host: with_values(own, request.values) for host, own in all_settings.items()}
    last = history.left_by(operations)
    known = KnownWarnings(operations, inventory.command_line)
    nodes = {host: node.settled() for host, node in cluster_facts.nodes.items()}
    options = dict(request.options or {}) | ({"no_migrate": True} if request.keeps_release else {})
    operation, keeps_release = request.operation, request.keeps_release
    if request.resume:
        last = resume.to_resume(last, inventory.command_line)
        operation, keeps_release = last.operation, last.keeps_release
        options = {**last.options, **{name: value for name, value in options.items() if value is not None}}
    unfinished = last if last is not None and last.open else None
    settings = settings_of(inventory, options)
    if operation == ROLLBACK:
        # A rollback must not stop halfway: it skips the hosts that fail.
        settings = replace(settings, max_failed=NO_LIMIT, bake_seconds=0)
    elif options.get("bake") is None and not any(node.current for node in cluster_facts.nodes.values()):
        # A first release: there are no users to watch, and no other release to compare with.
        settings = replace(settings, bake_seconds=0)
    if request.release and RELEASE_ID.fullmatch(request.release):
        fetch(inventory, request.release)
    if request.keeps_release:
        target, release = _existing(inventory, _live_release(nodes, inventory.command_line), cluster_facts)
    elif operation == DEPLOY and not request.resume:
        release = (
            require_stored(store_of(inventory), request.release)
            if request.release
            else find_or_build(
                _with_source(inventory, request.source),
                connections,
                say,
                revision=request.ref or "",
                known=known,
            )
        )
        assert release is not None
        target = _target(release, cluster_facts)
    else:
        wanted = last.release if request.resume and last is not None else request.release
        previous = [node.previous for node in cluster_facts.nodes.values()]
        target, release = _existing(
            inventory,
            wanted or resume.release_before(operations, previous, inventory.command_line),
            cluster_facts,
        )
    migrated = request.resume and unfinished is not None and unfinished.migrated
    after, owed = resume.last_command(last, operation, target.id, application.after)
    if options.get("no_migrate"):
        migrated, after, owed = True, (), False
    own_settings = {
        host: {"secrets": all_settings[host]["secrets"]} if operation == ROLLBACK else all_settings[host]
        for host in cluster_facts.nodes
    }
    cluster = RealDeployCluster(inventory, connections, actions, application, release, own_settings)
    cluster.known = known
    plan = make_plan(
        operation,
        target,
        {host: _with_changes(node, own_settings.get(host, {})) for host, node in nodes.items()},
        batches=settings.batches if operation == DEPLOY else "100%",
        at_once=_at_once(inventory, settings),
        migrate=() if operation == ROLLBACK or migrated else (application.migrate or ()),
        held={host for host, _ in cluster_facts.drained},
        lost=cluster_facts.lost,
        before=None if request.keeps_release else resume.inherited(last, operation, target.id),
        ran=resume.ran_since(operations, target.id if operation == ROLLBACK else None),
        after=after,
        owes_after=owed,
        skipped=[host for host in skipped if host in all_settings],
    )
    return Preparation(
        inventory=inventory,
        application=application,
        cluster=cluster,
        facts=cluster_facts,
        plan=replace(plan, command_line=inventory.command_line, keeps_release=keeps_release),
        settings=settings,
        options=options,
        skipped=skipped,
        resumed=request.resume,
        from_work_tree=not request.release and not request.resume,
        unfinished=unfinished,
        marker=left_out.Marker(inventory, connections, actions, plan, all_settings),
        known=known,
    )


def _live_release(nodes: Mapping[str, AppNode], command_line: CommandLine) -> str:
    releases = {release for node in nodes.values() if (release := node.missed or node.current)}
    if not releases:
        raise NoReleaseError("No release is deployed yet.", hint=f"Run: {command_line('deploy')}")
    if len(releases) > 1:
        raise RefusedError(
            f"The hosts run different releases: {listed(sorted(releases))}.",
            hint=f"Finish the deploy first: {command_line('deploy', '--resume')}, "
            f"or {command_line('rollback')}",
        )
    return releases.pop()


def _at_once(inventory: Inventory, settings: Settings) -> str:
    """Every host has memory for two releases, and the cluster's database has connections for two on every
    host (config/shape.py). The limit of another database is unknown."""
    is_ours = inventory.hosts("databases") and inventory.application_name not in inventory.with_own_database
    return "100%" if is_ours else settings.at_once


def _with_source(inventory: Inventory, directory: str | None) -> Inventory:
    if directory is None:
        return inventory
    source = str(Path(directory).resolve())
    return replace(inventory, application={**inventory.application, "source": source, "ref": None})


def _with_changes(node: AppNode, settings: OwnSettings) -> AppNode:
    """A rollback has only secrets, and changes no settings of a release that already runs."""
    if node.current is None or "values" not in settings:
        return node
    return replace(node, changed_settings=tuple(differing(node.settings, digests(settings))))


def _existing(
    inventory: Inventory, release: str, cluster_facts: facts.DeployFacts
) -> tuple[Target, Release | None]:
    """Returns a release from the hosts, or from the controller's store if some of them lack it."""
    # Hosts first: if another controller built the release, its archive is not in this store.
    digests: Sequence[str | None] = list({node.sha256.get(release) for node in cluster_facts.nodes.values()})
    if len(digests) == 1 and digests[0] is not None:
        return Target(release, digests[0], description="already on every host"), None
    store = store_of(inventory)
    fetch(inventory, release)
    archived = stored(store, release)
    if archived is None:
        lacking = [host for host, node in cluster_facts.nodes.items() if release not in node.sha256]
        raise RefusedError(
            f"Release {release} is not on {', '.join(lacking)}, and not in the release store {store}.",
            hint=resume._pick_release(inventory.command_line),
        )
    return _target(archived, cluster_facts), archived


def _target(release: Release, cluster_facts: facts.DeployFacts) -> Target:
    manifest = release.manifest
    description = f"{manifest.bytes / 1e6:.1f} MB, built {manifest.built_at}"
    needed = {host: needed_bytes(release, node.sha256) for host, node in cluster_facts.nodes.items()}
    return Target(manifest.id, manifest.sha256, needed, description)
