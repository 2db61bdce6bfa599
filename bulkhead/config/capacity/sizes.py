"""Sizes of pools and queues that the description leaves out, from the memory of the hosts that run them.

Such a `memory_megabytes` is a share, which decides the number of processes. Only what those processes need
is reserved, and the rest is free for applications in later slots. ceiling.py has the limit.

Roles, preflight and operations all get their numbers here. Pure functions on plain data, because
loading the models would slow down `bulkhead status`.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, NamedTuple

from bulkhead.config.capacity.memory import SYSTEM_MEGABYTES, for_application
from bulkhead.config.tiers import TIERS

# The key lookup service of sshd, and the scheduler (celery_beat_memory_megabytes of role celery).
SSH_LOOKUP_MEGABYTES = 192
BEAT_MEGABYTES = 256
# The parent process of a queue, which starts and watches the worker processes.
QUEUE_PARENT_MEGABYTES = 96

# What a process of an ordinary Django application needs under load.
PROCESS_MEGABYTES = 192
# Cloud hosts have a CPU for each 2 to 8 GB. Two processes serve even on a small one.
MEGABYTES_PER_PROCESSOR = 2048
LEAST_PROCESSES = 2
# A pool or queue gets this much if the memory of its hosts is unknown, and never less than the second.
USUAL_MEGABYTES = 384
LEAST_MEGABYTES = 256

# The field with the number of processes, and the memory of their parent.
_KINDS = {"pools": ("workers", 0), "queues": ("concurrency", QUEUE_PARENT_MEGABYTES)}


class HostCapacity(NamedTuple):
    """Memory of a host without the shares of its other tiers, and whether it runs pools and queues."""

    megabytes: int
    pools: bool
    queues: bool
    reserved_megabytes: int = 0  # by the limits of other applications
    other_shares: int = 0  # their pools and queues without a limit
    earlier_megabytes: int = 0  # reserved by the applications in earlier slots
    is_full: bool = False  # the applications cannot all keep their processes


# Called only if a size is missing: reading every host takes time.
Nodes = Callable[[], frozenset[HostCapacity]]


def unknown() -> frozenset[HostCapacity]:
    return frozenset()


def nodes_of(
    memory: Mapping[str, Any],
    app_servers: Any,
    workers: Any,
    hosts_of: Callable[[str], Collection[str]] = lambda _: (),
) -> frozenset[HostCapacity]:
    """The kinds of hosts, from the memory of each. Hosts without a valid number are left out.

    `hosts_of` returns the hosts of a tier, for those that share a host with the application.
    """
    members = {group: hosts_of(group) for group in TIERS} | {"app_servers": app_servers, "workers": workers}
    return frozenset(
        HostCapacity(
            for_application(int(megabytes), [group for group in TIERS if host in members[group]]),
            host in app_servers,
            host in workers,
        )
        for host, megabytes in memory.items()
        if isinstance(megabytes, int) and (host in app_servers or host in workers)
    )


def twice(
    application: Mapping[str, Any], node: HostCapacity, beat_megabytes: int = BEAT_MEGABYTES
) -> dict[str, int]:
    """Memory by cause that a host needs twice, because two releases run side by side during a deploy."""
    by_cause = {}
    if node.pools:
        pools = _items(application, "pools")
        ssh = SSH_LOOKUP_MEGABYTES * sum(bool(pool.get("ssh")) for pool in pools)
        by_cause["pools"] = sum(map(_megabytes, pools)) + ssh
    if node.queues:
        by_cause["queues"] = sum(map(_megabytes, _items(application, "queues")))
        by_cause["scheduler"] = beat_megabytes if application.get("beat") else 0
        by_cause["processes"] = sum(
            _megabytes(process, 256) * (1 if process.get("single") else _number(process.get("copies"), 1))
            for process in _items(application, "processes")
        )
    return {cause: megabytes for cause, megabytes in by_cause.items() if megabytes}


def once(application: Mapping[str, Any], node: HostCapacity) -> dict[str, int]:
    """Memory by cause that belongs to no release, or that only one release uses at a time."""
    by_cause = {}
    if node.pools:
        sessions = [pool["ssh"] for pool in _items(application, "pools") if isinstance(pool.get("ssh"), dict)]
        by_cause["SSH sessions"] = sum(map(_megabytes, sessions))
    if node.queues:
        by_cause["timers"] = sum(_megabytes(timer, 256) for timer in _items(application, "timers"))
    return {cause: megabytes for cause, megabytes in by_cause.items() if megabytes}


def peak(application: Mapping[str, Any], node: HostCapacity, beat_megabytes: int = BEAT_MEGABYTES) -> int:
    """Memory that the application may use on a host during a deploy."""
    return 2 * sum(twice(application, node, beat_megabytes).values()) + sum(once(application, node).values())


def reserved(written: Mapping[str, Any], completed: Mapping[str, Any]) -> dict[str, Any]:
    """The completed description, with each share lowered to what its processes need."""
    result = dict(completed)
    for kind in _KINDS:
        declared = written.get(kind)
        declared = declared if isinstance(declared, Mapping) else {}
        for name, entry in _entries(completed, kind).items():
            fields = declared.get(name)
            if not (isinstance(fields, Mapping) and "memory_megabytes" in fields) and _megabytes(entry):
                result[kind] = {**result[kind], name: {**entry, "memory_megabytes": _needed(kind, entry)}}
    return result


def _needed(kind: str, entry: Mapping[str, Any]) -> int:
    """The part of its share that the processes of a pool or queue need."""
    field, parent = _KINDS[kind]
    count = _number(entry.get(field), 1)
    return min(_megabytes(entry), parent + count * PROCESS_MEGABYTES if count > 1 else LEAST_MEGABYTES)


def shared(
    nodes: Collection[HostCapacity], applications: Sequence[Mapping[str, Any]], position: int
) -> frozenset[HostCapacity]:
    """The hosts as the application at this position sees them. `applications` are in the order of their
    slots, and their missing sizes are not filled in yet."""
    taken = [dict.fromkeys(nodes, 0)]  # before each application, and after the last
    for application in applications:
        left = [
            node._replace(reserved_megabytes=megabytes, earlier_megabytes=megabytes)
            for node, megabytes in taken[-1].items()
        ]
        own = reserved(application, _sized_on(application, left))
        taken.append({node: taken[-1][node] + peak(own, node) for node in nodes})
    others = [*applications[:position], *applications[position + 1 :]]
    return frozenset(
        node._replace(
            reserved_megabytes=sum(peak(other, node) for other in others),
            other_shares=sum(_shares(other, node) for other in others),
            earlier_megabytes=taken[position][node],
            is_full=any(taken[-1][host] > host.megabytes - SYSTEM_MEGABYTES for host in nodes),
        )
        for node in nodes
    )


def _shares(application: Mapping[str, Any], node: HostCapacity) -> int:
    """The number of pools and queues on this host that set no memory limit."""
    kinds = (kind for kind in ("pools", "queues") if getattr(node, kind))
    return sum(len(_unsized(application, kind, ("memory_megabytes",))) for kind in kinds)


def sized(application: Mapping[str, Any], nodes: Nodes = unknown) -> dict[str, Any]:
    """The description with sizes for every pool and queue. Pools have a kind; invalid parts stay as they
    are."""
    if any(_unsized(application, kind, ("memory_megabytes", field)) for kind, (field, _) in _KINDS.items()):
        return _sized_on(application, nodes())
    return dict(application)


def _sized_on(application: Mapping[str, Any], nodes: Collection[HostCapacity]) -> dict[str, Any]:
    """An application in a later slot changes no size while the hosts have memory for its processes too.
    Otherwise all divide the memory equally."""
    result = dict(application)
    for kind, (field, _) in _KINDS.items():
        entries = _unsized(application, kind, ("memory_megabytes", field))
        hosts = [node for node in nodes if getattr(node, kind)]
        equal = min((_share(application, node) for node in hosts), default=USUAL_MEGABYTES)
        in_turn = min((_share_in_turn(application, node) for node in hosts), default=USUAL_MEGABYTES)
        # Celery replaces a process at its part of the share, which must happen below the limit.
        in_turn = min(in_turn, max(equal, min((_spare(application, node) for node in hosts), default=0)))
        processors = min((node.megabytes for node in hosts), default=0) // MEGABYTES_PER_PROCESSOR
        maximum = max(LEAST_PROCESSES, processors // max(1, len(entries)))
        for name, entry in entries.items():
            own = _with_share(kind, entry, in_turn, maximum)
            if any(node.is_full for node in hosts) and not _needed(kind, own) <= equal <= in_turn:
                own = _with_share(kind, entry, equal, maximum)
            result[kind] = {**result[kind], name: own}
    return result


def _with_share(kind: str, entry: Mapping[str, Any], share: int, most_processes: int) -> dict[str, Any]:
    field, parent = _KINDS[kind]
    fitting = max(1, (_megabytes(entry, share) - parent) // PROCESS_MEGABYTES)
    return {"memory_megabytes": share, field: min(fitting, most_processes), **entry}


def _share_in_turn(application: Mapping[str, Any], node: HostCapacity) -> int:
    """The share that the application had before those in later slots were added."""
    return _share(application, node._replace(reserved_megabytes=node.earlier_megabytes, other_shares=0))


def _spare(application: Mapping[str, Any], node: HostCapacity) -> int:
    """The memory above all minimums, in steps of 32 MB. No limit that ceiling.py derives is lower."""
    minimums = LEAST_MEGABYTES * (_shares(application, node) + node.other_shares)
    fixed = SYSTEM_MEGABYTES + node.reserved_megabytes + peak(application, node)
    return (node.megabytes - fixed - minimums) // 32 * 32


def _share(application: Mapping[str, Any], node: HostCapacity) -> int:
    """Memory for each of the pools and queues that set none, in steps of 32 MB."""
    count = _shares(application, node) + node.other_shares
    free = node.megabytes - node.reserved_megabytes - SYSTEM_MEGABYTES - sum(once(application, node).values())
    free = free // 2 - sum(twice(application, node).values())
    return max(LEAST_MEGABYTES, free // max(1, count) // 32 * 32)


def _unsized(
    application: Mapping[str, Any], kind: str, fields: tuple[str, ...]
) -> dict[str, Mapping[str, Any]]:
    return {
        name: entry
        for name, entry in _entries(application, kind).items()
        if entry.get("kind") != "tcp" and not set(fields) <= entry.keys()
    }


def _entries(application: Mapping[str, Any], kind: str) -> dict[str, Mapping[str, Any]]:
    items = application.get(kind)
    pairs = items.items() if isinstance(items, Mapping) else ()
    return {name: entry for name, entry in pairs if isinstance(entry, Mapping)}


def _items(application: Mapping[str, Any], kind: str) -> list[Mapping[str, Any]]:
    return list(_entries(application, kind).values())


def _megabytes(entry: Mapping[str, Any], default: int = 0) -> int:
    return _number(entry.get("memory_megabytes"), default)


def _number(value: Any, default: int) -> int:
    return value if type(value) is int else default
