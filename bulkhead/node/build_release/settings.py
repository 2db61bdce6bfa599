"""Loads Django's settings, so that a mistake in them fails the build and not a migration."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping, Sequence
from pathlib import Path

from bulkhead.node.build_release.hints import of_command
from bulkhead.node.build_release.steps import run, timed
from bulkhead.node.cause import find_cause
from bulkhead.node.errors import Refusal

MODULE = "DJANGO_SETTINGS_MODULE"
LOAD = "import django; django.setup()"
# Errors that the real settings would not fix. Other errors may be caused by a build's placeholders.
CERTAIN = re.compile(
    r"^ *(?:(?:Import|Indentation|ModuleNotFound|Name|Syntax|Tab)Error\b|.* is missing\. Add it)", re.M
)


def load(
    tree: Path,
    environment: Mapping[str, str],
    placeholders: Mapping[str, str],
    build: Sequence[Sequence[str]],
) -> list[str]:
    """Returns a note about settings that do not load, but may do so with their real values."""
    module = environment.get(MODULE) or named_in(tree / "app/manage.py")
    has_django = any(tree.glob("venv/lib/python*/site-packages/django/__init__.py"))
    if not module or not has_django or any("collectstatic" in command for command in build):
        return []
    command = [str(tree / "venv/bin/python"), "-c", LOAD]
    try:
        with timed(f"import {module}"):
            run(
                "settings",
                command,
                {**environment, MODULE: module},
                tree / "app",
                lambda output: of_command(output, placeholders),
                f"import {module}",
            )
    except Refusal as refusal:
        if CERTAIN.search(str(refusal)):
            raise
        return [f"{module} does not load with placeholders: {find_cause(str(refusal)) or refusal}"]
    return []


def prepare_draft(tree: Path, environment: Mapping[str, str]) -> None:
    """Some settings create directories when they first load, which hosts do not allow."""
    if module := environment.get(MODULE) or named_in(tree / "app/manage.py"):
        with contextlib.suppress(Refusal):
            run(
                "settings",
                [str(tree / "venv/bin/python"), "-c", f"import {module}"],
                environment,
                tree / "app",
            )


def named_in(program: Path) -> str:
    """The settings module that manage.py chooses."""
    text = program.read_text(errors="replace") if program.is_file() else ""
    match = re.search(rf"{MODULE}['\"]\s*[,\]][\s=]*['\"]([\w.]+)['\"]", text)
    return match[1] if match else ""
