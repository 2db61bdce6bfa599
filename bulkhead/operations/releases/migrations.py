"""Reads the output of `release migrate`, and counts Django's migrations."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from bulkhead.config.problem import listed

# Django's output.
NONE_RAN = "No migrations to apply."
RAN = "Applying "
RESTORE_POINT = "Restore point: "  # Bulkhead's

MAX_LISTED = 10
LEDGER_CHARACTERS = 2000


def restore_point(output: str) -> tuple[str, str]:
    """Returns the database's time just before the first change, or "", and the rest of the output."""
    before, _, after = output.partition(RESTORE_POINT)
    moment, _, rest = after.partition("\n")
    return moment.strip(), (before + rest).strip()


def that_ran(output: str) -> list[str]:
    """Returns Django's line for each applied migration, or the full output of any other program."""
    if NONE_RAN in output:
        return []
    lines = [line.strip() for line in output.splitlines()]
    return [line for line in lines if line.startswith(RAN)] or lines or ["(no output)"]


def ledger_fields(output: str) -> dict[str, Any]:
    """Returns the fields of the event `migrated`. `said` has room for only a few dozen migrations."""
    applied = [line for line in that_ran(output) if line.startswith(RAN)]
    return {"said": output[-LEDGER_CHARACTERS:], "applied": applied}


def in_entry(entry: Mapping[str, Any]) -> list[str]:
    """Like that_ran(), for the ledger's event `migrated`."""
    return list(entry.get("applied") or that_ran(str(entry["said"])))


def by_app(apps: Sequence[str]) -> str:
    """Returns `14 migrations: auth (12) and shop (2)`. `apps` has the app of each migration."""
    counts = Counter(apps).most_common()
    return f"{len(apps)} migrations: {listed(f'{app} ({count})' for app, count in counts)}"


def counted(ran: Sequence[str]) -> list[str]:
    """Returns the lines of that_ran() for the screen: all of a few, or else their number."""
    if len(ran) <= MAX_LISTED:
        return list(ran)
    if all(line.startswith(RAN) for line in ran):
        return [by_app([line.removeprefix(RAN).partition(".")[0] for line in ran])]
    return [f"({len(ran) - MAX_LISTED} earlier lines are not shown)", *ran[-MAX_LISTED:]]


def shortened(output: str) -> list[str]:
    """Returns the output of `migrate` for the screen. What the migrations themselves print is kept."""
    lines = output.splitlines()
    applied = [line.strip() for line in lines if line.strip().startswith(RAN)]
    if len(applied) <= MAX_LISTED:
        return lines
    # A migration's own output comes between its name and its OK.
    others = [line for line in lines if not (line.strip().startswith(RAN) and line.endswith("... OK"))]
    return [*others, f"  Applied {counted(applied)[0]}"]
