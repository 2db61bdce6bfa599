"""A drill's access to the cluster: load, observation, and injecting and undoing faults."""

import socket
import threading
import time
from collections.abc import Sequence
from http.client import HTTPException

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.waiting import retry_until
from bulkhead.config.inventory import Host, Inventory, VirtualAddress
from bulkhead.errors import Error, FailedError, RefusedError
from bulkhead.operations.commands.drills import faults
from bulkhead.operations.commands.drills.faults import Fault
from bulkhead.operations.commands.drills.load import DATABASE, KEPT, NEW, POSTGRES_PORT, STREAM, Client, Load
from bulkhead.operations.commands.drills.watch import AddressWatch
from bulkhead.operations.skeleton.containers import RUNNING, Nodes, Rescue
from bulkhead.operations.skeleton.facade import Remote
from bulkhead.operations.tiers.load_balancers import invariants
from bulkhead.operations.tiers.load_balancers.balancers import LoadBalancers
from bulkhead.status.outside import Connection, client_context, public_name, ready_path

# A client retransmits a lost SYN after one second and after three.
REQUEST_TIMEOUT_SECONDS = 3.5
# The fraction of the requests to a public address that open a new connection.
NEW_SHARE = 0.75
KEPT_AT_ONCE = 4
# Keep-alive connections are closed after this time, as real clients do. A planned move waits for them.
KEPT_SECONDS = 5.0
STREAMS = 2
# The host undoes the fault this long after its planned end, if the controller has not.
RESCUE_SECONDS = 30
# The time for a host to respond again after the fault, which may include a boot.
UNDO_RETRY_SECONDS = 300.0
UNDO_POLL_SECONDS = 1.0
COMMAND_SECONDS = 15.0
REACH_SECONDS = 2.0


class Scene(Remote):
    def __init__(self, inventory: Inventory, connections: Connections, actions: Actions) -> None:
        super().__init__(inventory, connections, actions)
        self._lab = Nodes.of(inventory)
        self._rescue: Rescue | None = None
        self._unasked: list[str] | None = None

    def is_healthy(self) -> bool:
        """Whether all invariants hold."""
        balancers = LoadBalancers(self._inventory, self._connections, self._actions)
        return invariants.check_all(self._inventory.virtual_addresses, balancers).all_hold

    def ready(self, fault: Fault, host: str) -> None:
        """Raises an Error if the fault could not be injected or undone."""
        if self._lab is not None and fault.in_lab and (state := self._lab.state(host)) != RUNNING:
            name = self._lab.container(host)
            raise RefusedError(f"{name} is {state}, not running.", hint="bulkhead lab.up")

    def unasked(self) -> list[str]:
        """The names of internal addresses that this machine cannot reach. They are watched, but get no
        requests."""
        if self._unasked is None:
            internal = [vip for vip in self._inventory.virtual_addresses if vip.kind != "public"]
            self._unasked = [vip.name for vip in internal if not _is_reachable(vip.address)]
        return self._unasked

    def watch(self) -> AddressWatch:
        return AddressWatch(self._inventory, self._connections)

    def load(self, rate: int) -> Load:
        targets = [vip for vip in self._inventory.virtual_addresses if vip.name not in self.unasked()]
        clients = clients_of(targets, rate, streams=STREAMS if self._has_streams() else 0)
        path = ready_path(self._inventory)
        return Load(self._inventory, clients, paths=[path], max_wait_seconds=REQUEST_TIMEOUT_SECONDS)

    def _has_streams(self) -> bool:
        """Whether this is a lab whose application has the page /stream, as examples/forge has."""
        public = [vip.address for vip in self._inventory.virtual_addresses if vip.kind == "public"]
        if self._lab is None or not public:
            return False
        name = public_name(self._inventory, public[0])
        connection = Connection(
            public[0], name, client_context(self._inventory), timeout_seconds=REACH_SECONDS
        )
        try:
            connection.request("GET", "/stream?seconds=0", headers={"Host": name})
            return connection.getresponse().status == 200
        except OSError, HTTPException:
            return False
        finally:
            connection.close()

    def inject(self, fault: Fault, host: str, seconds: int) -> None:
        if self._actions.lock is not None:
            self._actions.lock.require()
        if self._lab is not None and fault.in_lab:
            self._rescue = self._lab.rescue(host, seconds + RESCUE_SECONDS)
            self._lab.inject(host, fault.in_lab)
            return
        command = faults.inject_command(fault, self._peers(host), seconds + RESCUE_SECONDS)
        self.work(host, command, COMMAND_SECONDS)

    def repair(self, fault: Fault, host: str) -> None:
        """Undoes the fault, even if the lock is lost: a leftover fault does more harm than two concurrent
        operations."""
        if self._lab is not None and fault.in_lab:
            self._lab.repair(host)
            if self._rescue is not None:
                self._rescue.dismiss()
        else:
            # After a reboot there is nothing to undo, and this only waits until the host responds again.
            self._undo(self._inventory.host(host))

    def repair_all(self) -> None:
        """Undoes every fault on every load balancer."""
        hosts = self._inventory.hosts("load_balancers")
        for host in hosts:
            if self._lab is not None:
                self._lab.repair(host.name)
        for host in hosts:
            self._undo(host)

    def _undo(self, host: Host) -> None:
        try:
            retry_until(
                lambda: self._connections.run(host, faults.undo(), timeout_seconds=COMMAND_SECONDS),
                seconds=UNDO_RETRY_SECONDS,
                poll_seconds=UNDO_POLL_SECONDS,
            )
        except Error as error:
            raise FailedError(
                f"The fault on {host.name} could not be undone: {error.message}\n"
                "If the host is running, its own timer undoes the fault.",
                hint="When it responds again, run: bulkhead drill heal",
            ) from None

    def _peers(self, host: str) -> list[str]:
        """The other load balancers' own addresses."""
        others = [peer for peer in self._inventory.hosts("load_balancers") if peer.name != host]
        ipv6_addresses = [peer.literal("node_address_ipv6") for peer in others]
        return [
            *(peer.node_address for peer in others),
            *(str(address) for address in ipv6_addresses if address),
        ]

    def wait(self, seconds: float) -> None:
        # A stop signal interrupts this wait at once.
        threading.Event().wait(seconds)

    def now(self) -> float:
        return time.time()


def _is_reachable(address: str) -> bool:
    try:
        socket.create_connection((address, POSTGRES_PORT), timeout=REACH_SECONDS).close()
    except OSError:
        return False
    return True


def clients_of(addresses: Sequence[VirtualAddress], rate: int, *, streams: int) -> list[Client]:
    """Clients that send `rate` requests per second in total, split evenly among the addresses. Internal
    addresses get PostgreSQL connections, which stop before authentication."""
    public = [vip.address for vip in addresses if vip.kind == "public"]
    internal = [vip.address for vip in addresses if vip.kind != "public"]
    address_rate = rate / max(1, len(addresses))
    clients = [Client(DATABASE, (address,), 1 / address_rate) for address in internal]
    for address in public:
        clients.append(Client(NEW, (address,), 1 / (address_rate * NEW_SHARE)))
        every = KEPT_AT_ONCE / (address_rate * (1 - NEW_SHARE))
        clients += [Client(KEPT, (address,), every, lives=KEPT_SECONDS)] * KEPT_AT_ONCE
        clients += [Client(STREAM, (address,), 0.1)] * streams
    return clients
