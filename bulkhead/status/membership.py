"""Compares the members of etcd, Patroni, RabbitMQ, Valkey and Garage with the inventory."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass

from bulkhead.cluster import rabbitmq
from bulkhead.config.problem import listed
from bulkhead.config.tiers import TIERS
from bulkhead.status import host_facts, operations
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import NOT_INSTALLED, HostFacts
from bulkhead.status.tiers.brokers import facts as broker_facts


@dataclass(frozen=True)
class Roster:
    system: str
    members: Collection[str]  # host names; addresses where the name is unknown
    complete: bool = False  # it also lists members that are down


def membership(audit: Audit, groups: Iterable[str] = tuple(TIERS)) -> None:
    """Adds one finding for each host that differs, and fills `audit.non_members`."""
    _report_retired(audit)
    extra: dict[str, list[str]] = {}
    missing: dict[str, list[str]] = {}
    for group in (group for group in groups if group in ROSTERS):
        expected = {host.name for host in audit.inventory.hosts(group)}
        rosters = list(ROSTERS[group](audit))
        for roster in rosters:
            for name in sorted(set(roster.members) - expected):
                extra.setdefault(name, []).append(roster.system)
        # An unreachable, fenced or slow host has its own finding.
        for node in audit.reached(group):
            if rosters and not audit.busy(node) and _is_missing(node, group, rosters[0], expected):
                missing.setdefault(node.host, []).append(rosters[0].system)
                audit.non_members.add((group, node.host))
    for name, systems in extra.items():
        _report_extra(audit, name, systems)
    for name, systems in missing.items():
        message = f"{name} is in the inventory, but is not a member of {listed(systems)}"
        audit.report(Code.host_not_member, name, message, f"bulkhead host.add {name}")
    _report_missing_replicas(audit)


def _report_retired(audit: Audit) -> None:
    ledger = operations.known(audit)
    for name, command in ledger.departures.items() if ledger else ():
        if name in audit.inventory.everyone:
            step = "delete it from the inventory" if "host.remove" in command else "reinstall it"
            hint = f"{command}   # after you {step}; to put it back: bulkhead host.add {name}"
            audit.report(Code.host_retired, name, f"{name} has left the cluster", hint)
            audit.retired.add(name)


def _is_missing(node: HostFacts, group: str, roster: Roster, expected: set[str]) -> bool:
    if node.host in roster.members:
        return False
    # A roster without most of the hosts may come from a rebuilt one that has formed a cluster of its own.
    if roster.complete and 2 * len(expected.intersection(roster.members)) > len(expected):
        return True
    return all(node.services.get(unit) == NOT_INSTALLED for unit in TIERS[group].units)


def _report_extra(audit: Audit, name: str, systems: list[str]) -> None:
    message = f"{name} is a member of {listed(systems)}, but is not in the inventory"
    hint = f"bulkhead host.remove {name}"
    if name in audit.inventory.everyone:
        message += " group for that"
        hint += "   # this also removes it from its other tiers"
    elif systems == ["Valkey"]:  # which knows only addresses
        hint = f"bulkhead host.remove NAME   # of the host at {name}"
    audit.report(Code.member_not_in_inventory, name, message, hint)


def _report_missing_replicas(audit: Audit) -> None:
    cluster = _broker_cluster(audit)
    if cluster is None:
        return
    brokers = [node for node in audit.nodes("brokers") if cluster.member(node.host)]
    lacking: dict[str, list[str]] = {}
    for queue in cluster.queues or ():
        if queue.kind != "quorum" or not queue.members:
            continue
        candidates = [node for node in brokers if node.host not in queue.members]
        needed = min(len(brokers), rabbitmq.MAX_REPLICAS) - (len(brokers) - len(candidates))
        running = [node.host for node in candidates if node.broker and node.host in cluster.running]
        for name in running[: max(0, needed)]:
            lacking.setdefault(name, []).append(queue.name)
    for name, queues in lacking.items():
        message = f"{name} has no replica of the queue{'s' if len(queues) > 1 else ''} {listed(queues)}"
        audit.report(Code.queue_replica_missing, name, message, f"bulkhead host.add {name}")


def _name_at(audit: Audit, address: str) -> str:
    """The name of the host with this address, or the address if neither the inventory nor etcd knows it."""
    names = {member.address: member.name for member in _etcd_members(audit) if member.name}
    names |= {host.node_address: host.name for host in audit.inventory.everyone.values()}
    return names.get(address, address)


def _etcd_members(audit: Audit) -> tuple[host_facts.EtcdMember, ...]:
    """The list of the best informed member. A partitioned member may have missed a change."""
    reports = [node.etcd for node in audit.nodes("databases") if node.etcd and node.etcd.members]
    best = max(
        reports, key=lambda etcd: (etcd.healthy, len(etcd.members or ()), etcd.is_leader), default=None
    )
    return best.members or () if best else ()


def _broker_cluster(audit: Audit) -> rabbitmq.BrokerCluster | None:
    return rabbitmq.best(broker_facts.clusters(audit.nodes("brokers")))


def _databases(audit: Audit) -> Iterator[Roster]:
    if members := _etcd_members(audit):
        yield Roster("etcd", [member.name or _name_at(audit, member.address) for member in members], True)
    clusters = [node.patroni.cluster for node in audit.nodes("databases") if node.patroni]
    # Without a quorum, Patroni repeats the last list that it has read.
    if clusters and all(node.etcd and node.etcd.healthy for node in audit.nodes("databases") if node.patroni):
        yield Roster("Patroni", [member.name for cluster in clusters for member in cluster.members])


def _brokers(audit: Audit) -> Iterator[Roster]:
    if cluster := _broker_cluster(audit):
        members = [member.name for member in cluster.members]
        yield Roster("RabbitMQ", members, True)
        replicas = {name for queue in cluster.queues or () for name in queue.members}
        yield Roster("RabbitMQ's queues", replicas.difference(members))


def _caches(audit: Audit) -> Iterator[Roster]:
    """Valkey has no list of members: these are the primary and the replicas that are connected to it."""
    reports = [node.cache for node in audit.nodes("caches") if node.cache]
    if addresses := {address for cache in reports for address in (cache.primary, *cache.replicas) if address}:
        yield Roster("Valkey", [_name_at(audit, address) for address in addresses])


def _object_stores(audit: Audit) -> Iterator[Roster]:
    reports = [node.object_store for node in audit.nodes("object_stores") if node.object_store]
    if members := {name for report in reports if report.has_quorum for name in report.members}:
        yield Roster("Garage", members, True)


# By group. The first roster decides whether a host of the inventory is a member.
ROSTERS: Mapping[str, Callable[[Audit], Iterator[Roster]]] = {
    "databases": _databases,
    "brokers": _brokers,
    "caches": _caches,
    "object_stores": _object_stores,
}
