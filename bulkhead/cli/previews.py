"""Commands for previews of branches."""

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli.session import connected
from bulkhead.terminal.tasks import operation
lazy from bulkhead.operations.commands.previews import run
lazy from bulkhead.operations.commands.previews.host import PreviewHost


@operation(
    branch="A branch, tag or commit of the application's source.",
    source="Build this directory as it is. BRANCH then only names the preview.",
    fresh="Discard the preview's data, and start over.",
    empty="Start with an empty database, even if the project allows copies of production's.",
)
def up(
    _context: Context, branch: str, source: str | None = None, fresh: bool = False, empty: bool = False
) -> None:
    """Create or update the preview of a branch, and print its URL."""
    with connected() as cluster:
        run.up(PreviewHost(*cluster), run.PreviewRequest(branch, source, is_fresh=fresh, is_empty=empty))


@operation(branch="The branch, as `bulkhead previews` lists it.")
def down(_context: Context, branch: str) -> None:
    """Delete the preview of a branch, with its data."""
    with connected() as cluster:
        run.down(PreviewHost(*cluster), branch)


@operation()
def previews(_context: Context, json: bool = False) -> None:
    """List the previews, with their URLs and expiry."""
    with connected() as cluster:
        run.show(PreviewHost(*cluster), as_json=json)


collection = Collection("preview", up, down)
