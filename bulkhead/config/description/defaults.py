"""Fills in what the description of an application leaves out, where a default depends on other values."""

from collections.abc import Iterable, Mapping
from typing import Any

from bulkhead.config.capacity.sizes import HostCapacity, Nodes, shared, sized, unknown
from bulkhead.config.footprint import Footprint

# Timeouts, each of which must be longer than the previous one.
POOL_TIMES = {"timeout_seconds": 30, "server_timeout_seconds": 35, "drain_deadline_seconds": 60}
QUEUE_TIMES = {"soft_time_limit_seconds": 600, "time_limit_seconds": 630, "drain_deadline_seconds": 660}
_TCP_FIELDS = {"listen_port", "max_connections", "ssh"}


def completed(application: Any, nodes: Nodes = unknown) -> Any:
    """The description with every such value; `nodes` returns the hosts that it runs on.

    Invalid parts stay as they are, for the schema to report.
    """
    return sized(_unsized(application), nodes) if isinstance(application, Mapping) else application


def beside(nodes: Nodes, application: Any, applications: Iterable[Any]) -> frozenset[HostCapacity]:
    """The hosts of an application, with the claims of the other `applications` to their memory."""
    if not isinstance(application, Mapping):
        return nodes()
    by_slot = {_slot(own): _unsized(own) for own in (*applications, application) if isinstance(own, Mapping)}
    slots = sorted(by_slot)
    return shared(nodes(), [by_slot[slot] for slot in slots], slots.index(_slot(application)))


def _slot(application: Mapping[str, Any]) -> int:
    slot = application.get("slot")
    return slot if isinstance(slot, int) else 0


def _unsized(application: Mapping[str, Any]) -> dict[str, Any]:
    pools = application.get("pools", {"web": {}})
    queues = application.get("queues")
    return {
        **application,
        "pools": _pools(application, pools) if isinstance(pools, Mapping) else pools,
        **({"queues": _queues(queues)} if isinstance(queues, Mapping) else {}),
    }


def _pools(application: Mapping[str, Any], pools: Mapping[str, Any]) -> dict[str, Any]:
    interface = "asgi" if application.get("asgi") and not application.get("wsgi") else "wsgi"
    # `web:` without fields is a pool with all defaults.
    declared: dict[str, Any] = {name: {} if pool is None else pool for name, pool in pools.items()}
    taken = {pool.get("port") for pool in declared.values() if isinstance(pool, Mapping)}
    first = Footprint.of(application).first_pool_port
    ports = (port for port in range(first, 65536) if port not in taken)
    result = {}
    for name, pool in declared.items():
        if isinstance(pool, Mapping):
            kind = pool.get("kind", "tcp" if _TCP_FIELDS & pool.keys() else "http")
            pool = {"kind": kind, **pool}
            if "port" not in pool:
                pool["port"] = next(ports)
            if kind == "http":
                pool = {"interface": interface, **_timeouts(pool, POOL_TIMES)}
                if application.get("storage") and "max_body_megabytes" not in pool:
                    pool.setdefault("buffer_chunked", False)  # pushes to repositories stream
                if not pool.get("buffered", True) and not pool.get("buffer_chunked", True):
                    pool.setdefault("max_body_megabytes", None)  # only the buffer can limit every body
        result[name] = pool
    return result


def _queues(queues: Mapping[str, Any]) -> dict[str, Any]:
    declared: dict[str, Any] = {name: {} if queue is None else queue for name, queue in queues.items()}
    return {
        name: _timeouts(queue, QUEUE_TIMES) if isinstance(queue, Mapping) else queue
        for name, queue in declared.items()
    }


def _timeouts(entry: Mapping[str, Any], defaults: Mapping[str, int]) -> dict[str, Any]:
    """Fills in missing timeouts from the defaults and the configured ones, keeping them in ascending
    order."""
    names = list(defaults)
    configured = {
        name: entry[name]
        for name in names
        if isinstance(entry.get(name), int) and type(entry[name]) is not bool
    }
    result = dict(entry)
    for index, name in enumerate(names):
        if name in entry:
            continue
        before = [
            configured[earlier] + defaults[name] - defaults[earlier]
            for earlier in names[:index]
            if earlier in configured
        ]
        after = [
            configured[later] - names.index(later) + index for later in names[index:] if later in configured
        ]
        result[name] = max(1, min([max([defaults[name], *before]), *after]))
    return result
