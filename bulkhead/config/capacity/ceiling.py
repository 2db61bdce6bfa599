"""The memory limits of a host's applications: their shared ceiling, and how far each may grow (ADR 49)."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any, TypedDict

from bulkhead.config.capacity.memory import APPLICATION, SYSTEM_MEGABYTES, divide, for_application
from bulkhead.config.capacity.sizes import BEAT_MEGABYTES, LEAST_MEGABYTES, HostCapacity, once, peak, reserved

_Description = Mapping[str, Any]
# Each as written and as completed, the first application first.
_Applications = Sequence[tuple[_Description, _Description]]


class Limits(TypedDict):
    """In megabytes. Pools and queues have the names of their units: `shop-web`, `shop-queue-mail`."""

    ceiling: int
    application: int
    derived: dict[str, int]
    explicit: dict[str, int]


def limits(
    megabytes: int,
    groups: Collection[str],
    applications: _Applications,
    beat_megabytes: int = BEAT_MEGABYTES,
) -> dict[str, Limits]:
    """The limits on a host of these tiers, by application."""
    node = HostCapacity(megabytes, "app_servers" in groups, "workers" in groups)
    if not node.pools and not node.queues:
        return {}
    sessions = 0
    minimums, services = {}, {}
    for written, completed in applications:
        derived, _ = services[completed["name"]] = _services(written, completed, node)
        own_sessions = once(completed, node).get("SSH sessions", 0)  # they have a slice of their own
        sessions += own_sessions
        # Only limits in the description are reserved for two releases. Otherwise a small host would have
        # nothing to grow into.
        fixed = peak(completed, node, 0) - 2 * sum(derived.values()) - own_sessions
        scheduler = beat_megabytes if node.queues and completed.get("beat") else 0
        minimums[completed["name"]] = fixed + scheduler + LEAST_MEGABYTES * len(derived)
    needed = _needed(applications, node, beat_megabytes)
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


def tier_shares(
    megabytes: int,
    groups: Collection[str],
    applications: _Applications,
    beat_megabytes: int = BEAT_MEGABYTES,
) -> dict[str, int]:
    """Each consumer's share of a host of these tiers.

    A new share restarts PostgreSQL and the brokers. So additional applications first take the half of the
    databases' share that is page cache, which the kernel reclaims by itself.
    """
    node = HostCapacity(megabytes, "app_servers" in groups, "workers" in groups)
    shares = divide(megabytes, groups, {APPLICATION: _needed(applications[:1], node, beat_megabytes)})
    needed = _needed(applications, node, beat_megabytes)
    if needed <= shares.get(APPLICATION, 0) + shares.get("databases", 0) // 2:
        return shares
    return divide(megabytes, groups, {APPLICATION: needed})


def _needed(applications: _Applications, node: HostCapacity, beat_megabytes: int) -> int:
    """The least memory for all applications. Deploys take turns, so only one has two releases of its
    pools and queues without a limit."""
    total, second_releases = 0, [0]
    for written, completed in applications:
        least = reserved(written, completed)
        total += peak(least, node, beat_megabytes)
        second_releases.append(sum(_services(written, least, node)[0].values()))
    return total - sum(second_releases) + max(second_releases)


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
