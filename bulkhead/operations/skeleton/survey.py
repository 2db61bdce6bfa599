"""Surveys the cluster: hosts, quorum members, and the addresses that the last converge wrote."""

import contextlib
import json
import shlex
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto

from bulkhead.cluster import fencing, ledger
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.etcd import Etcd
from bulkhead.cluster.history import JOINED, RETIRED, Entry
from bulkhead.cluster.programs import Probe
from bulkhead.cluster.ssh_settings import route_to
from bulkhead.config.inventory import Host, Inventory, store_of
from bulkhead.errors import Error, FailedError, SettingsError
from bulkhead.status import facts, host_facts
from bulkhead.status.host_facts import EtcdMember, HostFacts

# Exists from before a host's first converge until it serves, so that a second run can resume.
JOINING_FILE = "/var/lib/bulkhead/joining"
PROBE = Probe("membership")
INSPECT_SECONDS = 30.0
CONNECT_SECONDS = 3


class State(Enum):
    ESTABLISHED = auto()
    NEW = auto()  # never converged, or not in service since
    UNREACHABLE = auto()
    FENCED = auto()  # and still has its old data


@dataclass(frozen=True)
class Machine:
    state: State
    data: frozenset[str] = frozenset()  # the groups whose member data is on its disk
    error: Error | None = None  # why it is unreachable


@dataclass(frozen=True)
class Survey:
    inventory: Inventory
    machines: Mapping[str, Machine]  # of the inventory
    nodes: Mapping[str, HostFacts]  # facts of the reachable hosts
    etcd_members: tuple[EtcdMember, ...] = ()
    # By name, as the established hosts know them. They may differ from the inventory.
    addresses: Mapping[str, str] = field(default_factory=dict)
    retired: Mapping[str, Entry] = field(default_factory=dict)  # from the ledger, unless they joined again
    # Named hosts whose old instance accepts connections from the cluster, but which this command cannot
    # reach.
    strays: Mapping[str, str] = field(default_factory=dict)

    def names(self, group: str) -> list[str]:
        return [host.name for host in self.inventory.hosts(group)]

    def in_state(self, *states: State) -> list[str]:
        return [name for name, machine in self.machines.items() if machine.state in states]

    def established(self, group: str) -> list[str]:
        return [name for name in self.names(group) if self.machines[name].state is State.ESTABLISHED]

    def nodes_of(self, group: str) -> list[HostFacts]:
        return [self.nodes[name] for name in self.names(group) if name in self.nodes]


def take(inventory: Inventory, connections: Connections, names: Collection[str]) -> Survey:
    """Reads the cluster. `names`: the hosts that the command is about, in the inventory or not."""
    machines, addresses = _machines(inventory, connections)
    survey = Survey(inventory, machines, {})
    absent = survey.in_state(State.UNREACHABLE, State.FENCED)
    reachable = without(inventory, absent)
    nodes = facts.probe_hosts(inventory, connections, list(reachable.everyone.values()), patient=True)
    members = etcd_members(Etcd(reachable, connections)) if survey.established("databases") else ()
    survey = replace(
        survey,
        nodes=nodes,
        etcd_members=members,
        addresses={**addresses, **{member.name: member.address for member in members if member.name}},
        retired=retirements(_ledger(reachable, connections)),
    )
    return replace(survey, strays=_strays(survey, connections, names))


def without(inventory: Inventory, names: Collection[str]) -> Inventory:
    """The inventory as if it did not have these hosts."""
    return replace(
        inventory,
        everyone={name: host for name, host in inventory.everyone.items() if name not in names},
        groups={
            group: tuple(name for name in members if name not in names)
            for group, members in inventory.groups.items()
        },
    )


def etcd_members(etcd: Etcd) -> tuple[EtcdMember, ...]:
    (response,) = etcd.calls(("cluster/member/list", {}))
    return host_facts.parse_etcd_members(response["members"])


def retirements(entries: Iterable[Entry]) -> dict[str, Entry]:
    """The last retirement of every host that has not joined since."""
    changes = sorted((entry for entry in entries if entry["event"] in (RETIRED, JOINED)), key=_time)
    latest = {str(entry["host"]): entry for entry in changes}
    return {name: entry for name, entry in latest.items() if entry["event"] == RETIRED}


def _time(entry: Entry) -> str:
    return str(entry["at"])


def _ledger(inventory: Inventory, connections: Connections) -> list[Entry]:
    entries: list[Entry] = [*ledger.written_in(store_of(inventory))]
    with contextlib.suppress(FailedError):
        entries += [entry for run in ledger.read(Etcd(inventory, connections)).values() for entry in run]
    return [entry for entry in entries if entry.get("environment") == inventory.environment_name]


def _machines(inventory: Inventory, connections: Connections) -> tuple[dict[str, Machine], dict[str, str]]:
    results = connections.map_hosts(
        inventory.everyone.values(),
        lambda host: PROBE.run(connections, host, JOINING_FILE, seconds=INSPECT_SECONDS),
    )
    fence = fencing.current(inventory, connections)
    machines: dict[str, Machine] = {}
    addresses: dict[str, str] = {}
    for name, result in results.items():
        if isinstance(result, SettingsError):
            raise result
        if isinstance(result, Error):
            machines[name] = Machine(State.UNREACHABLE, error=result)
            continue
        report = json.loads(result.stdout)
        if fence.of(inventory.host(name).node_address):
            state = State.FENCED if "databases" in report["data"] else State.NEW
        else:
            state = State.ESTABLISHED if report["converged"] and not report["joining"] else State.NEW
        machines[name] = Machine(state, frozenset(report["data"]))
        if state is State.ESTABLISHED:
            addresses |= report["addresses"]
    return machines, addresses


def _strays(survey: Survey, connections: Connections, names: Collection[str]) -> dict[str, str]:
    observers = [survey.inventory.host(name) for name in survey.in_state(State.ESTABLISHED)]
    reachable = survey.in_state(State.ESTABLISHED, State.NEW, State.FENCED)
    accounted_for = {survey.inventory.host(name).node_address for name in reachable}
    return {
        name: address
        for name in names
        if (address := survey.addresses.get(name))
        and address not in accounted_for
        and not survey.retired.get(name, {}).get("stopped")
        and observers
        and _accepts_ssh(connections, observers[0], address)
    }


def _accepts_ssh(connections: Connections, observer: Host, address: str) -> bool:
    target = shlex.quote(f": </dev/tcp/{address}/{route_to(observer).port}")
    return connections.run(observer, f"timeout {CONNECT_SECONDS} bash -c {target}", check=False).code == 0
