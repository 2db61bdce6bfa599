"""The list of previews, and the report of a rehearsal."""

import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from bulkhead.config.problem import listed
from bulkhead.operations.commands.previews.host import Listed
from bulkhead.status.units import duration
from bulkhead.terminal.text import columns

DAY_SECONDS = 86400


def table(slots: int, previews: Sequence[Listed]) -> list[str]:
    if not previews:
        return [f"No previews; {slots} can exist at a time. To create one, run: bulkhead preview.up BRANCH"]
    rows = [("branch", "state", "commit", "data", "expires in", "URL"), *map(_row, previews)]
    lines = [*columns(rows), "", f"{len(previews)} of {slots} slots are in use."]
    if broken := [preview["branch"] for preview in previews if preview["state"] in ("down", "interrupted")]:
        lines.append(f"To see why one does not run, start it again: bulkhead preview.up {broken[0]}")
    return lines


def _row(preview: Listed) -> tuple[str, ...]:
    data = "" if not preview["release"] else "own" if preview["rehearsal"] is None else "scrubbed copy"
    commit = preview["commit"][:8] + "-dirty" * preview["commit"].endswith("-dirty")
    return preview["branch"], preview["state"], commit, data, remaining(preview), preview["url"]


def remaining(preview: Listed) -> str:
    seconds = max(0, int(preview["expires"] - time.time()))
    return duration(
        seconds + DAY_SECONDS // 2 if seconds > 2 * DAY_SECONDS else seconds
    )  # to the nearest day


def rehearsal(report: Mapping[str, Sequence[Any]]) -> Iterator[str]:
    """What the branch's migrations have cost on the copy, over all of the preview's updates."""
    migrations, pauses = report.get("migrations", ()), report.get("pauses", ())
    if unanalysed := report.get("unanalysed"):
        yield f"The migrations were not rehearsed: {unanalysed[0]}."
        return
    if not migrations and not pauses:
        yield "The branch has no migrations that production lacks."
        return
    yield "Rehearsal on the copy of production's data:"
    rows = [(row["name"], f"{row['seconds']:.2f} s", _locks(row["locks"])) for row in migrations]
    yield from (f"  {line}" for line in columns(rows))
    if pauses:
        seconds = sum(row["seconds"] for row in migrations)
        yield f"  A deploy would pause the site for these migrations ({seconds:.1f} s here), because:"
        yield from (f"    {reason}" for reason in pauses)
    else:
        yield "  A deploy would not pause the site."
    for loss in report.get("losses", ()):
        yield f"  It would need --accept-data-loss: {loss}"


def _locks(locks: Mapping[str, str]) -> str:
    parts = [
        f"{blocked} of {listed([table for table in sorted(locks) if locks[table] == blocked])}"
        for blocked in sorted(set(locks.values()))
    ]
    return f"blocked {', and '.join(parts)}" if parts else "locked no existing table"
