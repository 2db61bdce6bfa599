"""Reads a host's neighbour table and MAC addresses, which show where it sends packets for a virtual IP."""

import json
import subprocess
from collections.abc import Collection, Mapping
from dataclasses import dataclass

HERE = "this machine"
HERE_SECONDS = 5
SHOW = "ip -json link show; ip -json neighbour show"
# The kernel uses entries in these states. In the others, it resolves the address again first.
LEARNED = {"REACHABLE", "STALE", "DELAY", "PERMANENT"}


@dataclass(frozen=True)
class NeighbourTable:
    own: frozenset[str]  # the host's own MAC addresses
    neighbours: Mapping[str, str]  # IP address -> MAC address


def parse(output: str) -> NeighbourTable:
    """Parses the output of SHOW."""
    links, neighbours = (json.loads(line) for line in output.strip().split("\n", 1))
    return NeighbourTable(
        own=frozenset(link["address"] for link in links if "address" in link),
        neighbours={
            entry["dst"]: entry["lladdr"]
            for entry in neighbours
            if "lladdr" in entry and LEARNED & set(entry.get("state", ()))
        },
    )


def here(addresses: Collection[str]) -> NeighbourTable | None:
    """The controller's table, if it is on the same link as these addresses, as it is in a lab."""
    try:
        output = subprocess.run(
            ["sh", "-c", SHOW], capture_output=True, text=True, timeout=HERE_SECONDS, check=True
        ).stdout
        table = parse(output)
    except OSError, subprocess.SubprocessError, ValueError:
        return None  # the controller has no suitable `ip` command
    return table if table.neighbours.keys() & set(addresses) else None
