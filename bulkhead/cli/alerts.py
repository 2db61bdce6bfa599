"""Commands for the monitors' notifications."""

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli.session import connected
from bulkhead.errors import SettingsError
from bulkhead.terminal.tasks import operation


@operation()
def test(_context: Context) -> None:
    """Send a test notification, and show which receivers accept it."""
    from bulkhead.cluster.monitors import monitors_of
    from bulkhead.operations.tiers.notifications import send_test

    with connected() as (inventory, connections):
        send_test(inventory, monitors_of(inventory, connections))


@operation(
    optional_operand="target",
    target="A host, a group, or an alert's code or name. Combine them with commas: db1,replication_lag.",
    for_="Duration: 30m, 2h or 3d.",
    reason="The reason, shown to other operators.",
    expire="Expire the silence with this ID.",
)
def silence(
    _context: Context,
    target: str | None = None,
    for_: str | None = None,
    reason: str | None = None,
    expire: str | None = None,
) -> None:
    """Mute alerts during manual work, or list the silences.

    A host or group mutes only warnings. To mute a critical alert, give its code.
    """
    from bulkhead.cluster.monitors import monitors_of
    from bulkhead.operations.commands.alerts import silence as silences

    is_new = (target, for_, reason) != (None, None, None)
    targets = [name.strip() for name in (target or "").split(",") if name.strip()]
    if is_new and expire is not None:
        raise SettingsError("--expire takes only an ID.", hint="List the IDs: bulkhead silence")
    if is_new and not targets:
        raise SettingsError("A silence needs a host, a group or a code.", hint=silences.EXAMPLE)
    details = (silences.parse_duration(for_), silences.parse_reason(reason)) if is_new else None
    with connected() as (inventory, connections):
        monitors = monitors_of(inventory, connections)
        if details:
            silences.create(monitors, silences.matchers_for(inventory, monitors[0].host, targets), *details)
        elif expire is not None:
            silences.expire(monitors, expire)
        else:
            silences.show(monitors)


collection = Collection("alerts", test)
