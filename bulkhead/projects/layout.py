"""The small layout: one or three hosts, each in every tier that the application needs."""

from collections.abc import Mapping, Sequence
from typing import Any

import yaml

from bulkhead.config import uploads
from bulkhead.config.backup_hosts import COPIES_ON_DATABASE_HOSTS
from bulkhead.config.capacity import memory, sizes
from bulkhead.config.description.defaults import completed

HOST_COUNTS = (1, 3)
SITE_LOGIN = "site_login: {user: team}  # needs the secret site_password (docs/several-applications.md)"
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


def can_use_object_store(application: Mapping[str, Any], host_count: int) -> bool:
    media = application.get("media")
    return host_count >= uploads.COPIES and isinstance(media, Mapping) and not uploads.needs_directory(media)


def needed_memory(application: Mapping[str, Any], *more_groups: str) -> int:
    """Megabytes of a host, with the smallest pools and queues."""
    groups = [*groups_for(application), *more_groups]
    node = sizes.HostCapacity(0, pools=True, queues="workers" in groups)
    smallest = completed(application, lambda: frozenset({node}))
    own = 2 * sum(sizes.twice(smallest, node).values()) + sum(sizes.once(smallest, node).values())
    tiers = [
        record.minimum for name, record in memory.consumers(groups).items() if name != memory.APPLICATION
    ]
    return own + sum(tiers) + memory.SYSTEM_MEGABYTES


def monitors_for(
    hosts: Mapping[str, Mapping[str, Any]], application: Mapping[str, Any], *more_groups: str
) -> list[str]:
    """The last two hosts that have enough memory."""
    needed = needed_memory(application, "monitors", *more_groups)
    return [name for name, own in hosts.items() if own.get("node_memory_megabytes", 0) >= needed][-2:]


def hosts_file(
    hosts: Mapping[str, Mapping[str, Any]],
    application: Mapping[str, Any],
    monitors: Sequence[str] = (),
    more_groups: Sequence[str] = (),
) -> str:
    """The text of hosts.yml, from the variables of each host."""
    # Builds prefer the last host, because the first two store the backups.
    groups = {group: list(hosts) for group in (*groups_for(application), *more_groups)}
    groups["builders"] = list(hosts)[::-1]
    if len(hosts) > 1:  # without this group, the order of the others would decide
        groups["backups"] = list(hosts)[:COPIES_ON_DATABASE_HOSTS]
    groups |= {"monitors": list(monitors)} if monitors else {}
    lines = ["---", "all:", "  hosts:"]
    lines += [f"    {name}: {inline(dict(variables))}" for name, variables in hosts.items()]
    lines.append("  children:")
    lines += [f"    {group}: {{hosts: {{{', '.join(names)}}}}}" for group, names in groups.items()]
    return "\n".join(lines) + "\n"


def inline(collection: dict[str, Any] | list[Any]) -> str:
    """YAML on one line."""
    text: str = yaml.safe_dump(collection, default_flow_style=True, sort_keys=False, width=float("inf"))
    return text.strip()
