"""The invariants of virtual IPs and load balancers, which `bulkhead lb.invariants` checks."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.config.inventory import Inventory, VirtualAddress
from bulkhead.config.problem import listed
from bulkhead.operations.tiers.load_balancers.balancers import HandOverState, LoadBalancers
from bulkhead.operations.tiers.load_balancers.move import owners_of
from bulkhead.operations.tiers.load_balancers.neighbours import NeighbourTable
from bulkhead.operations.tiers.load_balancers.readiness import (
    CONVERGE,
    LEAST_DAYS,
    Command,
    differing_files,
    drained,
    mark_alike,
    reinstall_hint,
    renew,
)
from bulkhead.status.host_facts import HostFacts
from bulkhead.terminal import screen

MOST_COMMANDS = 6  # as many as the hosts that a message names
BROKEN = 5  # the exit code of `bulkhead status` for problems; nothing was changed


@dataclass(frozen=True)
class Violation:
    """One violation of an invariant."""

    message: str
    hint: str
    hosts: frozenset[str] = frozenset()  # the affected load balancers; empty if it is about an address
    of_takers: bool = False  # it matters only to a load balancer that receives an address
    right_when: tuple[str, str] | None = None  # moving this address to this load balancer fixes it


@dataclass(frozen=True)
class Observations:
    """The input of the checks."""

    addresses: tuple[VirtualAddress, ...]
    nodes: Mapping[str, HostFacts]  # the load balancers
    states: Mapping[str, HandOverState]
    neighbour_tables: Mapping[str, NeighbourTable]  # of every host that responded
    command: Command
    misplaced: Callable[[VirtualAddress, HostFacts], str] = lambda _address, _owner: ""


def one_owner(observed: Observations) -> Iterator[Violation]:
    for address in observed.addresses:
        owners = owners_of(observed.nodes, address)
        if len(owners) != 1:
            message = f"{address.name} ({address.address}) has {len(owners)} owners: {listed(owners)}"
            yield Violation(message, "See why: bulkhead status")


def sent_to_owner(observed: Observations) -> Iterator[Violation]:
    for address in observed.addresses:
        owners = owners_of(observed.nodes, address)
        if (
            address.in_cloud
            and len(owners) == 1
            and (message := observed.misplaced(address, observed.nodes[owners[0]]))
        ):
            journal = observed.command(owners[0], "sudo journalctl -u bulkhead-cloud-addresses -n 50")
            yield Violation(message, f"See why: {journal}")


def neighbours_agree(observed: Observations) -> Iterator[Violation]:
    for address in observed.addresses:
        owners = owners_of(observed.nodes, address)
        if len(owners) != 1 or owners[0] not in observed.neighbour_tables:
            continue
        owner_macs = observed.neighbour_tables[owners[0]].own
        stale = {
            host: mac
            for host, table in observed.neighbour_tables.items()
            if host != owners[0] and (mac := table.neighbours.get(address.address)) not in (None, *owner_macs)
        }
        if not stale:
            continue
        # If all stale entries point to one load balancer, moving the address there fixes them.
        receivers = {
            name
            for name in observed.nodes
            if name in observed.neighbour_tables
            and set(stale.values()) <= observed.neighbour_tables[name].own
            and name not in stale
        }
        yield Violation(
            f"{address.name} ({address.address}) is on {owners[0]}, but {listed(stale)} would send its "
            "packets to another host",
            "Flush the stale neighbour entry: "
            + "\n  ".join(
                observed.command(host, f"sudo ip neighbour flush nud all to {address.address}")
                for host in list(stale)[:MOST_COMMANDS]
            ),
            right_when=(address.name, receivers.pop()) if receivers else None,
        )


def reports_drains(observed: Observations) -> Iterator[Violation]:
    for name, node in observed.nodes.items():
        if node.haproxy is None:
            yield Violation(
                f"{name}: its HAProxy does not report which servers are drained",
                "See why: " + observed.command(name, "sudo journalctl -u haproxy -n 50"),
                frozenset({name}),
            )


def alike(observed: Observations) -> Iterator[Violation]:
    names = list(observed.states)
    for first, other in ((names[0], other) for other in names[1:]):
        both = frozenset({first, other})
        if files := differing_files(observed.states[first], observed.states[other]):
            yield Violation(f"{first} and {other} differ in {listed(files)}", f"Converge: {CONVERGE}", both)
        if None in (observed.nodes[first].haproxy, observed.nodes[other].haproxy):
            continue  # told_servers reports it
        if differing := drained(observed.nodes[first]) ^ drained(observed.nodes[other]):
            yield Violation(
                f"{first} and {other} have different drained servers: {listed(sorted(differing))}",
                mark_alike(first, other, observed.nodes, observed.command),
                both,
            )


def certificates(observed: Observations) -> Iterator[Violation]:
    for host, state in observed.states.items():
        for file, days in state.certificates.items():
            if days < LEAST_DAYS:
                message = f"{host}: certificate {file} has expired, or expires within {LEAST_DAYS} day"
                yield Violation(message, renew(host), frozenset({host}), of_takers=True)


def can_hand_over(observed: Observations) -> Iterator[Violation]:
    for host, state in observed.states.items():
        for missing in state.missing:
            yield Violation(f"{host}: {missing}", reinstall_hint(host), frozenset({host}))


IN_CLOUD = "the cloud routes each address to its owner"
DRAINS_REPORTED = "every HAProxy reports its drained servers"
HANDED_OVER = "connections can be handed over"
INVARIANTS: Mapping[str, Callable[[Observations], Iterator[Violation]]] = {
    "each address has one owner": one_owner,
    IN_CLOUD: sent_to_owner,
    "every host sends packets to the owner": neighbours_agree,
    DRAINS_REPORTED: reports_drains,
    "load balancers have the same configuration": alike,
    "certificates are valid": certificates,
    HANDED_OVER: can_hand_over,
}
# If this one is violated, the others cannot be checked.
REACHED = "every load balancer responds"


@dataclass(frozen=True)
class InvariantReport:
    broken: Mapping[str, list[Violation]]  # by invariant
    hosts: int
    answered: int

    @property
    def all_hold(self) -> bool:
        return not any(self.broken.values())


def check_all(addresses: tuple[VirtualAddress, ...], balancers: LoadBalancers) -> InvariantReport:
    """Raises an Error if a load balancer responds to only some of the queries."""
    nodes = balancers.inspect()
    unreachable = {name: node.unreachable for name, node in nodes.items() if node.unreachable}
    if unreachable:
        violations = [
            Violation(f"{name} is unreachable: {reason}", f"Try: {balancers.command(name, 'uptime')}")
            for name, reason in unreachable.items()
        ]
        return InvariantReport({REACHED: violations}, len(nodes), len(nodes) - len(unreachable))
    return evaluate(addresses, nodes, balancers.hand_over_states(), balancers)


def evaluate(
    addresses: tuple[VirtualAddress, ...],
    nodes: Mapping[str, HostFacts],
    states: Mapping[str, HandOverState],
    balancers: LoadBalancers,
) -> InvariantReport:
    """Reuses the facts that the load balancers have reported. Only the neighbour tables are read again."""
    results = balancers.neighbour_tables()
    tables = {name: table for name, table in results.items() if table is not None}
    observations = Observations(addresses, nodes, states, tables, balancers.command, balancers.misplaced)
    in_cloud = any(address.in_cloud for address in addresses)
    broken = {
        name: list(check(observations)) for name, check in INVARIANTS.items() if in_cloud or name != IN_CLOUD
    }
    return InvariantReport(broken, len(results), len(tables))


def run(inventory: Inventory, connections: Connections) -> int:
    output = screen.console()
    balancers = LoadBalancers(inventory, connections, Actions(connections, None))
    report = check_all(inventory.virtual_addresses, balancers)
    for invariant, violations in report.broken.items():
        output.print(f"{'!!' if violations else 'ok'} {invariant}", markup=False)
        for violation in violations:
            output.print(f"   {violation.message}", markup=False, soft_wrap=True)
            output.print(f"     {violation.hint}", markup=False, soft_wrap=True)
    broken = sum(len(violations) for violations in report.broken.values())
    output.print(f"{report.answered} of {report.hosts} hosts responded; problems: {broken}.", soft_wrap=True)
    return 0 if report.all_hold else BROKEN
