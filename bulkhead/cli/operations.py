"""Commands that inspect or change a cluster."""

from invoke.context import Context

from bulkhead.cli import lb
from bulkhead.cli.selection import ALL_OR_ONE, ONE, all_or_one, one
from bulkhead.cli.session import connected, session
from bulkhead.terminal.tasks import operation, whole_number

SKIP = "Hosts to leave out, comma-separated. They catch up by themselves when they return."
DOWNTIME = "Migrate even if users may get the maintenance page."
OVERWRITE = "Apply this checkout even if that undoes changes from another one."
DATA_LOSS = "Migrate even if that loses the data that the plan names."


@operation(app=ALL_OR_ONE)
def status(_context: Context, json: bool = False, app: str | None = None) -> int:
    """Show the cluster's health, problems and suggested fixes."""
    from bulkhead.status import run

    return run(as_json=json, select=all_or_one(app))


@operation(app=ONE)
def queues(_context: Context, json: bool = False, app: str | None = None) -> int:
    """Show queue depths and stuck queues."""
    from bulkhead.status.queue_screen import run

    return run(as_json=json, select=one(app))


@operation()
def ledger(_context: Context, json: bool = False) -> int:
    """List past operations, with their time, operator and result."""
    from bulkhead.cluster.history import run

    return run(as_json=json)


@operation()
def volumes(_context: Context, json: bool = False) -> int:
    """Show the usage, quota and speed of each volume."""
    from bulkhead.operations.commands.storage.volume_screen import run

    return run(as_json=json)


@operation(app=ONE)
def releases(_context: Context, json: bool = False, app: str | None = None) -> int:
    """Show which release each host runs, and past deploys."""
    from bulkhead.operations.commands.deploy.releases import run

    return run(as_json=json, select=one(app))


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
    no_migrate="Skip the migrations and the post-deploy command.",
    accept_downtime=DOWNTIME,
    accept_data_loss=DATA_LOSS,
    skip=SKIP,
    ref="Build this branch, tag or commit of the source.",
    source="Build this directory instead of application.source, as in CI.",
    overwrite=OVERWRITE,
    wait="Seconds to wait if another operation holds the lock. Default: refuse at once.",
    app=ONE,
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
    skip: str | None = None,
    ref: str | None = None,
    source: str | None = None,
    app: str | None = None,
    accept_downtime: bool = False,
    accept_data_loss: bool = False,
    overwrite: bool = False,
    wait: str | None = None,
) -> None:
    """Deploy a release in batches, without downtime."""
    from bulkhead.operations.commands.deploy.request import DeployRequest
    from bulkhead.operations.commands.deploy.run import operate

    options = {
        "canary": canary,
        "batches": batches,
        "max_failed": max_failed,
        "bake": bake,
        "on_failure": on_failure,
        "no_migrate": no_migrate or None,
    }
    request = DeployRequest(
        "deploy",
        release,
        resume,
        options,
        yes=yes,
        dry_run=dry_run,
        as_json=json,
        skip=skip,
        ref=ref,
        source=source,
        overwrite=overwrite,
        wait_seconds=whole_number("--wait", wait, most=86400, example=1800) or 0,
        accept_downtime=accept_downtime,
        accept_data_loss=accept_data_loss,
    )
    with connected(select=one(app)) as (inventory, connections):
        connections.fail_fast = True
        operate(inventory, connections, request)


@operation(
    optional_operand="release",
    release="ID of the release to roll back to. Default: the one before the last deploy.",
    json="Print events as JSON, one per line.",
    accept_downtime=DOWNTIME,
    accept_data_loss=DATA_LOSS,
    skip=SKIP,
    app=ONE,
)
def rollback(
    _context: Context,
    release: str | None = None,
    json: bool = False,
    yes: bool = False,
    dry_run: bool = False,
    skip: str | None = None,
    app: str | None = None,
    accept_downtime: bool = False,
    accept_data_loss: bool = False,
) -> None:
    """Roll back to the previous release, and make the schema fit it."""
    from bulkhead.operations.commands.deploy.request import DeployRequest
    from bulkhead.operations.commands.deploy.run import operate

    request = DeployRequest(
        "rollback",
        release,
        yes=yes,
        dry_run=dry_run,
        as_json=json,
        skip=skip,
        accept_downtime=accept_downtime,
        accept_data_loss=accept_data_loss,
    )
    with connected(select=one(app)) as (inventory, connections):
        connections.fail_fast = True
        operate(inventory, connections, request)


