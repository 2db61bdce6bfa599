"""The small layout: one or three hosts, each in every tier that the application needs."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import yaml

HOST_COUNTS = (1, 3)
# An optional tier, and the fields of a description that need it.
NEEDED_FOR = {
    "workers": ("queues", "beat", "processes", "timers"),
    "brokers": ("queues",),
    "caches": ("cache", "job_queue"),
}


def host_names(count: int) -> list[str]:
    return [f"host{number}" for number in range(1, count + 1)]


def groups_for(application: Mapping[str, Any]) -> list[str]:
    """The groups that have every host."""
    optional = [group for group, fields in NEEDED_FOR.items() if any(map(application.get, fields))]
    return ["load_balancers", "app_servers", "databases", *optional]


def hosts_file(hosts: Mapping[str, Mapping[str, Any]], application: Mapping[str, Any]) -> str:
    """The text of hosts.yml, from the variables of each host."""
    # The last host builds, because the first two store the backups.
    groups = {group: list(hosts) for group in groups_for(application)} | {"builders": list(hosts)[-1:]}
    lines = ["---", "all:", "  hosts:"]
    lines += [f"    {name}: {inline(dict(variables))}" for name, variables in hosts.items()]
    lines.append("  children:")
    lines += [f"    {group}: {{hosts: {{{', '.join(names)}}}}}" for group, names in groups.items()]
    return "\n".join(lines) + "\n"


def inline(collection: dict[str, Any] | list[Any]) -> str:
    """YAML on one line."""
    text: str = yaml.safe_dump(collection, default_flow_style=True, sort_keys=False, width=float("inf"))
    return text.strip()
