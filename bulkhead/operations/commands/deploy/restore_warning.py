"""Warns if no restore was tested recently. After a bad migration, only a restore brings the data back."""

import time
from collections.abc import Collection

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory
from bulkhead.status import facts
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.tiers.databases.backups import VERIFIED_SECONDS
from bulkhead.status.units import duration


def warnings(inventory: Inventory, connections: Connections) -> list[str]:
    """Returns lines for the plan of a deploy that adds migrations."""
    hosts = inventory.hosts("databases")
    return warnings_of(facts.probe_hosts(inventory, connections, hosts).values()) if hosts else []


def warnings_of(databases: Collection[HostFacts]) -> list[str]:
    backups = [node.backups for node in databases if node.backups]
    drills = [state.verified.at for state in backups if state.verified]
    # Before the first drill, the time since the first backup counts.
    repositories = [repository for state in backups for repository in state.repositories]
    taken = [backup.ended for repository in repositories for backup in repository.backups]
    if not drills and not taken:
        return []
    age = time.time() - (max(drills) if drills else min(taken))
    if age <= VERIFIED_SECONDS:
        return []
    last = (
        f"the last restore drill passed {duration(int(age))} ago" if drills else "no restore drill has passed"
    )
    return [f"  WARNING: {last}. Test a restore before you migrate: bulkhead db.drill"]