@operation(
    optional_operand="target",
    target="Only this group or host.",
    reboot="Reboot every host, whether it needs it or not.",
    no_reboot="Do not reboot. Services that run replaced code still restart.",
    drain_deadline=lb.DEADLINE,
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
    from bulkhead.operations.commands.maintenance.patch import Request, operate

    request = Request.of(target, reboot=reboot, no_reboot=no_reboot, drain_deadline=drain_deadline)
    with session("patch", yes, dry_run) as run:
        operate(*run, request)


@operation()
def restart_brokers(_context: Context, yes: bool = False, dry_run: bool = False) -> None:
    """Restart the brokers one at a time; every queue keeps its quorum."""
    from bulkhead.operations.commands.maintenance.brokers import restart as operate

    with session("brokers.restart", yes, dry_run) as run:
        operate(*run)


@operation(
    what="acceptance reboots each host, and tests a notification and a restore. With VIPs, also a fault: "
    "lb.freeze, lb.kill-haproxy, lb.partition, lb.power-off or lb.planned. heal undoes a drill.",
    rate="Requests per second. Default: 60, and 10 for acceptance.",
    duration="Length of the fault in seconds. Default: 10.",
    live="Confirm a fault in this live environment. Its users will notice it.",
    drain_deadline=lb.DEADLINE,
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
    """Test the cluster under load, and write a report."""
    from bulkhead.operations.commands.drills.run import DrillRequest, operate

    with connected() as (inventory, connections):
        return operate(
            inventory, connections, DrillRequest(what, rate, duration, live, drain_deadline, yes, dry_run)
        )


DRAIN = {
    "host": "An application server or a worker host.",
    "pool": "Only this pool of an application server.",
}


@operation(last="Drain it even if too few other hosts remain.", **DRAIN, app=ALL_OR_ONE)
def drain(
    _context: Context,
    host: str,
    pool: str | None = None,
    last: bool = False,
    without_lock: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
    app: str | None = None,
) -> None:
    """Take a host out of service, letting its work finish."""
    from bulkhead.operations.commands.drain.request import DrainRequest
    from bulkhead.operations.commands.drain.run import drain as operate

    with connected(select=all_or_one(app)) as (inventory, connections):
        operate(inventory, connections, DrainRequest(host, pool, last, without_lock, yes, dry_run))


@operation(**DRAIN, app=ALL_OR_ONE)
def undrain(
    _context: Context,
    host: str,
    pool: str | None = None,
    without_lock: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
    app: str | None = None,
) -> None:
    """Put a drained host back into service."""
    from bulkhead.operations.commands.drain.request import DrainRequest
    from bulkhead.operations.commands.drain.run import undrain as operate

    with connected(select=all_or_one(app)) as (inventory, connections):
        operate(inventory, connections, DrainRequest(host, pool, False, without_lock, yes, dry_run))


@operation(app=ONE)
def restart_workers(
    _context: Context, yes: bool = False, dry_run: bool = False, app: str | None = None
) -> None:
    """Restart the workers, one host at a time."""
    from bulkhead.operations.commands.maintenance.workers import restart as operate

    with session("workers.restart", yes, dry_run, select=one(app)) as run:
        operate(*run)


@operation(name="Repository, as owner/name.", volume="Destination volume.")
def move(_context: Context, name: str, volume: str, yes: bool = False, dry_run: bool = False) -> None:
    """Move a repository to another volume while it is in use."""
    from bulkhead.operations.commands.storage.volumes import move as operate

    with session(f"repos.move {name} {volume}", yes, dry_run) as run:
        operate(*run, name, volume)


@operation(volume="Volume to empty.")
def evacuate(_context: Context, volume: str, yes: bool = False, dry_run: bool = False) -> None:
    """Move every repository off a volume; run it again to resume."""
    from bulkhead.operations.commands.storage.volumes import evacuate as operate

    with session(f"volumes.evacuate {volume}", yes, dry_run) as run:
        operate(*run, volume)


@operation(volume="Volume whose old copies are deleted.")
def confirm(_context: Context, volume: str, yes: bool = False, dry_run: bool = False) -> None:
    """Delete the old copies that moves left on a volume."""
    from bulkhead.operations.commands.storage.volumes import confirm as operate

    with session(f"volumes.confirm {volume}", yes, dry_run) as run:
        operate(*run, volume)
