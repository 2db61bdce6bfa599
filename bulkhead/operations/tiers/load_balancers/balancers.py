"""Queries the load balancers of an inventory, and runs commands on them."""

import ipaddress
import json
import shlex
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from bulkhead.cluster.connections import require_all
from bulkhead.cluster.programs import Program, Runner
from bulkhead.config.inventory import VirtualAddress
from bulkhead.errors import Error, FailedError, SettingsError
from bulkhead.node.load_balancers.cloud_addresses import STATE
from bulkhead.operations.skeleton.facade import Facade
from bulkhead.operations.tiers.load_balancers import neighbours
from bulkhead.operations.tiers.load_balancers.hold import clients_held
from bulkhead.operations.tiers.load_balancers.neighbours import NeighbourTable
from bulkhead.status import facts, outside
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.outside import AddressCheck
from bulkhead.status.tiers.load_balancers import addresses, tier

HOLD_DIRECTORY = "/run/keepalived/hold"
KEEPALIVED_STATE = Program("keepalived-state")
HAND_OVER = Program("hand-over")
# The host removes a hold after this time, in case the operation that set it has died.
HOLD_SECONDS = 10
RELOAD_SECONDS = 60
SHORT_SECONDS = 1  # for requests to finish
LONG_TRANSACTIONS = (
    'cd / && runuser -u postgres -- psql -XAtc "SELECT count(*) FROM pg_stat_activity WHERE backend_type = '
    "'client backend' AND usename <> 'postgres' AND xact_start < now() - interval '1 s'\""
)

OpenConnections = Mapping[str, Mapping[str, int]]  # count by address and port


@dataclass(frozen=True)
class Carried:
    """An address whose older connections are forwarded to a peer."""

    to: str
    seconds: int


@dataclass(frozen=True)
class HandOverState:
    """The output of `hand-over tell` on a load balancer."""

    missing: tuple[str, ...] = ()
    kept: Mapping[str, int] = field(default_factory=dict)
    carried: Mapping[str, Carried] = field(default_factory=dict)
    connections: OpenConnections = field(default_factory=dict)
    configuration: Mapping[str, str] = field(default_factory=dict)
    certificates: Mapping[str, int] = field(default_factory=dict)
    free: Mapping[str, float] = field(default_factory=dict)
    worker_seconds: int = 0  # how long HAProxy's old workers live after a reload


def parse(data: Mapping[str, Any]) -> HandOverState:
    carried = {
        address: Carried(str(entry["to"]), int(entry["seconds"]))
        for address, entry in data["carried"].items()
    }
    return HandOverState(
        missing=tuple(data["missing"]),
        kept=dict(data["kept"]),
        carried=carried,
        connections={address: dict(ports) for address, ports in data["connections"].items()},
        configuration=dict(data["configuration"]),
        certificates=dict(data["certificates"]),
        free=dict(data["free"]),
        worker_seconds=int(data["worker_seconds"]),
    )


