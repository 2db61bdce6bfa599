"""Commands that look at a cluster or change it."""

from __future__ import annotations

from importlib import import_module
from typing import Any

from invoke.context import Context

from bulkhead.cli import lb
from bulkhead.terminal.screen import DRY_RUN, WITHOUT_LOCK, YES, operation


def _look(name: str, what: str, module: str) -> Any:
    """A command that changes nothing."""

    def look(_context: Context, json: bool = False) -> int:
        return int(import_module(f"bulkhead.{module}").run(as_json=json))

    look.__name__, look.__doc__ = name, what
    return operation(json="Print JSON.")(look)


status = _look("status", "Show what runs where, what is wrong, and the next command.", "status")
queues = _look("queues", "Show what waits in every queue, and what is stuck.", "status.queue_screen")
ledger = _look("ledger", "List past operations: when, by whom, with what result.", "cluster.history")
volumes = _look("volumes", "Show use, quota and speed of every volume.", "operations.volume_screen")
releases = _look(
    "releases",
    "Show which release each host runs, and past deploys.",
    "operations.deploy.releases",
)


@operation(
    port="Port on 127.0.0.1. Default: a free one.",
    no_browser="Only print the URL.",
    grafana="Write the pages as Grafana dashboards into this directory, and exit.",
)
def dashboard(
    _context: Context, port: str | None = None, no_browser: bool = False, grafana: str | None = None
) -> None:
    """Open alerts and charts in a browser, through SSH."""
    from bulkhead.dashboard.run import operate

    operate(port=port, no_browser=no_browser, export_to=grafana)


@operation(
    optional_operand="release",
    release="Id of a release that was built before. Without it, the working tree is built.",
    resume="Continue the deploy or rollback that was interrupted or held.",
    canary="Servers in the first batch.",
    batches="Servers that run the release at the end of each batch: 1,25%,100%.",
    max_failed="Hosts that may fail in the whole run.",
    bake="Seconds to watch each batch.",
    on_failure="rollback: return every host to its previous release. hold: stop there.",
    json="Events as JSON, one object a line.",
    yes=YES,
    dry_run=DRY_RUN,
    no_migrate="Run neither the migrations nor the command after the deploy.",
)
def deploy(
    _context: Context,
    release: str | None = None,
    resume: bool = False,
    canary: str | None = None,
    batches: str | None = None,
    max_failed: str | None = None,
    bake: str | None = None,
    on_failure: str | None = None,
    json: bool = False,
    yes: bool = False,
    dry_run: bool = False,
    no_migrate: bool = False,
) -> None:
    """Deploy a release to every host, in batches; no request is lost."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.deploy.request import DeployRequest
    from bulkhead.operations.deploy.run import operate

    options = {
        "canary": canary,
        "batches": batches,
        "max_failed": max_failed,
        "bake": bake,
        "on_failure": on_failure,
        "no_migrate": no_migrate or None,
    }
    wish = DeployRequest("deploy", release, resume, options, yes=yes, dry_run=dry_run, as_json=json)
    with cluster() as (inventory, connections):
        operate(inventory, connections, wish)


@operation(
    optional_operand="release",
    release="Id of the release to return to. Without it, the one before the last deploy.",
    json="Events as JSON, one object a line.",
    yes=YES,
    dry_run=DRY_RUN,
)
def rollback(
    _context: Context,
    release: str | None = None,
    json: bool = False,
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Return every host to its previous release; migrations stay."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.deploy.request import DeployRequest
    from bulkhead.operations.deploy.run import operate

    wish = DeployRequest("rollback", release, yes=yes, dry_run=dry_run, as_json=json)
    with cluster() as (inventory, connections):
        operate(inventory, connections, wish)


@operation(
    optional_operand="target",
    target="Only this group or host, by its inventory name.",
    reboot="Reboot every host, whether it needs it or not.",
    no_reboot="Reboot no host. Services that run replaced code still restart.",
    drain_deadline=lb.DEADLINE,
    yes=YES,
    dry_run=DRY_RUN,
)
def patch(
    _context: Context,
    target: str | None = None,
    reboot: bool = False,
    no_reboot: bool = False,
    yes: bool = False,
    dry_run: bool = False,
    drain_deadline: str | None = None,
) -> None:
    """Upgrade every host, one at a time, and reboot those that need it."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.base import Operation
    from bulkhead.operations.maintenance.patch import Request, operate

    request = Request.of(target, reboot=reboot, no_reboot=no_reboot, drain_deadline=drain_deadline)
    with cluster() as (inventory, connections):
        operate(Operation(inventory, "patch", yes, dry_run), connections, request)


