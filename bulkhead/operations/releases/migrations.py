"""Recognizes Django's migrations, in a release's files and in the output of `migrate`."""

from __future__ import annotations

# Django's output.
NONE_RAN = "No migrations to apply."
RAN = "Applying "


def that_ran(output: str) -> list[str]:
    """Returns Django's line for each applied migration, or the full output of any other program."""
    if NONE_RAN in output:
        return []
    lines = [line.strip() for line in output.splitlines()]
    return [line for line in lines if line.startswith(RAN)] or lines or ["(no output)"]


def is_migration(path: str) -> bool:
    return path.endswith(".py") and "/migrations/" in f"/{path}" and not path.endswith("/__init__.py")
