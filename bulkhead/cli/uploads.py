"""Commands for the object store."""

from __future__ import annotations

import shlex

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli.session import session
from bulkhead.terminal.screen import operation


@operation(
    optional_operand="directory",
    directory="A copy of MEDIA_ROOT on this machine. Default: the cluster's former volume.",
)
def import_(
    _context: Context, directory: str | None = None, yes: bool = False, dry_run: bool = False
) -> None:
    """Move existing uploads into the cluster's object store."""
    from bulkhead.operations.commands.uploads import operate

    name = shlex.join(["uploads.import", *filter(None, [directory])])
    with session(name, yes, dry_run, kind="uploads.import") as run:
        operate(*run, directory)


import_.__name__ = "import"  # a Python keyword
collection = Collection("uploads", import_)
