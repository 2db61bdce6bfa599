"""The memory limits of a host's applications: their shared ceiling, and how far each may grow (ADR 49)."""

from collections.abc import Collection, Iterable, Mapping
from typing import Any, TypedDict

from bulkhead.config.capacity.memory import SYSTEM_MEGABYTES, for_application
from bulkhead.config.capacity.sizes import BEAT_MEGABYTES, LEAST_MEGABYTES, HostCapacity, once, peak

_Description = Mapping[str, Any]


class Limits(TypedDict):
    """In megabytes. Pools and queues have the names of their units: `shop-web`, `shop-queue-mail`."""

    ceiling: int
    application: int
    derived: dict[str, int]
    explicit: dict[str, int]


def limits(
    megabytes: int,
    groups: Collection[str],
    applications: Iterable[tuple[_Description, _Description]],
    beat_megabytes: int = BEAT_MEGABYTES,
) -> dict[str, Limits]:
    """The limits on a host of these tiers, by application. Each is given as written, and as completed."""
    node = HostCapacity(megabytes, "app_servers" in groups, "workers" in groups)
    if not node.pools and not node.queues:
        return {}
    needed = sessions = 0
    minimums, services = {}, {}
    for written, completed in applications:
        derived, _ = services[completed["name"]] = _services(written, completed, node)
        own_sessions = once(completed, node).get("SSH sessions", 0)  # they have a slice of their own
        sessions += own_sessions
        needed += peak(completed, node, beat_megabytes)
        # Only limits in the description are reserved for two releases. Otherwise a small host would have
        # nothing to grow into.
        fixed = peak(completed, node, 0) - 2 * sum(derived.values()) - own_sessions
        scheduler = beat_megabytes if node.queues and completed.get("beat") else 0
        minimums[completed["name"]] = fixed + scheduler + LEAST_MEGABYTES * len(derived)
    ceiling = max(for_application(megabytes, groups) - SYSTEM_MEGABYTES, needed) - sessions
    spare = ceiling - sum(minimums.values())
    return {
        name: Limits(
            ceiling=ceiling,
            application=minimums[name] + spare,
            derived=dict.fromkeys(derived, spare),  # its own minimum stays free for its next release
            explicit=explicit,
        )
        for name, (derived, explicit) in services.items()
    }


def _services(
    written: _Description, completed: _Description, node: HostCapacity
) -> tuple[dict[str, int], dict[str, int]]:
    """The sizes of the host's pools and queues: those that are derived, and those that are explicit."""
    derived: dict[str, int] = {}
    explicit: dict[str, int] = {}
    for kind, prefix in (("pools", ""), ("queues", "queue-")):
        for name, entry in (completed.get(kind) or {}).items():
            if getattr(node, kind) and "memory_megabytes" in entry:
                fields = (written.get(kind) or {}).get(name) or {}
                sizes = explicit if "memory_megabytes" in fields else derived
                sizes[f"{completed['name']}-{prefix}{name}"] = entry["memory_megabytes"]
    return derived, explicit
