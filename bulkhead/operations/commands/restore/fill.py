"""`bulkhead db.copy`: replaces this environment's database with data from another environment's backups.

The backup is restored inside the source environment, and only a dump leaves it
(docs/several-applications.md).
"""

import shlex
from collections.abc import Sequence

from bulkhead.cluster import ledger
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.relay import relay
from bulkhead.config.command_line import WITHOUT_APP, CommandLine
from bulkhead.config.inventory import Inventory, load_environment
from bulkhead.config.places import ansible_inventory
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.commands.restore.fill_hosts import (
    CopyPlan,
    Database,
    SourceEnvironment,
    TargetEnvironment,
)
from bulkhead.operations.commands.restore.replacement import Replacement, watch
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.load_balancers.access import require_login
from bulkhead.status.units import byte_count

ALLOWED = "database_copy_from"


def operate(
    inventory: Inventory,
    connections: Connections,
    source_name: str | None,
    *,
    to: str | None,
    yes: bool,
    dry_run: bool,
) -> None:
    if not source_name:
        raise SettingsError(
            "db.copy needs --from, the environment that has the data.",
            hint="Example: bulkhead --environment staging db.copy --from production",
        )
    to = None if to == "latest" else to  # the hints of db.restore name it
    source_inventory = load_source(inventory, source_name)
    name = shlex.join(["db.copy", "--from", source_name, *(["--to", to] if to else [])])
    operation = Operation(inventory, name, yes, dry_run)
    with Connections() as source_connections, operation.locked(connections) as actions:
        is_local = source_inventory.cluster is inventory.cluster
        source = SourceEnvironment(
            source_name, source_inventory, source_connections, actions if is_local else None
        )
        plan = source.plan(to)
        target = TargetEnvironment(inventory, connections, actions)
        require_login(inventory, connections, target.name)
        old = target.inspect()
        require_no_replication(old, target.name, target.command_line)
        if to is None:  # for an earlier time, only the restored copy can be checked
            require_loadable(source.inspect_live(plan), old, target)
        for line in plan_lines(plan, source, target, old):
            operation.say(line)
        if not operation.confirm(f"Delete the data of {target.name}?", answer=target.name):
            return
        with operation.record(source=source_name, target=plan.order.target) as record:
            new = Fill(operation, source, target, plan, record).run(old)
    _show_outcome(operation, source, target, plan, old, new)
    target.require_cleared_cache()


def _show_outcome(
    operation: Operation,
    source: SourceEnvironment,
    target: TargetEnvironment,
    plan: CopyPlan,
    old: Database,
    new: Database,
) -> None:
    operation.say(f"{target.name} has the data of {source.name} from {plan.moment}.")
    migrate = operation.inventory.application.get("migrate") or ()
    workers = [host.name for host in target.workers]
    for line in (
        *migration_lines(old, new, migrate, target.command_line),
        *worker_lines(workers, target.command_line),
    ):
        operation.say(line)


def load_source(target: Inventory, name: str) -> Inventory:
    """The source's inventory. Raises SettingsError unless the target's inventory allows this direction."""
    if target.has_several and name in target.application_names:
        return _sibling(target, name)
    ansible_inventory(name)  # reports a misspelt name as such
    target_name = target.environment_name
    if name == target_name:
        raise SettingsError(
            f"{name} is both the source and the target.",
            hint="--environment is the target: bulkhead --environment staging db.copy --from production",
        )
    allowed = next(iter(target.everyone.values())).literal(ALLOWED) or []
    if not isinstance(allowed, list):
        raise SettingsError(
            f"{ALLOWED} must be a list, not {allowed!r} ({target.sources}).",
            hint=f"Example: {ALLOWED}: [production]",
        )
    if name not in allowed:
        raise SettingsError(
            f"This would delete the data of {target_name}, and its inventory does not allow copies from "
            f"{name}.",
            hint=f"If {target_name} is the right target, set `{ALLOWED}: [{name}]` in its group_vars/all.",
        )
    source = load_environment(name)
    if source.environment_name == target_name:
        raise SettingsError(
            f"The source and the target both have `environment_name: {target_name}` ({source.sources}).",
            hint="Choose two different environments, each with its own name.",
        )
    for inventory in (source, target):
        if not inventory.hosts("databases"):
            raise SettingsError(
                f"{inventory.environment_name} has no database hosts ({inventory.sources}).",
                hint="Add the group `databases`: docs/tuning.md#databases",
            )
    return source if target.footprint.is_first else source.for_application(target.application_name)


def _sibling(target: Inventory, name: str) -> Inventory:
    """Another application of the same cluster."""
    own, allowed = target.application_name, target.variables.get(ALLOWED)
    if name == own or not isinstance(allowed, list) or name not in allowed:
        raise SettingsError(
            f"This would delete the data of {own}, which does not allow copies from {name}.",
            hint=f"--app is the target. If that is right, list the source in `{ALLOWED}` of {own}.",
        )
    return target.for_application(name)


def require_no_replication(old: Database, environment: str, command_line: CommandLine = WITHOUT_APP) -> None:
    if old.replication:
        raise RefusedError(
            f"The database of {environment} takes part in logical replication ({listed(old.replication)}), "
            "so it cannot be dropped.",
            hint="Drop these subscriptions and slots. For an import, run: "
            + command_line("db.import", "--finish"),
        )


