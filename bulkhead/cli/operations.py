"""Commands that inspect or change a cluster."""

from __future__ import annotations

from importlib import import_module
from typing import Any

from invoke.context import Context

from bulkhead.cli import lb
from bulkhead.terminal.screen import DRY_RUN, WITHOUT_LOCK, YES, operation


def _read_only(name: str, summary: str, module: str) -> Any:
    """Builds a read-only command."""

    def show(_context: Context, json: bool = False) -> int:
        return int(import_module(f"bulkhead.{module}").run(as_json=json))

    show.__name__, show.__doc__ = name, summary
    return operation(json="Print JSON.")(show)


status = _read_only("status", "Show the cluster's health, problems and suggested fixes.", "status")
queues = _read_only("queues", "Show queue depths and stuck queues.", "status.queue_screen")
ledger = _read_only(
    "ledger", "List past operations, with their time, operator and result.", "cluster.history"
)
volumes = _read_only("volumes", "Show the usage, quota and speed of each volume.", "operations.volume_screen")
releases = _read_only(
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
    release="ID of an existing release. Default: build the application's source.",
    resume="Resume an interrupted or held deploy or rollback.",
    canary="Number of servers in the first batch.",
    batches="Cumulative batch sizes, such as 1,25%,100%.",
    max_failed="Number of hosts that may fail in total.",
    bake="Seconds to watch each batch. Default: until there is a verdict.",
    on_failure="rollback: roll all hosts back. hold: stop and keep the current state.",
    json="Print events as JSON, one per line.",
    yes=YES,
    dry_run=DRY_RUN,
    no_migrate="Skip the migrations and the post-deploy command.",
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
    """Deploy a release in batches, without downtime."""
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
    request = DeployRequest("deploy", release, resume, options, yes=yes, dry_run=dry_run, as_json=json)
    with cluster() as (inventory, connections):
        operate(inventory, connections, request)


@operation(
    optional_operand="release",
    release="ID of the release to roll back to. Default: the one before the last deploy.",
    json="Print events as JSON, one per line.",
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
    """Roll back to the previous release; migrations are not reverted."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.deploy.request import DeployRequest
    from bulkhead.operations.deploy.run import operate

    request = DeployRequest("rollback", release, yes=yes, dry_run=dry_run, as_json=json)
    with cluster() as (inventory, connections):
        operate(inventory, connections, request)


@operation(
    optional_operand="target",
    target="Only this group or host.",
    reboot="Reboot every host, whether it needs it or not.",
    no_reboot="Do not reboot. Services that run replaced code still restart.",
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
    """Restart the brokers one at a time; every queue keeps its quorum."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.base import Operation
    from bulkhead.operations.maintenance.brokers import restart as operate

    with cluster() as (inventory, connections):
        operate(Operation(inventory, "brokers.restart", yes, dry_run), connections)


@operation(
    what="lb.freeze, lb.kill-haproxy, lb.partition, lb.power-off or lb.planned. heal undoes a drill.",
    rate="Requests per second. Default: 60.",
    duration="Length of the fault in seconds. Default: 10.",
    live="Confirm a drill in this live environment. Its users will notice the fault.",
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
    """Inject a load balancer fault under load, and write a report."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.drills.run import DrillRequest, operate

    with cluster() as (inventory, connections):
        return operate(
            inventory, connections, DrillRequest(what, rate, duration, live, drain_deadline, yes, dry_run)
        )


DRAIN = {
    "host": "An application server or a worker host.",
    "pool": "Only this pool of an application server.",
    "without_lock": WITHOUT_LOCK,
    "yes": YES,
    "dry_run": DRY_RUN,
}


@operation(last="Drain it even if too few other hosts remain.", **DRAIN)
def drain(
    _context: Context,
    host: str,
    pool: str | None = None,
    last: bool = False,
    without_lock: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Take a host out of service, letting its work finish."""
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
    """Restart the workers, one host at a time."""
    from bulkhead.cluster.connections import cluster
    from bulkhead.operations.base import Operation
    from bulkhead.operations.maintenance.workers import restart as operate

    with cluster() as (inventory, connections):
        operate(Operation(inventory, "workers.restart", yes, dry_run), connections)


@operation(
    name="Repository, as owner/name.",
    volume="Destination volume.",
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
    """Move every repository off a volume; run it again to resume."""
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
