"""Asks before a host's first disk budget stops uploads, because the disk is fuller than it allows."""

from collections.abc import Iterator

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory
from bulkhead.node.disks.budget import PROTECTED, RESERVE
from bulkhead.operations.commands.converge.question import Question

VARIABLE = "base_disk_reserve_megabytes"
READ_FREE_MEGABYTES = f"test -e {RESERVE} || df --output=avail --block-size=1M {' '.join(PROTECTED)}"


def questions(inventory: Inventory, connections: Connections) -> Iterator[Question]:
    results = connections.map_hosts(
        inventory.everyone.values(),
        lambda host: connections.run(host, READ_FREE_MEGABYTES, check=False).stdout.split()[1:],
    )
    free = {
        name: min(map(int, sizes)) for name, sizes in results.items() if isinstance(sizes, list) and sizes
    }
    values = inventory.evaluated(list(free), [VARIABLE]) if free else {}
    reserves = {name: int(own[VARIABLE]) for name, own in values.items()}
    if lines := [
        f"  {name}: {megabytes} MB free, {reserves[name]} MB to be kept in reserve"
        for name, megabytes in free.items()
        if megabytes < reserves[name]
    ]:
        yield Question(
            "disks",
            "\n".join(["The disk budget will refuse uploads and stop their backups on these hosts:", *lines]),
            f"Free some space, enlarge the disks, or lower `{VARIABLE}` (docs/hosts.md#disk-space).",
        )