class LoadBalancers(Facade):
    """The load balancers of an inventory, over SSH."""

    group = "load_balancers"
    pauses: Sequence[tuple[float, float]] = ()  # when each `requests_paused` started and finished

    def hand_over_states(self) -> Mapping[str, HandOverState]:
        results = require_all(self._query(self._hosts, "tell"), activity="Querying the load balancers")
        return {name: parse(result) for name, result in results.items()}

    def connections(self, hosts: Collection[str]) -> Mapping[str, OpenConnections | Error]:
        """The open connections of each host. Unlike their states, these can be read every second."""
        return self._query(hosts, "connections")

    def has_long_transactions(self) -> bool:
        """Also true if no database host responds."""
        counts = self._connections.map_hosts(
            self._inventory.hosts("databases"),
            lambda host: self._connections.run(host, LONG_TRANSACTIONS, timeout_seconds=2).stdout.strip(),
            timeout_seconds=2,
        )
        return {count for count in counts.values() if not isinstance(count, Error)} != {"0"}

    @contextmanager
    def requests_paused(self) -> Iterator[None]:
        """New requests wait during the block, which starts when short ones have finished."""
        started = time.time()
        with clients_held(self._inventory, self._connections):
            # There is no condition to wait for: HAProxy counts endless streams as running requests.
            time.sleep(SHORT_SECONDS)  # lets running requests finish
            yield
        self.pauses = (*self.pauses, (started, time.time()))

    def _query(self, hosts: Collection[str], action: str) -> Mapping[str, Any]:
        return self._connections.map_hosts(
            [self._hosts[host] for host in hosts],
            lambda host: HAND_OVER.json(self._connections, host, action, seconds=15),
        )

    def neighbour_tables(self) -> Mapping[str, NeighbourTable | None]:
        """The neighbour table of every host, or None if it is unreachable. Includes the controller's table if
        it is on the VIPs' network."""
        results = self._connections.map_hosts(
            self._inventory.everyone.values(),
            lambda host: neighbours.parse(
                self._connections.run(
                    host, neighbours.SHOW, sudo=False, timeout_seconds=facts.MAX_WAIT_SECONDS
                ).stdout
            ),
            timeout_seconds=facts.HOSTS_TIMEOUT_SECONDS,
            max_wait_seconds=facts.MAX_WAIT_SECONDS,
        )
        tables = {name: None if isinstance(result, Error) else result for name, result in results.items()}
        here = neighbours.here([virtual.address for virtual in self._inventory.virtual_addresses])
        return tables | ({neighbours.HERE: here} if here else {})

    def owners(self, address: str) -> list[str]:
        # `to` compares the full address, so that .10 does not match .101. An old owner keeps the address on
        # lo for its connections, which does not count as owning it.
        command = f"ip -oneline address show to {shlex.quote(address)}"
        results = require_all(
            self._connections.map_hosts(
                self._hosts.values(),
                lambda host: self._connections.run(host, command, sudo=False, timeout_seconds=5).stdout,
            ),
            activity=f"Looking for {address}",
        )
        return [
            name
            for name, output in results.items()
            if any(line.split()[1] != "lo" for line in output.splitlines() if line.strip())
        ]

    def carry(self, host: str, address: str, of: str, seconds: int) -> None:
        """Makes `host` forward unknown connections to `of`, the address's old owner."""
        self._hand_over(host, "carry", address, self.own(of, address), str(seconds))

    def keep(self, host: str, address: str, seconds: int) -> None:
        """`host`, the old owner, keeps the address on its loopback interface for its connections."""
        self._hand_over(host, "keep", address, str(seconds))

    def end(self, host: str, address: str) -> None:
        """Undoes `carry`."""
        self._hand_over(host, "end", address)

    def drop(self, host: str, address: str) -> None:
        """Undoes `keep`."""
        self._hand_over(host, "drop", address)

    def _hand_over(self, host: str, *arguments: str) -> None:
        self.work(host, HAND_OVER.command(*arguments), 15)

    def close_keep_alive(self, host: str) -> None:
        """Reloads HAProxy. The old process then adds "Connection: close" to each response, so that clients
        with a busy keep-alive connection reconnect."""
        self.work(host, "systemctl reload haproxy", RELOAD_SECONDS)

    def hold(self, name: str, hosts: list[str]) -> None:
        """Briefly prevents the hosts from owning the address."""
        self._run_on_all(
            self._actions, hosts, HAND_OVER.command("hold", name, HOLD_SECONDS), "Setting the hold"
        )

    def release(self, name: str, hosts: list[str]) -> None:
        unhold = HAND_OVER.command("unhold", name)
        try:
            # Does not require the lock: a leftover hold would block the address's failover.
            self._run_on_all(self._connections, hosts, unhold, "Removing the hold")
        except Error as error:
            hints = "\n  ".join(self.command(host, f"sudo {unhold}") for host in hosts)
            raise FailedError(
                f"{error.message}\nA load balancer with the hold cannot take over {name} after a failure. "
                f"The hold expires {HOLD_SECONDS} s after it was set.",
                hint=hints,
            ) from None

    def _run_on_all(self, runner: Runner, hosts: list[str], command: str, activity: str) -> None:
        require_all(
            self._connections.map_hosts(
                [self._hosts[host] for host in hosts],
                lambda host: runner.run(host, command, timeout_seconds=15),
            ),
            activity=activity,
        )

    def state(self, host: str, name: str) -> str:
        """keepalived's state for an address (backup, master, fault or init), or why the query failed."""
        try:
            output = self._read(host, KEEPALIVED_STATE.command(), 5)
        except Error as error:
            return " ".join(error.message.split()).rstrip(".")
        states = dict(line.split(maxsplit=1) for line in output.splitlines() if " " in line)
        return states.get(name, "it has no such address")

    def check_address(self, address: VirtualAddress) -> AddressCheck:
        return outside.check_address(self._inventory, address)

    def own(self, host: str, address: str) -> str:
        """The load balancer's own address, of the same family (IPv4 or IPv6) as the virtual one."""
        if (
            ipaddress.ip_address(address).version
            == ipaddress.ip_address(self._hosts[host].node_address).version
        ):
            return self._hosts[host].node_address
        own = self._hosts[host].literal("node_address_ipv6")
        if not isinstance(own, str):
            raise SettingsError(
                f"{address} is an IPv6 address, and load balancer {host} has no node_address_ipv6.",
                hint="Give each load balancer its own IPv6 address in the inventory.",
            )
        return own

    def in_place(self, host: str, name: str) -> bool:
        """Whether the cloud routes the address to its owner, `host`."""
        placement = tier.cloud_of(json.loads(self._read(host, f"cat {STATE}", 5))).get(name)
        return placement is not None and placement.owner and placement.here is True

    def misplaced(self, address: VirtualAddress, owner: HostFacts) -> str:
        return addresses.misplaced(self._inventory, address, owner)

    def command(self, host: str, command: str) -> str:
        return command if host == neighbours.HERE else super().command(host, command)
