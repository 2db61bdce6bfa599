"""Checks the variables of every host against the argument_specs of its roles.

Ansible does the same when a role starts on a host; this checks all hosts before any is changed.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from ansible.module_utils.common.arg_spec import ArgumentSpecValidator
from ansible.module_utils.parsing.convert_bool import BOOLEANS_TRUE

from bulkhead.config.problem import Problem, listed, shown
from bulkhead.config.schema import plain
from bulkhead.config.secrets import NAMES as SECRET_NAMES
from bulkhead.config.sources.ansible_values import is_secret
from bulkhead.preflight.cluster import Cluster

# Ansible accepts text for these (`-e name=160` is text), but templates would compare and calculate with it.
_TYPES = {
    "bool": "true or false",
    "dict": "a mapping",
    "float": "a number",
    "int": "an integer",
    "list": "a list",
    "str": "text",
}
_NO_TEXT = ("int", "float", "bool")
_Violation = tuple[str, str, str, str, str]  # role, where, message, value, hint


def check(cluster: Cluster) -> list[Problem]:
    hosts: dict[_Violation, list[str]] = {}
    for role, host, provided in _uses(cluster):
        for name, option in cluster.specs.get(role, {}).items():
            if name not in provided and (host, name) not in cluster.broken:
                for violation in _check(cluster, role, host, name, dict(option)):
                    hosts.setdefault(violation, []).append(host)
    return [
        Problem(
            where or f"role {role} on {listed(affected)}",
            f"{message} (role {role} on {listed(affected)})" if where else message,
            value,
            hint,
        )
        for (role, where, message, value, hint), affected in hosts.items()
    ]


def _uses(cluster: Cluster) -> Iterator[tuple[str, str, frozenset[str]]]:
    """Each role with each of its hosts, and the variables that plays set for it there."""
    provided: dict[tuple[str, str], frozenset[str]] = {}
    for play in cluster.plays:
        for host in cluster.hosts_in(play):
            for role in play.roles:
                provided[role, host] = provided.get((role, host), frozenset()) | play.variables
    for (role, host), names in provided.items():
        yield role, host, names


def _check(cluster: Cluster, role: str, host: str, name: str, option: dict[str, Any]) -> Iterator[_Violation]:
    required = option.pop("required", False)
    if name not in cluster.hosts[host]:
        # preflight/secrets.py reports missing secrets.
        if required and name not in SECRET_NAMES:
            yield role, "", f"the required variable {name} is missing", name, _how_to_set(option)
        return
    value = cluster.hosts[host][name]
    kind = option.get("type", "str")
    validator = ArgumentSpecValidator({name: option})
    errors = validator.validate({name: plain(value)}, validate_role_argument_spec=True).error_messages
    hidden = bool(option.get("no_log")) or name in SECRET_NAMES or is_secret(name)
    if not errors and not (kind in _NO_TEXT and isinstance(value, str)):
        for path, text, expected in _nested_texts(option, value, name):
            displayed = "a secret" if hidden else shown(plain(text))
            field = path.rsplit(".", 1)[-1]
            hint = f"Write it without quotes: {field}: {'...' if hidden else text}."
            yield (
                role,
                cluster.where(path, text),
                f"must be {_TYPES.get(expected, expected)}" + ("" if hidden else f", not {displayed}"),
                displayed,
                hint,
            )
        return
    displayed = "a secret" if hidden else shown(plain(value))
    if option.get("choices"):
        expected = f"one of {', '.join(map(str, option['choices']))}"
    else:
        expected = _TYPES.get(kind, kind) + (
            f" of type {option['elements']}" if option.get("elements") else ""
        )
    details = "" if hidden else "; ".join(errors)
    message = f"must be {expected}" + ("" if hidden else f", not {displayed}")
    if details and option.get("options"):
        message = f"{displayed} is not valid: {details}"
    hint = f"Description: {_meaning(option)}" if errors else _without_quotes(name, "..." if hidden else value)
    yield role, cluster.where(name, value), message, displayed, hint


def _nested_texts(option: Mapping[str, Any], value: Any, path: str) -> Iterator[tuple[str, str, str]]:
    """Path, text and type of each nested field that is text but must be a boolean and reads as true."""
    fields = option.get("options") or {}
    if isinstance(value, list | tuple):
        for index, item in enumerate(value):
            yield from _nested_texts(option, item, f"{path}.{index}")
    elif isinstance(value, Mapping):
        for name, field in fields.items():
            kind, provided = field.get("type", "str"), value.get(name)
            if kind != "bool" or not isinstance(provided, str):
                yield from _nested_texts(field, provided, f"{path}.{name}")
            # A template reads any text as true: "yes" is harmless, "no" is not.
            elif provided.lower() not in BOOLEANS_TRUE:
                yield f"{path}.{name}", provided, kind


def _without_quotes(name: str, value: str) -> str:
    return f"Write it without quotes, or on the command line as -e '{{\"{name}\": {value}}}'."


def _how_to_set(option: dict[str, Any]) -> str:
    kind = option.get("type", "str")
    return f"Set it in group_vars or host_vars ({_TYPES.get(kind, kind)}). Description: {_meaning(option)}"


def _meaning(option: dict[str, Any]) -> str:
    description = option.get("description", "see the role's argument_specs")
    return " ".join((description if isinstance(description, str) else " ".join(description)).split())
