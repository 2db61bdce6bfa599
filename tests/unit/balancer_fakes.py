"""Two or three fake load balancers whose keepalived follows the holds."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace

from cluster_fakes import ADDRESSES, facts

from bulkhead.cluster.archive import interpreter
from bulkhead.config.inventory import VirtualAddress
from bulkhead.errors import Error
from bulkhead.operations.tiers.load_balancers.balancers import Carried, HandOverState, OpenConnections
from bulkhead.operations.tiers.load_balancers.neighbours import NeighbourTable
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.outside import AddressCheck

MACS = {"lb1": "02:00:00:00:00:01", "lb2": "02:00:00:00:00:02", "app1": "02:00:00:00:00:03"}
HOME = {"public1": "lb1", "public2": "lb2", "internal": "lb1"}
EVERYWHERE = tuple(VirtualAddress(**entry) for entry in ADDRESSES)
NAMES = {one.address: one.name for one in EVERYWHERE}


class Balancers:
    def __init__(self, **owners: str) -> None:
        self.where = {**HOME, **owners}
        self.held: set[tuple[str, str]] = set()
        self.log: list[str] = []
        self.nodes = {name: facts().nodes[name] for name in ("lb1", "lb2")}
        self.told = {
            name: HandOverState(configuration={"haproxy.cfg": "a"}, free={"/": 0.5}) for name in self.nodes
        }
        self.kept: dict[str, dict[str, int]] = {}
        self.carried: dict[str, dict[str, Carried]] = {}
        self.open: dict[str, dict[str, int]] = {}  # an address's connections, on its keeper or owner
        self.ending = False  # whether connections end by themselves at the second poll
        self.stuck = False
        self.long_transactions = False
        self.states: dict[str, str] = {}
        self.interrupt_while_held = False
        self.answer = AddressCheck(200, 5)
        self.boots = 0
        self.neighbours: dict[str, dict[str, str]] = {}  # each host's neighbour table
        self.asked: list[str] = []  # each round over SSH
        self.cloud_problem = ""
        self.pauses = ()

    # queries

    def inspect(self) -> Mapping[str, HostFacts]:
        self.asked.append("look")
        return {
            name: replace(
                node,
                addresses=frozenset(one.address for one in EVERYWHERE if self.where[one.name] == name),
                holds=tuple(held for held, on in self.held if on == name),
            )
            if node.addresses is not None
            else node
            for name, node in self.nodes.items()
        }

    def hand_over_states(self) -> Mapping[str, HandOverState]:
        self.asked.append("tell")
        return {
            name: replace(
                each,
                kept=self.kept.get(name, {}),
                carried=self.carried.get(name, {}),
                connections=self.served(name),
            )
            for name, each in self.told.items()
        }

    def served(self, host: str) -> OpenConnections:
        return {
            address: dict(ports)
            for address, ports in self.open.items()
            if address in self.kept.get(host, {}) or self.where[NAMES[address]] == host
        }

    def connections(self, hosts: Collection[str]) -> Mapping[str, OpenConnections | Error]:
        self.asked.append(f"connections of {','.join(hosts)}")
        found = {host: self.served(host) for host in hosts}
        if self.ending:
            self.open = {}
        return found

    def neighbour_tables(self) -> Mapping[str, NeighbourTable | None]:
        self.asked.append("neighbour_tables")
        return {
            name: NeighbourTable(frozenset({mac}), self.neighbours.get(name, {}))
            for name, mac in MACS.items()
        } | {"app2": None}

    def owners(self, address: str) -> list[str]:
        if self.interrupt_while_held and self.held:
            raise KeyboardInterrupt
        return [name for name in self.nodes if self.where[NAMES[address]] == name]

    def state(self, host: str, _name: str) -> str:
        return self.states.get(host, "backup")

    def check_address(self, address: VirtualAddress) -> AddressCheck:
        self.log.append(f"ask {address.name}")
        return self.answer

    def own(self, host: str, _address: str) -> str:
        return f"own address of {host}"

    def in_place(self, host: str, name: str) -> bool:
        self.log.append(f"cloud sends {name} to {host}")
        return True

    def misplaced(self, _address: VirtualAddress, _owner: HostFacts) -> str:
        return self.cloud_problem

    def command(self, host: str, command: str) -> str:
        return f"ssh {host} {command}"

    # actions

    def carry(self, host: str, address: str, of: str, seconds: int) -> None:
        self.log.append(f"{host} carries {NAMES[address]} to {of} for {seconds}")
        self.carried.setdefault(host, {})[address] = Carried(self.own(of, address), seconds)

    def keep(self, host: str, address: str, seconds: int) -> None:
        self.log.append(f"{host} keeps {NAMES[address]} for {seconds}")
        self.kept.setdefault(host, {})[address] = seconds

    def end(self, host: str, address: str) -> None:
        self.log.append(f"{host} ends {NAMES[address]}")
        self.carried.get(host, {}).pop(address, None)

    def drop(self, host: str, address: str) -> None:
        self.log.append(f"{host} drops {NAMES[address]}")
        if self.kept.get(host, {}).pop(address, None) is not None and self.where[NAMES[address]] != host:
            self.open.pop(address, None)

    def close_keep_alive(self, host: str) -> None:
        self.log.append(f"{host} asks for new connections")
        # HTTP clients reconnect. Shells and other non-HTTP connections stay.
        for address, ports in self.open.items():
            if address in self.kept.get(host, {}):
                ports.pop("443", None)

    def hold(self, name: str, hosts: list[str]) -> None:
        self.log.append(f"hold {name} on {','.join(hosts)}")
        self.held |= {(name, host) for host in hosts}
        if not self.stuck and self.where[name] in hosts:
            self.where[name] = next(one for one in self.nodes if (name, one) not in self.held)

    def release(self, name: str, hosts: list[str]) -> None:
        self.log.append(f"release {name} on {','.join(hosts)}")
        self.held -= {(name, host) for host in hosts}

    def has_long_transactions(self) -> bool:
        return self.long_transactions

    @contextmanager
    def requests_paused(self) -> Iterator[None]:
        self.log.append("pause requests")
        yield
        self.log.append("resume requests")

    def work(self, host: str, command: str, seconds: float) -> str:
        assert seconds > 0
        if command.endswith(" update"):  # of the package lists
            return ""
        assert host not in self.where.values(), f"{host} has an address while `{command}` runs"
        assert not self.kept.get(host), f"{host} still serves connections while `{command}` runs"
        self.log.append(f"{host}: {command.removeprefix(' '.join(interpreter())).split()[0]}")
        return str(self.boots)

    def reboot(self, host: str) -> None:
        self.log.append(f"{host}: reboot")
        self.boots += 1

    def without_words(self) -> list[str]:
        """The log without its "ask" entries."""
        return [line for line in self.log if not line.startswith("ask")]