def require_loadable(new: Database, old: Database, target: TargetEnvironment, otherwise: str = "") -> None:
    """The target's inventory decides which extensions a superuser creates; the dump does not."""
    if missing := [name for name in new.extensions if name not in (*old.privileged, *old.trusted)]:
        raise RefusedError(
            f"The data needs extensions that {target.name} does not have: {listed(missing)}.",
            hint=f"Add them to application.extensions, then run: bulkhead converge databases{otherwise}",
        )
    target.require_space(new.bytes)


def privileged_extensions(new: Database, old: Database) -> dict[str, str]:
    """The extensions that the superuser creates before the load, each with its schema in the source."""
    names = [name for name in (*new.extensions, *old.extensions) if name in old.privileged]
    return {name: new.extensions.get(name) or old.extensions[name] for name in names}


def plan_lines(
    plan: CopyPlan, source: SourceEnvironment, target: TargetEnvironment, old: Database
) -> list[str]:
    backup = plan.backup
    lines = [f"Replace the database of {target.name} with that of {source.name} at {plan.moment}"]
    if plan.moment.assumed:
        lines.append(f"  --to has no time zone, so this machine's is used: {plan.moment.assumed}")
    lines += [
        f"  backup      {backup.label} ({backup.kind}, {byte_count(backup.bytes)})",
        f"  reads       a temporary copy on {plan.host} of {source.place}; the live database keeps serving",
        f"  DELETES     database {target.database} ({byte_count(old.bytes)}) of {target.place}, once the new "
        "one has loaded",
    ]
    if target.workers:
        hosts = listed(host.name for host in target.workers)
        lines.append(f"  stops       its workers, schedulers and timers on {hosts} of {target.place}")
    return lines


def migration_lines(
    old: Database, new: Database, migrate: Sequence[str], command_line: CommandLine = WITHOUT_APP
) -> list[str]:
    lines = []
    if ahead := sorted(set(new.migrations) - set(old.migrations)):
        lines.append(f"The new data has migrations that the replaced database did not have: {listed(ahead)}.")
        lines.append("  Deploy a release that contains them.")
    if behind := sorted(set(old.migrations) - set(new.migrations)):
        lines.append(f"The new data lacks migrations that the replaced database had: {listed(behind)}.")
    if migrate:
        lines.append(
            f"If a release is running, apply its migrations: {command_line('app.run', shlex.join(migrate))}"
        )
    return lines


def worker_lines(workers: Sequence[str], command_line: CommandLine = WITHOUT_APP) -> list[str]:
    lines = [
        "The data may contain real e-mail addresses, webhooks and pending jobs. Remove or redirect them.",
        "Queued tasks still refer to the replaced data. Delete them: docs/several-applications.md",
    ]
    if workers:
        lines.append("Workers, schedulers and timers stay stopped until you run:")
        lines += [f"  {command_line('undrain', host)}" for host in workers]
    return lines


class Fill(Replacement):
    """One confirmed `db.copy`. Whatever happens, it deletes the source's temporary copy."""

    def __init__(
        self,
        operation: Operation,
        source: SourceEnvironment,
        target: TargetEnvironment,
        plan: CopyPlan,
        record: ledger.Record,
        *,
        undoable: bool = False,
    ) -> None:
        super().__init__(target, record, load_steps=3, undoable=undoable)
        self._operation = operation
        self._source = source
        self._plan = plan
        self._is_restore = undoable  # of the target's own backups
        self._has_copy = False

    def _load(self, old: Database) -> Database:
        source, target, plan, steps = self._source, self._target, self._plan, self._steps
        steps.step(f"restore a temporary copy in {source.place}", host=plan.host)
        self._has_copy = True
        # No entry for the target may be recorded within this call: it would go to the source's etcd.
        source.start(
            plan, f"--environment {self._operation.inventory.environment_name} {self._operation.name}"
        )
        new = source.wait_for_copy(plan, steps.note)
        self._record("copy restored")
        require_loadable(new, old, target)

        steps.step(
            f"load {byte_count(new.bytes)} into a new database in {target.place}", host=target.primary.name
        )
        extensions = privileged_extensions(new, old)
        for name in source.export(plan, list(extensions)):
            steps.note(f"left out: {name}")
        # A restore into a database that a converge has only just created replaces nothing.
        collation = new.collation if self._is_restore and not old.migrations else old.collation
        if collation != new.collation:
            steps.note(f"the collation stays {collation}; the backup has {new.collation}")
        target.prepare(extensions, collation)
        sent = relay(source.dump(plan), target.load(), watch(target, steps))
        steps.note(f"loaded a compressed dump of {byte_count(sent)}")
        target.adopt(new.search_path, steps.note)
        self._record("loaded", bytes=sent)

        steps.step(f"delete the temporary copy in {source.place}", host=plan.host)
        self._release_source()
        return new

    def _release_source(self) -> None:
        if self._has_copy:
            self._has_copy = False
            hint = f"Delete the copy in {self._source.place}: {self._source.remove_command(self._plan)}"
            self._clean(lambda: self._source.remove(self._plan), hint)
