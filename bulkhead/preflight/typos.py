"""Typing mistakes that Ansible accepts: duplicate keys, and near misses of the names that Bulkhead reads."""

import re
from collections.abc import Collection, Iterable, Iterator
from difflib import get_close_matches
from functools import cache
from pathlib import Path

import yaml

from bulkhead.config.places import FILES
from bulkhead.config.problem import Problem
from bulkhead.config.tiers import TIERS
from bulkhead.preflight.removed_variables import REMOVED_VARIABLES

SIMILARITY = 0.9
CONNECTION = (
    "host",
    "port",
    "user",
    "become",
    "ssh_private_key_file",
    "ssh_common_args",
    "python_interpreter",
)
# Ansible's other names that resemble those.
ALSO_VALID = re.compile(
    r"ansible_(ssh_(host|port|user|private_key|(extra_)?args)|private_key_file|become_\w+)"
)
VARIABLE = re.compile(r"^([a-z_]\w*):", re.MULTILINE)

# The names of its parents, a key, its value, and the first key of the same name.
Entry = tuple[tuple[str, ...], yaml.Node, yaml.Node, yaml.Node]


def typos(files: Iterable[Path], names: Iterable[str]) -> Iterator[Problem]:
    """`names`: known variables, besides the roles' defaults and the shared group_vars."""
    texts = {file: file.read_text("utf-8", errors="replace") for file in files}
    known = {*names, *(f"ansible_{name}" for name in CONNECTION)}
    known |= defined_in("roles/*/defaults/*.yml") | defined_in("inventories/shared/group_vars/*/*.yml")
    # An operator's own variable appears in a template, or is the value of a field that names a secret.
    uses = re.findall(r"(?s)\{[{%].*?[}%]\}|\b(?:key|secret): \w+", "\n".join(texts.values()))
    used = set(re.findall(r"\w+", " ".join(uses)))
    for file, text in texts.items():
        for parents, key, _, first in keys_in(text):
            name, where = str(key.value), f"{file}:{key.start_mark.line + 1}"
            if first is not key:
                message = f"{name} replaces the one in line {first.start_mark.line + 1}"
                yield Problem(where, message, name, "Merge the two.")
            elif file.name == "hosts.yml" and parents[-1:] == ("children",):
                yield from _near_miss(where, name, TIERS, "group")
            elif name not in used and name not in REMOVED_VARIABLES and is_variable(file, parents):
                yield from _near_miss(where, name, known, "variable")


@cache
def defined_in(pattern: str) -> frozenset[str]:
    """The variables of Bulkhead's files that match."""
    return frozenset(name for file in FILES.glob(pattern) for name in VARIABLE.findall(file.read_text()))


def keys_in(text: str) -> Iterator[Entry]:
    """Every key of a YAML file."""
    try:
        return _keys(yaml.compose(text, Loader=yaml.SafeLoader), ())
    except yaml.YAMLError:
        return iter(())  # Ansible reports it, if it reads the file


def _keys(node: yaml.Node | None, parents: tuple[str, ...]) -> Iterator[Entry]:
    if isinstance(node, yaml.SequenceNode):
        for item in node.value:
            yield from _keys(item, (*parents, ""))
    elif isinstance(node, yaml.MappingNode):
        first: dict[str, yaml.Node] = {}
        for key, value in node.value:
            if isinstance(key, yaml.ScalarNode) and key.value != "<<":
                yield parents, key, value, first.setdefault(key.value, key)
                yield from _keys(value, (*parents, key.value))


def is_variable(file: Path, parents: tuple[str, ...]) -> bool:
    return (
        parents[-1:] == ("vars",) or parents[-2:-1] == ("hosts",) if file.name == "hosts.yml" else not parents
    )


def _near_miss(where: str, name: str, known: Collection[str], kind: str) -> Iterator[Problem]:
    if name in known or ALSO_VALID.fullmatch(name):
        return
    if (start := re.split("[:=]", name)[0]) != name:  # the rest may be a secret
        yield Problem(where, f"{start} has no value", start, f"Write `{start}: VALUE`, with the space.")
    elif similar := get_close_matches(name.lower().replace("-", "_"), known, n=1, cutoff=SIMILARITY):
        yield Problem(where, f"Bulkhead ignores the {kind} {name}", name, f"Did you mean {similar[0]}?")
