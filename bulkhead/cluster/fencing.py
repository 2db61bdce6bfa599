"""Reads the record of fenced hosts (config/fence.py) from the cluster."""

import json
from collections.abc import Iterable
from weakref import WeakKeyDictionary

from bulkhead.cluster.connections import Connections
from bulkhead.config.fence import Fence, newest, parse
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.role import is_restricted

FILE = "/etc/bulkhead/fenced-hosts.json"
READ = f"cat {FILE} 2>/dev/null || true"
READ_SECONDS = 10.0


def read(connections: Connections, hosts: Iterable[Host]) -> Fence:
    """The newest record on those of the hosts that respond."""
    command = "fence" if is_restricted() else READ
    outputs = connections.map_hosts(
        hosts, lambda host: connections.run(host, command, timeout_seconds=READ_SECONDS).stdout
    )
    return newest(parse(json.loads(text)) for text in outputs.values() if isinstance(text, str) and text)


_known: WeakKeyDictionary[Connections, Fence] = WeakKeyDictionary()


def current(inventory: Inventory, connections: Connections) -> Fence:
    """The record of the database hosts, read once for each command."""
    if connections not in _known:
        hosts = inventory.hosts("databases")
        _known[connections] = read(connections, hosts) if len(hosts) > 1 else Fence()
    return _known[connections]


def remember(connections: Connections, fence: Fence) -> None:
    _known[connections] = fence


def forget(connections: Connections) -> None:
    """Call this after the record may have changed."""
    _known.pop(connections, None)


def members(inventory: Inventory, connections: Connections) -> list[Host]:
    """The database hosts that are not fenced."""
    fence = current(inventory, connections)
    return [host for host in inventory.hosts("databases") if fence.of(host.node_address) is None]
