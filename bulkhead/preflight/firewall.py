"""The firewall: the operator's ports and sources are valid, and it can recognize every host."""

from collections.abc import Iterator

from bulkhead.config.firewall import Settings, settings_problems
from bulkhead.config.problem import Problem
from bulkhead.config.tiers import TIERS
from bulkhead.preflight.cluster import Cluster


def check(cluster: Cluster) -> list[Problem]:
    groups = {**dict.fromkeys(TIERS, ()), **cluster.groups}
    problems = []
    for variables in cluster.hosts.values():
        if settings := {name: variables[name] for name in Settings.model_fields if name in variables}:
            problems += settings_problems(settings, groups, cluster.origin)
    if any(variables.get("firewall_enabled", True) is True for variables in cluster.hosts.values()):
        problems += _clients_without_ipv4(cluster)
    return problems


def _clients_without_ipv4(cluster: Cluster) -> Iterator[Problem]:
    """They would connect to the other tiers from an IPv4 address that the inventory does not have."""
    clients = {group for tier in TIERS.values() for port in tier.all_ports for group in port.sources}
    for group, tier in TIERS.items():
        for host in cluster.group(group) if group in clients and not tier.needs_ipv4 else ():
            if ":" in str(address := cluster.hosts[host].get("node_address")):
                yield Problem(
                    cluster.where(f"hosts.{host}.node_address", address),
                    f"must be an IPv4 address for the firewall, not {address}",
                    str(address),
                    "Set the IPv4 address from which this host connects to the others.",
                )
