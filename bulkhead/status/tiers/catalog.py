"""Registers the tiers with `bulkhead status`."""

from bulkhead.status.tiers import caches, every_host, filers, monitors, object_stores
from bulkhead.status.tiers.app_servers import tier as app_servers
from bulkhead.status.tiers.brokers import tier as brokers
from bulkhead.status.tiers.databases import tier as databases
from bulkhead.status.tiers.load_balancers import tier as load_balancers
from bulkhead.status.tiers.workers import tier as workers

# In the order of their sections on the screen, and of their findings.
CATALOG = (
    load_balancers.STATUS,
    app_servers.STATUS,
    databases.STATUS,
    brokers.STATUS,
    caches.STATUS,
    object_stores.STATUS,
    filers.STATUS,
    workers.STATUS,
    every_host.STATUS,
    monitors.STATUS,
)
# HAProxy's back ends for the cluster's own services.
INTERNAL = {name: check for tier in CATALOG for name, check in tier.back_ends.items()}
