"""A play's inputs: Bulkhead's own files, the variables that it mentions, and the files that they name."""

import functools
import hashlib
import re
from collections.abc import Iterable, Iterator, Mapping
from importlib.metadata import version
from pathlib import Path
from typing import Any

import bulkhead
from bulkhead.config import firewall
from bulkhead.config.places import FILES, project
from bulkhead.config.tiers import TIERS
from bulkhead.preflight.plays import USE_ROLE, Play, read_yaml

# A play with this variable may run on some of its hosts only. Others run on all hosts, or on none.
INDEPENDENT = "independent_hosts"
APPLICATION_TASKS = "tasks/application.yml"
# With this variable, a play has a record for each application that it lists. Any other play that includes
# APPLICATION_TASKS has the inputs of every application.
RECORDED = "recorded_applications"
# Role exporters includes it for the first application only. Its users change with each application.
FIRST_ONLY_ROLES = ("etcd",)
# Inputs of every play, with the values of all hosts.
OF_ALL_HOSTS = (
    "node_address",
    "node_address_ipv6",
    "node_memory_megabytes",
    *(f"{tier}_group" for tier in TIERS),
)
# Filters that read other variables than their arguments, and that roles use.
READ_BY_FILTERS = {
    "described": (),
    "pending_applications": (),
    "tier_hosts": (),
    "firewall_rules": (
        *firewall.Settings.model_fields,
        *firewall.VARIABLES,
        "cluster_vips",
        "pgbackrest_hosts",
    ),
}
# Their values are unknown to hosts, so their digests do not help to guess a password.
SALTS = ("pki_ca_key", "pki_second_ca_key")  # after `secrets.recover`, only the second has one

_JINJA = re.compile(r"\{\{.*?\}\}(?!\})|\{%.*?%\}", re.DOTALL)
_CONDITIONS = {"when", "that", "until", "changed_when", "failed_when"}  # expressions without braces


def code_digest() -> str:
    """Changes with any file that decides what a play does."""
    places = [FILES / name for name in ("playbooks", "roles", "templates", "plugins")]
    digest = hashlib.sha256(version("ansible").encode())
    for place in (*places, Path(bulkhead.__file__).parent):
        for file in sorted(place.rglob("*")):
            if "__pycache__" not in file.parts and file.is_file():
                digest.update(f"{file.relative_to(place)}\0".encode() + file.read_bytes())
    return digest.hexdigest()


def named_files(value: Any) -> Iterator[str]:
    """Path and digest of each file on the controller that a text in the value names.

    Any filter may read such a file. A text that names one by chance can only make a play run.
    """
    if isinstance(value, str):
        if content := _file_digest(value):
            yield f"{value} {content}"
    elif isinstance(value, Mapping | list | tuple):
        for child in value.values() if isinstance(value, Mapping) else value:
            yield from named_files(child)


@functools.cache
def _file_digest(name: str) -> str:
    try:
        path = project() / Path(name).expanduser()
        if not path.is_file():
            return ""
        with path.open("rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
    except OSError, RuntimeError, ValueError:  # no path, or one that no task can read either
        return ""


def names_of(play: Play) -> set[str]:
    """Every name in the expressions of the play and of its roles. Not all of them are variables."""
    return _with_roles(set(_names(play.definition)), [use.partition(":")[0] for use in play.roles])


def part_names_of(play: Play) -> set[str]:
    """The same for the play's tasks for one additional application."""
    (task,) = (task for task in play.definition["tasks"] if APPLICATION_TASKS in str(task))
    own = [task["vars"], read_yaml(FILES / "playbooks" / APPLICATION_TASKS)]
    return _with_roles(set(_names(own)), list(task["vars"]["application_roles"]), FIRST_ONLY_ROLES)


def recorded_variable(play: Play) -> str:
    """The inventory's variable that lists the applications with a record of their own, or nothing."""
    return "".join(_names(play.definition.get("vars", {}).get(RECORDED)))


def _with_roles(names: set[str], pending: list[str], without: Iterable[str] = ()) -> set[str]:
    seen = set(without)
    while pending:
        if (role := pending.pop()) not in seen:
            seen.add(role)
            own, included = _role(role)
            names |= own
            pending += included
    names.update(*(variables for name, variables in READ_BY_FILTERS.items() if name in names))
    # converge_skipped follows from the digests, and converge_accepted only lets a play start.
    return {*SALTS, *names} - {"groups", "hostvars", "vars", "converge_skipped", "converge_accepted"}


@functools.cache
def _role(name: str) -> tuple[set[str], list[str]]:
    """The names in a role, and the roles that it includes."""
    role = FILES / "roles" / name
    parts = ("defaults", "handlers", "tasks", "vars")
    documents = [read_yaml(file) for part in parts for file in (role / part).glob("*.yml")]
    templates = [*role.glob("templates/**/*.j2"), *FILES.glob(f"templates/{name}/**/*.j2")]
    names = set(_names([*documents, *(file.read_text(encoding="utf-8") for file in templates)]))
    return names, list(_included(documents))


def _names(value: Any, *, is_expression: bool = False) -> Iterator[str]:
    if isinstance(value, str):
        yield from re.findall(r"\w+", value if is_expression else " ".join(_JINJA.findall(value)))
    elif isinstance(value, Mapping):
        for key, child in value.items():
            yield from _names([key, child], is_expression=key in _CONDITIONS)
    elif isinstance(value, list):
        for child in value:
            yield from _names(child, is_expression=is_expression)


def _included(value: Any) -> Iterator[str]:
    if isinstance(value, Mapping):
        yield from (value[key]["name"] for key in USE_ROLE if key in value)
        value = list(value.values())
    for child in value if isinstance(value, list) else ():
        yield from _included(child)
