"""`bulkhead db.restore --app`: point-in-time recovery of one database, while the others keep serving.

pgBackRest restores only whole clusters. So this loads a dump of a temporary copy, as `db.copy` does.
"""

from dataclasses import replace

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory
from bulkhead.errors import SettingsError
from bulkhead.operations.commands.restore import fill
from bulkhead.operations.commands.restore.fill_hosts import SourceEnvironment, TargetEnvironment
from bulkhead.operations.skeleton.moment import moment_of
from bulkhead.operations.skeleton.operation import Operation


def is_selected(inventory: Inventory, to: str | None, *, all_apps: bool) -> bool:
    """Whether to restore one application instead of the cluster. Raises SettingsError if that is unclear."""
    if to is None or all_apps or not inventory.has_several:
        return False
    if inventory.whole is None:
        raise inventory.ambiguous(
            "Add --app NAME to restore one, or --all-apps to rewind all of them, with downtime."
        )
    if to == "latest":
        raise SettingsError("--app needs a time, not `latest`.", hint="Example: --to '10 min ago'")
    return True


def operate(operation: Operation, connections: Connections, to: str) -> None:
    inventory, name = operation.inventory, operation.inventory.application_name
    with operation.locked(connections) as actions:
        source = SourceEnvironment(name, inventory, connections, actions)
        plan = source.plan(to)
        target = TargetEnvironment(inventory, connections, actions, own_data=True)
        old = target.inspect()
        fill.require_no_replication(old, name, target.command_line)
        operation.say(f"Restore the database of {name} to {plan.moment}")
        for line in fill.plan_lines(plan, source, target, old)[1:]:
            operation.say(line)
        others = ", ".join(other for other in inventory.application_names if other != name)
        operation.say(f"  unchanged   {others}")
        if not operation.confirm(f"Discard the later data of {name}?", answer=name):
            return
        # With an absolute time, for the command that repeats an interrupted run.
        operation = replace(operation, name=f"db.restore --to '{plan.moment.typed}'")
        with operation.record(target=plan.order.target) as record:
            new = fill.Fill(operation, source, target, plan, record, undoable=True).run(old)
            undo = inventory.command_line("db.restore", "--to", f"'{moment_of(target.swapped_at).typed}'")
            operation.say(f"To undo this: {undo}")
            for host in target.resume():
                operation.say(
                    f"The workers on {host} were already drained. Start them: "
                    + inventory.command_line("undrain", host)
                )
            target.require_cleared_cache()
    operation.say(f"Restored {name} to {plan.moment}. Its uploads and queued tasks are unchanged.")
    if old.migrations != new.migrations:
        for line in fill.migration_lines(old, new, inventory.application.get("migrate") or ()):
            operation.say(line)
