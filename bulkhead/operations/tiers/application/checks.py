"""Turns problems in a release's Django settings into warnings, or refuses the deploy."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from bulkhead.config.checks import Checks
from bulkhead.errors import RefusedError

HINTS = {
    "debug": "Set DEBUG = False in the overlay.",
    "sqlite": "Use DATABASE_URL, or remove this database in the overlay.",
    "secret_key": "Add a name to application.secrets, and set the key from os.environ in the overlay.",
    "overlay": "Use os.environ.setdefault in the project, or run `bulkhead app.inspect` again.",
    "localhost": "Use DATABASE_URL, CACHE_URL, JOB_QUEUE_URL or CELERY_BROKER_URL in the overlay.",
    "uploads": "Set STORAGES from UPLOADS_S3_OPTIONS in the overlay (docs/files.md).",
    "load": "Fix the cause, or add the missing setting to the description.",
}


def judge(
    checks: Checks, host: str, problems: Iterable[Mapping[str, str]], say: Callable[[str], None]
) -> None:
    """Raises RefusedError if a strict description has a problem that it does not waive."""
    remaining = {
        problem["message"]: problem
        for problem in problems
        if not checks.waives(problem["check"], problem["setting"])
    }
    if not remaining:
        say(f"  The settings passed the checks on {host}")
        return
    lines = []
    for check in dict.fromkeys(problem["check"] for problem in remaining.values()):
        lines += [f"{check}: {text}" for text, problem in remaining.items() if problem["check"] == check]
        lines.append(f"  {HINTS[check]}")
    if not checks.strict:
        say(f"WARNING: the settings on {host} are not safe for production (docs/application.md#checks):")
        for line in lines:
            say(f"  {line}")
        return
    first = next(iter(remaining.values()))["check"]
    raise RefusedError(
        f"The settings on {host} are not safe for production:"
        + "".join(f"\n  {line}" for line in lines)
        + "\n  No migration ran, and no host was switched.",
        hint=f"Fix them, or waive a check in the description: checks: {{strict: true, waive: [{first}]}}",
    )
