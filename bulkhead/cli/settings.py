"""Commands for the application's settings and the environment's secrets."""

from typing import TYPE_CHECKING

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli import project
from bulkhead.cli.operations import SKIP
from bulkhead.cli.selection import ONE, one
from bulkhead.cli.session import connected, session
from bulkhead.terminal.tasks import SEPARATOR, operation

if TYPE_CHECKING:
    from bulkhead.operations.commands.deploy.request import DeployRequest

ROLLOUT = {
    "bake": "Seconds to watch the change. Default: until there is a verdict.",
    "skip": SKIP,
    "app": ONE,
}
NO_RESTART = "Only edit the project, and contact no host."


@operation(app=ONE)
def settings(_context: Context, json: bool = False, app: str | None = None) -> None:
    """List the application's variables and origins, without secrets."""
    from bulkhead.operations.commands.deploy.variables import show

    show(as_json=json, select=one(app))


def _request(yes: bool, dry_run: bool, bake: str | None, skip: str | None) -> DeployRequest:
    from bulkhead.operations.commands.deploy.request import DeployRequest

    return DeployRequest(
        "deploy", options={"bake": bake}, yes=yes, dry_run=dry_run, skip=skip, keeps_release=True
    )


@operation(assignments="The settings. A value is always plain text.", no_restart=NO_RESTART, **ROLLOUT)
def set_values(
    _context: Context,
    assignments: str,
    yes: bool = False,
    dry_run: bool = False,
    no_restart: bool = False,
    bake: str | None = None,
    skip: str | None = None,
    app: str | None = None,
) -> None:
    """Change settings, and restart the live release with them.

    Builds and migrates nothing. The project is edited once the hosts have the change.
    """
    from bulkhead.projects.variables import change

    changes = change.assignments(assignments.split(SEPARATOR))
    with connected(select=one(app)) as cluster:
        change.operate(*cluster, changes, _request(yes, dry_run, bake, skip), restarts=not no_restart)


@operation(names="The settings to remove.", no_restart=NO_RESTART, **ROLLOUT)
def unset(
    _context: Context,
    names: str,
    yes: bool = False,
    dry_run: bool = False,
    no_restart: bool = False,
    bake: str | None = None,
    skip: str | None = None,
    app: str | None = None,
) -> None:
    """Remove settings, and restart the live release without them."""
    from bulkhead.projects.variables import change

    changes = change.removals(names.split(SEPARATOR))
    with connected(select=one(app)) as cluster:
        change.operate(*cluster, changes, _request(yes, dry_run, bake, skip), restarts=not no_restart)


set_values.variadic = unset.variadic = True
set_values.short_flags = unset.short_flags = {"app": (), "no-restart": ()}  # -n would read as a dry run


@operation(**ROLLOUT)
def apply(
    _context: Context,
    yes: bool = False,
    dry_run: bool = False,
    bake: str | None = None,
    skip: str | None = None,
    app: str | None = None,
) -> None:
    """Give the live release the project's settings and secrets.

    Builds and migrates nothing.
    """
    from bulkhead.operations.commands.deploy.run import operate

    with connected(select=one(app)) as (inventory, connections):
        connections.fail_fast = True
        operate(inventory, connections, _request(yes, dry_run, bake, skip))


@operation(
    optional_operand="file",
    file="A .env file, JSON, or the output of `env -0`, Heroku or Dokku. Default: a pipe.",
    loader="What reads the .env file on the old site: python-dotenv, django-environ, python-decouple, "
    "compose or shell. Default: refuse a line that they read differently.",
    app=ONE,
)
def _import(
    _context: Context,
    file: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
    loader: str | None = None,
    app: str | None = None,
) -> None:
    """Import the variables of an existing site."""
    from bulkhead.projects.variables.run import operate

    operate(file, yes=yes, dry_run=dry_run, loader=loader, select=one(app))


@operation(name="The variable, or site_password. A new one is added to application.secrets.", app=ONE)
def set_secret(_context: Context, name: str, yes: bool = False, app: str | None = None) -> None:
    """Set one of the application's secrets, from a prompt or a pipe."""
    from bulkhead.projects.vault import set_secret as operate

    operate(name, yes=yes, select=one(app))


@operation()
def edit(_context: Context) -> None:
    """Open the environment's secrets in your editor."""
    from bulkhead.projects.vault import edit as operate

    operate()


@operation(optional_operand="name", name="An environment, which then has a password of its own.")
def rekey(_context: Context, name: str | None = None) -> None:
    """Change the vault password of the project, or of one environment."""
    from bulkhead.projects.rekey import operate

    operate(name or "")


@operation()
def replace_ca(_context: Context, yes: bool = False, dry_run: bool = False) -> None:
    """Replace the cluster's CA and all host certificates."""
    from bulkhead.operations.commands.converge.run import converge
    from bulkhead.projects.authority import replace

    with session("secrets.replace-ca", yes, dry_run) as (started, _):
        replace(started, lambda: converge(None))


@operation()
def recover(_context: Context, yes: bool = False, dry_run: bool = False) -> None:
    """Rebuild a lost vault from the secrets that the hosts hold."""
    from bulkhead.projects.recovery import operate

    operate(yes=yes, dry_run=dry_run)


secrets = Collection("secrets", edit, rekey, replace_ca, recover, set=set_secret)
secrets.add_task(project.secrets, "generate", default=True)  # `bulkhead secrets`

variables = Collection("settings", unset, apply, set=set_values)
variables.add_task(settings, "show", default=True)  # `bulkhead settings`
_import._name = "import"  # a keyword of Python. The task finds its operand by this name
variables.add_task(_import)
