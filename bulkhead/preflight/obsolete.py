"""Lines of a project that have no effect any more."""

from collections.abc import Iterable, Iterator
from pathlib import Path

import yaml

from bulkhead.config import project_file
from bulkhead.config.description.checks import OBSOLETE_FIELDS, OBSOLETE_WAIVERS
from bulkhead.config.problem import Problem
from bulkhead.preflight.removed_variables import REMOVED_VARIABLES
from bulkhead.preflight.typos import is_variable, keys_in


def obsolete(files: Iterable[Path]) -> Iterator[Problem]:
    """`files`: those of the inventory."""
    if "strict" in project_file.read():
        yield _problem(project_file.NAME, "strict")
    for file in files:
        for parents, key, value, _ in keys_in(file.read_text("utf-8", errors="replace")):
            where, in_checks = f"{file}:{key.start_mark.line + 1}", parents[-2:] == ("application", "checks")
            if key.value in REMOVED_VARIABLES and is_variable(file, parents):
                yield _problem(where, key.value)
            elif key.value == "rabbitmq_version" and is_variable(file, parents) and _is_empty(value):
                yield _problem(where, "an empty rabbitmq_version")
            elif in_checks and key.value in OBSOLETE_FIELDS:
                yield _problem(where, f"checks.{key.value}")
            elif in_checks and isinstance(value, yaml.SequenceNode):
                waivers = (item.value for item in value.value if item.value in OBSOLETE_WAIVERS)
                yield from (_problem(where, f"the waiver {waiver}") for waiver in waivers)


def _is_empty(value: yaml.Node) -> bool:
    return value.value == "" or value.tag.endswith(":null")


def _problem(where: str, name: str) -> Problem:
    return Problem(where, f"{name} has no effect", name, "Delete it.")
