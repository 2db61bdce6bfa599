"""Asks before a host's first disk budget stops uploads, because the disk is fuller than it allows."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory
from bulkhead.config.places import ansible_environment, project
from bulkhead.node.disks.budget import PROTECTED, RESERVE
from bulkhead.operations.commands.converge.question import Question

READ_FREE_MEGABYTES = f"test -e {RESERVE} || df --output=avail --block-size=1M {' '.join(PROTECTED)}"


def questions(inventory: Inventory, connections: Connections) -> Iterator[Question]:
    results = connections.map_hosts(
        inventory.everyone.values(),
        lambda host: connections.run(host, READ_FREE_MEGABYTES, check=False).stdout.split()[1:],
    )
    free = {
        name: min(map(int, sizes)) for name, sizes in results.items() if isinstance(sizes, list) and sizes
    }
    reserves = reserve_megabytes() if free else {}
    if lines := [
        f"  {name}: {megabytes} MB free, {reserves[name]} MB to be kept in reserve"
        for name, megabytes in free.items()
        if megabytes < reserves.get(name, 0)
    ]:
        yield Question(
            "disks",
            "\n".join(["The disk budget will refuse uploads and stop their backups on these hosts:", *lines]),
            "Free some space, enlarge the disks, or lower `base_disk_reserve_megabytes` (docs/disks.md).",
        )


def reserve_megabytes() -> dict[str, int]:
    """By host. Ansible evaluates the template, and connects to no host."""
    message = "msg='reserve {{ inventory_hostname }} {{ base_disk_reserve_megabytes }}'"
    output = subprocess.run(
        [
            Path(sys.executable).with_name("ansible"),
            "all:!localhost",
            "--module-name=debug",
            "--args",
            message,
        ],
        cwd=project(),
        env=ansible_environment() | {"ANSIBLE_STRATEGY": "linear"},
        stdout=subprocess.PIPE,
        text=True,
        check=False,  # the converge reports an invalid value
    ).stdout
    return {host: int(megabytes) for host, megabytes in re.findall(r"reserve (\S+) (\d+)", output)}
