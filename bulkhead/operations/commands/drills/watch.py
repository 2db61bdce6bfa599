"""Watches the owners of the virtual IPs during a drill: what each load balancer reports, and where this
machine sends its packets.

It sends no ARP requests, although they would reveal a frozen owner, whose kernel still replies. Each reply
would correct this machine's neighbour table, and the load would see faster failovers than other clients do.
"""

import json
import threading
import time
from pathlib import Path

from bulkhead.cluster.connections import Connections, require_all
from bulkhead.cluster.programs import Probe
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import Error
from bulkhead.operations.commands.drills.recording import Claim, PacketPath

SAMPLE_SECONDS = 0.05
# The delay before reconnecting to an unreachable load balancer.
RETRY_SECONDS = 1.0
LONGEST_SECONDS = 1800
END_SECONDS = 5.0
NEIGHBOURS = Path("/proc/net/arp")


class AddressWatch:
    """with AddressWatch(inventory, connections) as watch: ..."""

    def __init__(self, inventory: Inventory, connections: Connections) -> None:
        self.claims: list[Claim] = []
        self.reached: list[PacketPath] = []
        self._hosts = inventory.hosts("load_balancers")
        self._addresses = {vip.address for vip in inventory.virtual_addresses}
        self._macs = hardware(self._hosts, connections)
        self._stop = threading.Event()
        # Separate connections: those to a frozen host hang, and must not block the command that undoes the
        # fault.
        self._connections = Connections()
        self._threads = [
            *[threading.Thread(target=self._listen, args=(host,), daemon=True) for host in self._hosts],
            threading.Thread(target=self._watch_neighbours, daemon=True),
        ]

    def __enter__(self) -> AddressWatch:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._connections.close()
        for thread in self._threads:
            thread.join(END_SECONDS)

    def reporting_hosts(self) -> set[str]:
        """The load balancers that have reported."""
        return {claim.host for claim in list(self.claims)}

    def _listen(self, host: Host) -> None:
        probe = Probe("owned")
        while not self._stop.is_set():
            reader = ClaimReader(host.name, self._addresses, self.claims)
            try:
                command = probe.command(LONGEST_SECONDS)
                self._connections.follow(host, command, reader.receive, input="{}", seconds=LONGEST_SECONDS)
            except Error:
                # Expected in a drill: the load balancer is down. The report shows it as silent.
                self._stop.wait(RETRY_SECONDS)

    def _watch_neighbours(self) -> None:
        before: dict[str, str] = {}
        while not self._stop.wait(SAMPLE_SECONDS):
            if not NEIGHBOURS.exists():
                return
            now = neighbours(NEIGHBOURS.read_text(), self._addresses, self._macs)
            at = time.time()
            self.reached += [PacketPath(at, address, now[address]) for address in now.keys() - before.keys()]
            self.reached += [
                PacketPath(at, address, now.get(address, ""))
                for address in before
                if before[address] != now.get(address)
            ]
            before = now


class ClaimReader:
    """Reads the reports of one load balancer, and converts their times to this machine's clock."""

    def __init__(self, host: str, addresses: set[str], claims: list[Claim]) -> None:
        self._host, self._addresses, self._claims = host, addresses, claims
        self._partial_line = b""
        self._clock_offset: float | None = None

    def receive(self, data: bytes, now: float | None = None) -> None:
        arrived = time.time() if now is None else now
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        for line in lines:
            at, owns = json.loads(line)
            # The report with the lowest latency gives the best estimate of the clock offset.
            offset = arrived - float(at)
            self._clock_offset = offset if self._clock_offset is None else min(self._clock_offset, offset)
            self._claims.append(
                Claim(
                    float(at) + self._clock_offset, self._host, frozenset(owns) & frozenset(self._addresses)
                )
            )


def hardware(hosts: list[Host], connections: Connections) -> dict[str, str]:
    """The load balancer of each MAC address."""
    outputs = require_all(
        connections.map_hosts(
            hosts,
            lambda host: (
                connections.run(host, "cat /sys/class/net/*/address", sudo=False, timeout_seconds=10).stdout
            ),
        ),
        activity="Reading the MAC addresses",
    )
    return {mac: name for name, output in outputs.items() for mac in output.split() if mac.strip("0:")}


def neighbours(table: str, addresses: set[str], macs: dict[str, str]) -> dict[str, str]:
    """The load balancer that this machine sends an address's packets to, from /proc/net/arp."""
    rows = [line.split() for line in table.splitlines()[1:]]
    return {row[0]: macs[row[3]] for row in rows if len(row) > 3 and row[0] in addresses and row[3] in macs}
