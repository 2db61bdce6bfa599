"""How 0.4.0 added --app to hints, kept for callers of these names. Bulkhead uses config/_command_line.py."""

from __future__ import annotations

import re

_application = ""
# Commands that take --app. With several applications, these need it, and the others default to all.
OF_ONE_APPLICATION = (
    *(
        "deploy",
        "rollback",
        "releases",
        "settings",
        "secrets.set",
        "settings.import",
        "app.check",
        "app.restart",
        "app.run",
    ),
    *("db.copy", "db.dump", "db.import", "db.load", "db.shell", "maintenance.off", "maintenance.on"),
    *("queues", "dead-letters", "dead-letters.discard", "dead-letters.retry", "workers.restart"),
    "uploads.import",
)
OF_ANY_APPLICATION = ("status", "logs", "drain", "undrain", "db.restore")
_OF_APPLICATION = re.compile(
    r"\bbulkhead (--environment \S+ )?"
    rf"({'|'.join(OF_ONE_APPLICATION)}|(un)?drain|db.restore(?= --to))(?![.-]?\w)"
    r"(?![^\n#`]* --app )"
)


def work_on_application(name: str) -> None:
    """Adds `--app` to the commands that are printed from now on."""
    global _application
    _application = name


def with_application(text: str, name: str) -> str:
    """Adds `--app` to those commands in the text that concern one application."""
    return _OF_APPLICATION.sub(rf"\g<0> --app {name}", text) if name else text
