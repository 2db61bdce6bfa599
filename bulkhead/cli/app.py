"""Commands for the application."""

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli.selection import ALL_OR_ONE, ONE, all_or_one, one
from bulkhead.cli.session import connected, session
from bulkhead.terminal.tasks import operation


@operation(
    where="A project's directory, or the URL of its Git repository.",
    ref="Branch, tag or commit of a Git URL.",
    directory="Subdirectory that contains the project, if there are several.",
)
def inspect(_context: Context, where: str, ref: str | None = None, directory: str | None = None) -> None:
    """Generate an application description from a Django project."""
    from bulkhead.projects.inspection.run import operate

    operate(where, ref=ref, directory=directory)


@operation(
    command="The program and its arguments.",
    host="Host to run it on. Default: the first reachable one.",
    app=ONE,
    release="ID of a release on the hosts. Default: the live one, or else the newest.",
    detach="Leave it running on the host, with its output in the logs.",
)
def run(
    _context: Context,
    command: str,
    host: str | None = None,
    app: str | None = None,
    release: str | None = None,
    detach: bool = False,
) -> int:
    """Run a command on a host, with the application's settings."""
    from bulkhead.operations.commands.app_run import operate

    return operate(command, host, release=release, select=one(app), detach=detach)


@operation(stop="Stop the run with this ID.", app=ALL_OR_ONE)
def runs(_context: Context, stop: str | None = None, json: bool = False, app: str | None = None) -> int:
    """List the detached runs of app.run, or stop one."""
    from bulkhead.operations.commands.app_runs import operate

    with connected(select=all_or_one(app)) as (inventory, connections):
        return operate(inventory, connections, stop, as_json=json)


@operation(try_="Also use each file storage, cache and broker once. Sends no mail and no task.", app=ONE)
def check(_context: Context, json: bool = False, try_: bool = False, app: str | None = None) -> None:
    """Check the application's real settings on a host; deploy nothing."""
    from bulkhead.operations.commands.deploy.check import operate

    with session("app.check", yes=True, dry_run=False, select=one(app)) as (started, connections):
        connections.fail_fast = True
        operate(started, connections, as_json=json, try_services=try_)


@operation(app=ONE)
def warnings(_context: Context, app: str | None = None) -> None:
    """List the warnings of the last deploy in full."""
    from bulkhead.operations.commands.deploy.last_warnings import show

    with connected(select=one(app)) as (inventory, connections):
        show(inventory, connections)


@operation(app=ONE)
def restart(_context: Context, yes: bool = False, dry_run: bool = False, app: str | None = None) -> None:
    """Restart the application, one host at a time, without downtime."""
    from bulkhead.operations.commands.maintenance.application import restart as operate

    with session("app.restart", yes, dry_run, select=one(app)) as started:
        operate(*started)


@operation(
    where="A Django project's directory or Git URL, or the name of an application to copy for staging.",
    domain="Its public DNS names, separated by commas.",
    name="Its name. Default: that of the project, or else the start of the domain.",
    ref="Branch, tag or commit of a Git URL.",
    directory="Subdirectory that contains the project, if there are several.",
)
def add(
    _context: Context,
    where: str,
    domain: str | None = None,
    name: str | None = None,
    ref: str | None = None,
    directory: str | None = None,
) -> None:
    """Add another application to this environment's inventory."""
    from bulkhead.projects.applications.add import operate

    operate(where, domain=domain, name=name, ref=ref, directory=directory)


@operation(name="An additional application.")
def remove(_context: Context, name: str, yes: bool = False, dry_run: bool = False) -> None:
    """Stop an application, and keep its data."""
    from bulkhead.operations.commands.converge.run import converge
    from bulkhead.projects.applications.removal import remove as operate

    with session(f"app.remove {name}", yes, dry_run) as (started, _):
        operate(started, name, lambda: converge(None))


@operation(name="A removed application.")
def delete(_context: Context, name: str, yes: bool = False, dry_run: bool = False) -> None:
    """Delete the data of a removed application."""
    from bulkhead.projects.applications.removal import delete as operate

    with session(f"app.delete {name}", yes, dry_run) as started:
        operate(*started, name)


collection = Collection("app", inspect, check, warnings, run, runs, restart, add, remove, delete)
