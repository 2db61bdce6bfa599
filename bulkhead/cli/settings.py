"""Commands for the application's settings and the environment's secrets."""

from __future__ import annotations

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli import project
from bulkhead.cli.selection import ONE, one
from bulkhead.cli.session import session
from bulkhead.terminal.tasks import operation


@operation(app=ONE)
def settings(_context: Context, json: bool = False, app: str | None = None) -> None:
    """List the application's variables and origins, without secrets."""
    from bulkhead.operations.commands.deploy.variables import show

    show(as_json=json, select=one(app))


@operation(
    optional_operand="file", file="A .env file, or the output of `heroku config`. Default: a pipe.", app=ONE
)
def _import(
    _context: Context,
    file: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
    app: str | None = None,
) -> None:
    """Import the variables of an existing site."""
    from bulkhead.projects.variables.run import operate

    operate(file, yes=yes, dry_run=dry_run, select=one(app))


@operation(name="A name of application.secrets, or site_password.", app=ONE)
def set_secret(_context: Context, name: str, app: str | None = None) -> None:
    """Set one of the application's secrets, from a prompt or a pipe."""
    from bulkhead.projects.vault import set_secret as operate

    operate(name, select=one(app))


@operation()
def edit(_context: Context) -> None:
    """Open the environment's secrets in your editor."""
    from bulkhead.projects.vault import edit as operate

    operate()


@operation()
def rekey(_context: Context) -> None:
    """Change the vault password of all environments."""
    from bulkhead.projects.rekey import operate

    operate()


@operation()
def replace_ca(_context: Context, yes: bool = False, dry_run: bool = False) -> None:
    """Replace the cluster's CA and all host certificates."""
    from bulkhead.operations.commands.converge.run import converge
    from bulkhead.projects.authority import replace

    with session("secrets.replace-ca", yes, dry_run) as (started, _):
        replace(started, lambda: converge(None))


secrets = Collection("secrets", edit, rekey, replace_ca, set=set_secret)
secrets.add_task(project.secrets, "generate", default=True)  # `bulkhead secrets`

variables = Collection("settings")
variables.add_task(settings, "show", default=True)  # `bulkhead settings`
_import._name = "import"  # a keyword of Python. The task finds its operand by this name
variables.add_task(_import)
