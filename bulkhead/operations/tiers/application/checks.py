"""Turns problems in a release's Django settings into warnings, or refuses the deploy."""

import textwrap
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from bulkhead.config.command_line import WITHOUT_APP, CommandLine
from bulkhead.config.description.checks import Checks
from bulkhead.errors import RefusedError
from bulkhead.operations.releases.known_warnings import SETTINGS, KnownWarnings

HINTS = {
    "debug": "Set DEBUG = False in the overlay.",
    "sqlite": "Use DATABASE_URL, or remove this database in the overlay.",
    "secret_key": "Add a name to application.secrets, and set the key from os.environ in the overlay.",
    "overlay": "Use os.environ.setdefault in the project, or run `bulkhead app.inspect` again.",
    "localhost": "Use DATABASE_URL, CACHE_URL, JOB_QUEUE_URL or CELERY_BROKER_URL in the overlay.",
    "uploads": "In the overlay: UPLOADS_REPLACE_STORAGE = True",
    "load": "Fix the cause, or add the missing setting to the description.",
}


def enforce(
    checks: Checks,
    host: str,
    problems: Iterable[Mapping[str, Any]],
    say: Callable[[str], None],
    *,
    known: KnownWarnings | None = None,
    command_line: CommandLine = WITHOUT_APP,
) -> None:
    """Raises RefusedError if a problem blocks the deploy.

    With `known`, as in a deploy, only new warnings are printed, and without their fixes.
    """
    unique = {problem["message"]: problem for problem in problems}.values()
    remaining = [problem for problem in unique if not checks.waives(problem["check"], problem["setting"])]
    empty = [problem["setting"] for problem in remaining if problem["check"] == "empty"]
    errors = [problem for problem in remaining if problem.get("is_certain", True)]
    warnings = [problem for problem in remaining if problem not in errors and problem["check"] != "empty"]
    heading = f"WARNING: check these settings, as loaded on {host} (docs/deploy.md#checks-of-settings):"
    lines = []
    if known:
        if known.report(SETTINGS, [_summary(problem) for problem in warnings], say, heading=heading):
            lines.append(f"  For the fixes, run: {command_line('app.check')}")
    elif warnings:
        lines += [heading, *_with_fixes(warnings)]
    if not warnings and not errors:
        lines.append(f"  The settings passed the checks on {host}")
    if empty and not known:
        text = f"empty: the settings read these variables, which have no value: {', '.join(empty)}"
        lines += textwrap.wrap(text, 110, initial_indent="  ", subsequent_indent="    ")
    for line in lines:
        say(line)
    if errors:
        waiver = errors[0]["setting"].partition(".")[0] or errors[0]["check"]
        raise RefusedError(
            "\n".join([f"The settings on {host} are not safe for production:", *_with_fixes(errors)])
            + "\n  No migration ran, and no host was switched.",
            hint=f"Fix them, or waive a check or a setting in application.checks: waive: [{waiver}]",
        )


def _summary(problem: Mapping[str, Any]) -> str:
    return f"{problem['check']}: {problem['message']}"


def _with_fixes(problems: Sequence[Mapping[str, Any]]) -> list[str]:
    lines = []
    for problem in problems:
        lines.append(f"  {_summary(problem)}")
        if fix := problem.get("fix") or HINTS.get(problem["check"]):
            lines.append(f"    {fix}")
    return lines
