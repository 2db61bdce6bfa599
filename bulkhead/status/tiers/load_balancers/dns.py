"""Whether DNS sends clients to a failed load balancer, and whether DNS failover works."""

from collections.abc import Collection, Mapping

from bulkhead.cluster.connections import map_hosts
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.config.tiers import DNS_UNIT
from bulkhead.node.load_balancers.dns_lookup import may_resolve_to
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts

LOOKUP_SECONDS = 1.0


def still_published(
    inventory: Inventory, nodes: Mapping[str, HostFacts], failing: Collection[str]
) -> frozenset[str]:
    """Those of the failing load balancers that are not known to have left DNS."""
    addresses = {own.name: own.address for own in inventory.own_addresses if own.name in failing}
    names = inventory.variables.get("public_names")
    if not names or len(addresses) == len(inventory.own_addresses):  # then the whole site is down
        return frozenset()
    for node in nodes.values():
        if published := node.dns_failover.get("published"):
            return frozenset(addresses).intersection(published)
    lookups = map_hosts(
        map(inventory.host, addresses),
        lambda host: may_resolve_to(str(names[0]), addresses[host.name]),
        timeout_seconds=LOOKUP_SECONDS,
    )
    return frozenset(host for host, result in lookups.items() if result is not False)


def check(audit: Audit) -> None:
    for own in audit.inventory.own_addresses:
        if own.name in audit.facts.in_dns:
            message = f"{own.name} does not serve, and DNS still sends clients to it"
            hint = f"remove {own.address} from DNS, or let the cluster do that (docs/network.md#dns-failover)"
            if own.name in audit.inventory.dns_failover_hosts:
                hint = f"{audit.journal('load_balancers', DNS_UNIT)}   # if this lasts over a minute"
            audit.report(Code.dead_host_in_dns, own.name, message, hint)
    hosts_by_error: dict[str, list[str]] = {}
    for node in audit.reached("load_balancers"):
        if error := node.dns_failover.get("error"):
            hosts_by_error.setdefault(error, []).append(node.host)
    for error, hosts in hosts_by_error.items():
        message = f"DNS failover does not work on {listed(hosts)}: {error}"
        audit.report(Code.dns_failover_failing, hosts, message, audit.journal(hosts[0], DNS_UNIT))
