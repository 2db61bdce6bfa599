"""Commands for load balancers and their virtual IPs (VIPs)."""

from functools import partial
from typing import Any

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli.session import connected, session
from bulkhead.terminal.tasks import operation

DEADLINE = "Seconds to wait for open connections. Default: 600, or 30 for internal VIPs."
PUBLIC_DEADLINE = "Seconds to wait for its open connections. Default: 600."
NAME = "The load balancer."
HOST = "Only this load balancer."


@operation(
    optional_operand="what",
    what="A load balancer, to move all its VIPs; or one VIP, by name or address.",
    drain_deadline=DEADLINE,
)
def failover(
    _context: Context,
    what: str | None = None,
    drain_deadline: str | None = None,
    without_lock: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Move virtual IPs to another load balancer; open requests finish.

    Connections that are still open at the deadline are closed. Pooled connections to an internal VIP are
    closed as soon as no long transaction is running, and their clients reconnect."""
    from bulkhead.operations.commands.failover import operate
    from bulkhead.operations.tiers.load_balancers.move import away

    with session("lb.failover", yes, dry_run) as run:
        operate(
            *run,
            partial(away, what),
            target=what,
            drain_deadline=drain_deadline,
            without_lock=without_lock,
        )


@operation(drain_deadline=DEADLINE)
def failback(
    _context: Context,
    drain_deadline: str | None = None,
    without_lock: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Return each virtual IP to its owner in the inventory."""
    from bulkhead.operations.commands.failover import operate
    from bulkhead.operations.tiers.load_balancers.move import home

    with session("lb.failback", yes, dry_run) as run:
        operate(
            *run,
            home,
            drain_deadline=drain_deadline,
            without_lock=without_lock,
        )


@operation()
def invariants(_context: Context) -> int:
    """Check the virtual IPs and the load balancers' configuration."""
    from bulkhead.operations.tiers.load_balancers.failover import require_vips
    from bulkhead.operations.tiers.load_balancers.invariants import run

    with connected() as (inventory, connections):
        require_vips(inventory, "To check the load balancers: bulkhead status")
        return run(inventory, connections)


def _drain(command: str, host: str, *, drain_deadline: str | None = None, yes: bool, dry_run: bool) -> None:
    from bulkhead.operations.commands.drain.load_balancer import operate

    with session(f"{command} {host}", yes, dry_run, kind=command) as run:
        operate(*run, host, drain_deadline=drain_deadline)


@operation(host=NAME, drain_deadline=PUBLIC_DEADLINE)
def drain(
    _context: Context, host: str, drain_deadline: str | None = None, yes: bool = False, dry_run: bool = False
) -> None:
    """Fail a load balancer's health URL (clusters without VIPs)."""
    _drain("lb.drain", host, drain_deadline=drain_deadline, yes=yes, dry_run=dry_run)


@operation(host=NAME)
def undrain(_context: Context, host: str, yes: bool = False, dry_run: bool = False) -> None:
    """Restore a drained load balancer's health URL."""
    _drain("lb.undrain", host, yes=yes, dry_run=dry_run)


def _rolling(name: str, summary: str) -> Any:
    """Builds a command that works on one load balancer at a time."""

    def work(
        _context: Context,
        host: str | None = None,
        drain_deadline: str | None = None,
        yes: bool = False,
        dry_run: bool = False,
    ) -> None:
        from bulkhead.operations.commands.maintenance.load_balancers import operate

        with session(f"lb.{name}", yes, dry_run) as run:
            operate(*run, host, drain_deadline=drain_deadline)

    work.__name__, work.__doc__ = name, summary
    decorate = operation(
        optional_operand="host",
        host=HOST,
        drain_deadline=DEADLINE,
    )
    return decorate(work)


collection = Collection(
    "lb",
    failover,
    failback,
    invariants,
    drain,
    undrain,
    _rolling("reload", "Reload the load balancers' configuration, one host at a time."),
    _rolling("restart", "Restart HAProxy and keepalived, one host at a time."),
    _rolling("patch", "Upgrade and reboot every load balancer, one at a time."),
)
