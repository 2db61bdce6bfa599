"""Registers how the hosts of each tier leave service, and how they join and leave the cluster."""

from collections.abc import Callable, Mapping

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.config.inventory import Inventory
from bulkhead.config.tiers import CONVERGE_ORDER
from bulkhead.operations.skeleton.membership import Membership
from bulkhead.operations.skeleton.service import LiveTier, Service
from bulkhead.operations.tiers import backups, caches, filers, monitors, object_stores, witnesses
from bulkhead.operations.tiers.app_servers import service as app_servers
from bulkhead.operations.tiers.app_servers.membership import AppServers
from bulkhead.operations.tiers.brokers import service as brokers
from bulkhead.operations.tiers.brokers.membership import BrokerMembership
from bulkhead.operations.tiers.databases import service as databases
from bulkhead.operations.tiers.databases.membership import DatabaseMembership
from bulkhead.operations.tiers.load_balancers import service as load_balancers
from bulkhead.operations.tiers.load_balancers.membership import LoadBalancers
from bulkhead.operations.tiers.workers import service as workers
from bulkhead.operations.tiers.workers.membership import Workers

# In the order in which the services of a removed host stop: clients before their dependencies.
CATALOG: Mapping[type[Membership], Callable[[LiveTier], Service]] = {
    monitors.Monitors: monitors.service,
    LoadBalancers: load_balancers.service,
    witnesses.Witnesses: witnesses.service,
    AppServers: app_servers.service,
    Workers: workers.service,
    filers.Filers: filers.service,
    object_stores.ObjectStoreMembership: object_stores.service,
    caches.CacheMembership: caches.service,
    BrokerMembership: brokers.service,
    DatabaseMembership: databases.service,
    backups.Builders: LiveTier.without_drain,
    backups.Backups: backups.service,
}
MEMBERSHIPS = tuple(CATALOG)
PER_APPLICATION = ("workers", "caches")  # each application has a service of its own there


def services_of(
    inventory: Inventory, connections: Connections, actions: Actions, *, drain_seconds: int | None = None
) -> list[Service]:
    """The tiers that have hosts, in the order in which a host leaves them: clients before their dependencies.

    `drain_seconds` limits the wait for a load balancer's connections."""
    services = {membership.group: service for membership, service in CATALOG.items()}
    tiers = [
        LiveTier(tier, hosts, (inventory, connections, actions), drain_seconds)
        for tier in reversed(CONVERGE_ORDER)
        if (hosts := [host.name for host in inventory.hosts(tier.group)])
    ]
    return [
        services[tier.record.group](own)
        for tier in tiers
        for own in (tier.per_application() if tier.record.group in PER_APPLICATION else [tier])
    ]
