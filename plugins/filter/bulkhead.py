"""Functions of bulkhead/config as filters of the same names."""

import functools
import hashlib
import json
import os
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from ansible import constants
from ansible.errors import AnsibleFilterError
from jinja2 import pass_context

from bulkhead.config import places, shape
from bulkhead.config.applications import SCOPE, descriptions
from bulkhead.config.capacity import ceiling
from bulkhead.config.capacity.sizes import BEAT_MEGABYTES, HostCapacity, nodes_of
from bulkhead.config.description.defaults import beside, completed
from bulkhead.config.logins import previous_logins
from bulkhead.config.places import project_script
from bulkhead.config.schema import plain
from bulkhead.config.site import project_page
from bulkhead.config.sources.host_variables import values_of
from bulkhead.config.tiers import TIERS

# By host, with the `hostvars` that they are from. Reading them takes milliseconds.
_DESCRIPTIONS: dict[str, tuple[Any, list[Any]]] = {}


def _filter(function: Callable[..., Any]) -> Callable[..., Any]:
    """Converts the first argument to plain data. Others, such as hostvars, are too slow to convert."""

    @functools.wraps(function)
    def wrapped(value: Any, *arguments: Any, **named: Any) -> Any:
        try:
            return function(plain(value), *arguments, **named)
        except (ValueError, KeyError, TypeError) as error:
            raise AnsibleFilterError(str(error)) from error

    return wrapped


def _of_application(function: Callable[..., Any]) -> Callable[..., Any]:
    """A filter for the application's description. Missing sizes depend on the memory of the hosts."""
    with_plain = _filter(function)

    @pass_context
    @functools.wraps(function)
    def wrapped(context: Any, value: Any, *arguments: Any, **named: Any) -> Any:
        return with_plain(_completed(context, value), *arguments, **named)

    return wrapped


def _completed(context: Any, application: Any, everyone: Sequence[Any] = ()) -> Any:
    nodes = functools.partial(_nodes, context)
    return completed(
        plain(application), lambda: beside(nodes, application, everyone or _descriptions(context))
    )


def _applications(context: Any) -> list[tuple[Any, Any]]:
    """The descriptions of all applications, as written and as completed."""
    everyone = _descriptions(context)
    return [(own, _completed(context, own, everyone)) for own in everyone]


def _descriptions(context: Any) -> list[Any]:
    """Those of all applications. In the scope of an additional one, only `hostvars` has the first."""
    if not context.get(SCOPE):
        return list(map(plain, descriptions(context)))
    hostvars, host = context["hostvars"], context["inventory_hostname"]
    if _DESCRIPTIONS.get(host, (None,))[0] is not hostvars:
        _DESCRIPTIONS[host] = hostvars, list(map(plain, descriptions(hostvars[host])))
    return _DESCRIPTIONS[host][1]


def _nodes(context: Any) -> frozenset[HostCapacity]:
    """The hosts that run the application.

    Ansible evaluates a filter again for every task and host, and reading a host's variables takes
    milliseconds. So the first result is cached until Ansible exits.
    """
    cache = Path(constants.DEFAULT_LOCAL_TMP) / "bulkhead-nodes.json"
    try:
        return frozenset(HostCapacity(*fields) for fields in json.loads(cache.read_text()))
    except OSError, ValueError:
        pass
    groups, hostvars = context.get("groups") or {}, context.get("hostvars") or {}
    app_servers, workers = _hosts_of(context, "app_servers"), _hosts_of(context, "workers")
    memory = {host: plain(hostvars[host].get("node_memory_megabytes")) for host in {*app_servers, *workers}}
    nodes = nodes_of(memory, app_servers, workers, functools.partial(_hosts_of, context))
    if groups:
        try:
            temporary = cache.with_suffix(f".{os.getpid()}")
            temporary.write_text(json.dumps(sorted(nodes)))
            temporary.replace(cache)
        except OSError:
            pass
    return nodes


def _hosts_of(context: Any, tier: str) -> list[str]:
    return list((context.get("groups") or {}).get(str(context.get(f"{tier}_group") or tier)) or [])


@pass_context
def memory_share(context: Any, megabytes: int, tier: str) -> int:
    """A tier's share of this host's memory: `node_memory_megabytes | memory_share('databases')`."""
    host = context["inventory_hostname"]
    tiers = [group for group in TIERS if group == tier or host in _hosts_of(context, group)]
    applications = _applications(context) if {"app_servers", "workers"} & set(tiers) else []
    beat = context.get("celery_beat_memory_megabytes", BEAT_MEGABYTES)
    return ceiling.tier_shares(megabytes, tiers, applications, beat)[tier]


@pass_context
def memory_limits(context: Any, megabytes: int) -> Mapping[str, Any]:
    """The value of `release_memory_limits`; empty on a host that runs no application."""
    tiers = [group for group in TIERS if context["inventory_hostname"] in _hosts_of(context, group)]
    applications = _applications(context) if {"app_servers", "workers"} & set(tiers) else []
    beat = context.get("celery_beat_memory_megabytes", BEAT_MEGABYTES)
    return ceiling.limits(int(megabytes), tiers, applications, int(beat))


def node_servers(hosts: Sequence[str], hostvars: Mapping[str, Any]) -> list[dict[str, str]]:
    """shape.node_servers, with cached addresses."""
    addresses = values_of("node_address", hosts, hostvars)
    variables = {
        host: {"node_address": address} if address else hostvars[host] for host, address in addresses.items()
    }
    return shape.node_servers(hosts, variables)


def project_program(name: str, variable: str) -> dict[str, str]:
    """The path and a digest of a Linux program in the project, which `variable` names."""
    path = places.project() / Path(name).expanduser()
    try:
        content = path.read_bytes()
    except OSError as error:
        raise ValueError(f"{variable}: cannot read {path}: {error.strerror}. Correct the path.") from None
    if not content.startswith(b"\x7fELF"):
        raise ValueError(f"{variable}: {path} is not a Linux program. If it is an archive, unpack it first.")
    return {"path": str(path), "digest": hashlib.sha256(content).hexdigest()[:12]}


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        filters = {
            function.__name__: (_of_application if function in shape.OF_APPLICATION else _filter)(function)
            for function in (*shape.FILTERS, previous_logins, project_page, project_program, project_script)
        }
        return filters | {
            "memory_limits": memory_limits,
            "memory_share": memory_share,
            "node_servers": _filter(node_servers),
        }
