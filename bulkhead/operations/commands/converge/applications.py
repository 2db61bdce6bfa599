"""Asks before a default refuses uploads that work today, or changes the value of a setting."""

import re
from collections.abc import Callable, Iterator
from functools import partial

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import Error
from bulkhead.operations.commands.converge.question import Question
from bulkhead.operations.tiers.application import live_settings

# In roles/gunicorn/templates/request-buffer.conf.j2.
_BODY_LIMIT = re.compile(r"/(\w+)\.sock;\s+client_max_body_size (\d+)m;")


def questions(inventory: Inventory, connections: Connections) -> Iterator[Question]:
    for scope in inventory.per_application:
        yield from _about_uploads(scope, connections)
        yield from _about_settings(scope, connections)


def accept(inventory: Inventory, connections: Connections) -> None:
    """Records on the hosts that the next deploy may change the settings."""
    for scope in inventory.per_application:
        _on_servers(scope, connections, partial(live_settings.accept, scope, connections))


def _about_uploads(inventory: Inventory, connections: Connections) -> Iterator[Question]:
    written = inventory.variables["application"].get("pools") or {}
    defaults = {
        name: pool.max_body_megabytes
        for name, pool in inventory.checked_application().http_pools.items()
        if pool.max_body_megabytes and "max_body_megabytes" not in (written.get(name) or {})
    }
    if not defaults:
        return
    command = f"cat /etc/bulkhead/requests{inventory.suffix}/nginx.conf"
    texts = _on_servers(inventory, connections, lambda host: connections.run(host, command).stdout)
    limits = (limit for text in texts for limit in _BODY_LIMIT.findall(text))
    if pools := sorted({name for name, size in limits if name in defaults and int(size) > defaults[name]}):
        yield Question(
            "uploads",
            f"{inventory.application_name} accepts uploads of over {defaults[pools[0]]} MB today. After this "
            f"converge, they get 413 in these pools: {listed(pools)}.",
            "To allow them, set `max_body_megabytes` in each of these pools of the description.",
        )


def _about_settings(inventory: Inventory, connections: Connections) -> Iterator[Question]:
    reports = _on_servers(inventory, connections, partial(live_settings.unaccepted, inventory, connections))
    if changes := sorted({change for report in reports for change in report}):
        yield Question("settings", live_settings.message(inventory, changes), live_settings.HINT)


def _on_servers[T](inventory: Inventory, connections: Connections, action: Callable[[Host], T]) -> list[T]:
    """Returns the results of the application servers on which the action succeeds."""
    results = connections.map_hosts(
        inventory.hosts("app_servers"), action, timeout_seconds=live_settings.LOAD_SECONDS
    )
    return [result for result in results.values() if not isinstance(result, Error)]
