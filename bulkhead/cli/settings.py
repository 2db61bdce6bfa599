"""Commands for the application's settings and the environment's secrets."""

from __future__ import annotations

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli import project
from bulkhead.terminal.screen import operation


@operation()
def settings(_context: Context, json: bool = False) -> None:
    """List the application's variables and origins, without secrets."""
    from bulkhead.operations.commands.deploy.variables import show

    show(as_json=json)


@operation(name="A name of application.secrets.")
def set_secret(_context: Context, name: str) -> None:
    """Set one of the application's secrets, from a prompt or a pipe."""
    from bulkhead.projects.vault import set_secret as operate

    operate(name)


@operation()
def edit(_context: Context) -> None:
    """Open the environment's secrets in your editor."""
    from bulkhead.projects.vault import edit as operate

    operate()


secrets = Collection("secrets", edit, set=set_secret)
secrets.add_task(project.secrets, "generate", default=True)  # `bulkhead secrets`
