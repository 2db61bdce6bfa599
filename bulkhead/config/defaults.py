"""Fills in what the description of an application leaves out, where a default depends on other values."""

from collections.abc import Mapping
from typing import Any

from bulkhead.config.sizes import Nodes, sized, unknown

FIRST_PORT = 8001
# Fields of which each must be longer than the one before.
POOL_TIMES = {"timeout_seconds": 30, "server_timeout_seconds": 35, "drain_deadline_seconds": 60}
QUEUE_TIMES = {"soft_time_limit_seconds": 600, "time_limit_seconds": 630, "drain_deadline_seconds": 660}
_TCP_FIELDS = {"listen_port", "max_connections", "ssh"}


def completed(application: Any, nodes: Nodes = unknown) -> Any:
    """The description with every such value; `nodes` returns the hosts that it runs on.

    Invalid parts stay as they are, for the schema to report.
    """
    if not isinstance(application, Mapping):
        return application
    pools = application.get("pools", {"web": {}})
    queues = application.get("queues")
    made = {
        **application,
        "pools": _pools(application, pools) if isinstance(pools, Mapping) else pools,
        **({"queues": _queues(queues)} if isinstance(queues, Mapping) else {}),
    }
    return sized(made, nodes)


def _pools(application: Mapping[str, Any], pools: Mapping[str, Any]) -> dict[str, Any]:
    interface = "asgi" if application.get("asgi") and not application.get("wsgi") else "wsgi"
    # `web:` without fields is a pool with all defaults.
    given = {name: {} if pool is None else pool for name, pool in pools.items()}
    taken = {pool.get("port") for pool in given.values() if isinstance(pool, Mapping)}
    ports = (port for port in range(FIRST_PORT, 65536) if port not in taken)
    made = {}
    for name, pool in given.items():
        if isinstance(pool, Mapping):
            kind = pool.get("kind", "tcp" if _TCP_FIELDS & pool.keys() else "http")
            pool = {"kind": kind, **pool}
            if "port" not in pool:
                pool["port"] = next(ports)
            if kind == "http":
                pool = {"interface": interface, **_times(pool, POOL_TIMES)}
                if application.get("storage") and "max_body_megabytes" not in pool:
                    pool.setdefault("buffer_chunked", False)  # pushes to repositories stream
        made[name] = pool
    return made


def _queues(queues: Mapping[str, Any]) -> dict[str, Any]:
    given = {name: {} if queue is None else queue for name, queue in queues.items()}
    return {
        name: _times(queue, QUEUE_TIMES) if isinstance(queue, Mapping) else queue
        for name, queue in given.items()
    }


def _times(item: Mapping[str, Any], defaults: Mapping[str, int]) -> dict[str, Any]:
    """Missing times, from the defaults and the stated ones: longer than those before, shorter than those
    after."""
    names = list(defaults)
    stated = {
        name: item[name] for name in names if isinstance(item.get(name), int) and type(item[name]) is not bool
    }
    made = dict(item)
    for index, name in enumerate(names):
        if name in item:
            continue
        before = [stated[each] + defaults[name] - defaults[each] for each in names[:index] if each in stated]
        after = [stated[each] - names.index(each) + index for each in names[index:] if each in stated]
        made[name] = max(1, min([max([defaults[name], *before]), *after]))
    return made