@operation(yes=YES, dry_run=DRY_RUN)
def restart_brokers(_context: Context, yes: bool = False, dry_run: bool = False) -> None:
    """Restart every broker, one at a time; no queue loses its majority."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.base import Operation
    from bulkhead.operations.maintenance.brokers import restart as operate

    with cluster() as (inventory, connections):
        operate(Operation(inventory, "brokers.restart", yes, dry_run), connections)


@operation(
    what="lb.freeze, lb.kill-haproxy, lb.partition, lb.power-off, lb.planned; heal: undo a drill.",
    rate="Requests per second. Default: 60.",
    duration="Length of the fault in seconds. Default: 10.",
    live="Name of a live environment, whose users will notice the fault.",
    drain_deadline=lb.DEADLINE,
    yes=YES,
    dry_run=DRY_RUN,
)
def drill(
    _context: Context,
    what: str,
    rate: str | None = None,
    duration: str | None = None,
    live: str | None = None,
    drain_deadline: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
) -> int:
    """Break a load balancer under load, repair it, write a report."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.drills.run import DrillRequest, operate

    with cluster() as (inventory, connections):
        return operate(
            inventory, connections, DrillRequest(what, rate, duration, live, drain_deadline, yes, dry_run)
        )


DRAIN = {
    "host": "Application server or worker host, by its inventory name.",
    "pool": "Only this pool of an application server.",
    "without_lock": WITHOUT_LOCK,
    "yes": YES,
    "dry_run": DRY_RUN,
}


@operation(last="Drain it even if too few others are left.", **DRAIN)
def drain(
    _context: Context,
    host: str,
    pool: str | None = None,
    last: bool = False,
    without_lock: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Take a host out of service; its running work finishes."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.drain.request import DrainRequest
    from bulkhead.operations.drain.run import drain as operate

    with cluster() as (inventory, connections):
        operate(inventory, connections, DrainRequest(host, pool, last, without_lock, yes, dry_run))


@operation(**DRAIN)
def undrain(
    _context: Context,
    host: str,
    pool: str | None = None,
    without_lock: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Put a drained host back into service."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.drain.request import DrainRequest
    from bulkhead.operations.drain.run import undrain as operate

    with cluster() as (inventory, connections):
        operate(inventory, connections, DrainRequest(host, pool, False, without_lock, yes, dry_run))


@operation(yes=YES, dry_run=DRY_RUN)
def restart_workers(_context: Context, yes: bool = False, dry_run: bool = False) -> None:
    """Restart the workers of every host, one host at a time."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.base import Operation
    from bulkhead.operations.maintenance.workers import restart as operate

    with cluster() as (inventory, connections):
        operate(Operation(inventory, "workers.restart", yes, dry_run), connections)


@operation(
    name="Repository, as owner/name.",
    volume="Volume to move it to.",
    yes=YES,
    dry_run=DRY_RUN,
)
def move(_context: Context, name: str, volume: str, yes: bool = False, dry_run: bool = False) -> None:
    """Move a repository to another volume while it is in use."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.base import Operation
    from bulkhead.operations.storage.volumes import move as operate

    with cluster() as (inventory, connections):
        operate(Operation(inventory, f"repos.move {name} {volume}", yes, dry_run), connections, name, volume)


@operation(
    volume="Volume to empty.",
    yes=YES,
    dry_run=DRY_RUN,
)
def evacuate(_context: Context, volume: str, yes: bool = False, dry_run: bool = False) -> None:
    """Move every repository off a volume; repeat it to continue."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.base import Operation
    from bulkhead.operations.storage.volumes import evacuate as operate

    with cluster() as (inventory, connections):
        operate(Operation(inventory, f"volumes.evacuate {volume}", yes, dry_run), connections, volume)


@operation(
    volume="Volume whose old copies are deleted.",
    yes=YES,
    dry_run=DRY_RUN,
)
def confirm(_context: Context, volume: str, yes: bool = False, dry_run: bool = False) -> None:
    """Delete the old copies that moves left on a volume."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.base import Operation
    from bulkhead.operations.storage.volumes import confirm as operate

    with cluster() as (inventory, connections):
        operate(Operation(inventory, f"volumes.confirm {volume}", yes, dry_run), connections, volume)
