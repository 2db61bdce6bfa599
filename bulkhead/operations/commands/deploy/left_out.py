"""Hosts that a deploy or rollback leaves out. It marks them on the others, so that they catch up (ADR 44)."""

import json
import time
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from bulkhead.cluster.connections import Connections, require_all
from bulkhead.cluster.lock import Actions
from bulkhead.config.description.own_settings import Settings
from bulkhead.config.inventory import Inventory
from bulkhead.errors import FATAL, Error, SettingsError
from bulkhead.node.application.service_environment import digests
from bulkhead.operations.commands.deploy.plan import DeployPlan
from bulkhead.operations.releases.program import call
from bulkhead.operations.tiers.application import facts

MARK_SECONDS = 60


def parse(inventory: Inventory, option: str | None) -> list[str]:
    """The hosts of --skip."""
    names = [inventory.host(name).name for name in dict.fromkeys((option or "").replace(",", " ").split())]
    if names and all(host.name in names for host in inventory.hosts("app_servers")):
        raise SettingsError(f"--skip {option} leaves no application server.", hint="Skip fewer hosts.")
    return names


def without(inventory: Inventory, skipped: Collection[str]) -> Inventory:
    """The inventory that the rollout works on. It keeps the only builder or load balancer."""
    groups = dict(inventory.groups)
    for tier in ("app_servers", "workers", "builders", "load_balancers"):
        remaining = tuple(host.name for host in inventory.hosts(tier) if host.name not in skipped)
        if remaining or tier == "workers":
            groups[str(inventory.variables.get(f"{tier}_group", tier))] = remaining
    return replace(inventory, groups=groups) if skipped else inventory


def host_specific(settings: Mapping[str, Settings], host: str) -> dict[str, str | None]:
    """Digests of the host's settings that some other host does not share. None: it does not have that one."""
    own = digests(settings[host])
    return {
        name: own.get(name) for other in settings.values() for name, _ in digests(other).items() ^ own.items()
    }


@dataclass
class Marker:
    inventory: Inventory
    connections: Connections
    actions: Actions
    plan: DeployPlan
    settings: Mapping[str, Settings]  # of all hosts
    _serial: int = 0

    def __call__(self, release: str, failed: Collection[str], *, paused: bool = False) -> list[str]:
        """Call it once `release` is live, or before its pause. Returns the hosts that will catch up."""
        plan = self.plan
        listings = self.connections.map_hosts(
            [self.inventory.host(name) for name in failed if name in plan.nodes],
            lambda host: facts.listing(self.connections, host),
        )
        missed = {*plan.lost, *plan.skipped}
        missed |= {name for name, listing in listings.items() if isinstance(listing, Error)}
        missed |= {
            name
            for name, node in plan.nodes.items()
            if node.missed and (name in failed or release != plan.target.id)
        }
        if release != plan.target.id:  # a new host would keep the failed release
            missed |= {name for name, node in plan.nodes.items() if release not in node.sha256}
        sources = [
            node
            for name, node in plan.nodes.items()
            if name not in missed
            and (name not in failed if release == plan.target.id else plan.before[name] == release)
        ]
        # If no application server has the release, the unreachable ones may be the only ones that serve.
        if not any(node.has_pools and (missed or node.marks_others) for node in sources):
            return []
        mark = {
            "serial": self._next_serial(),
            "paused": paused,
            "release": release,
            "missed": {name: host_specific(self.settings, name) for name in missed},
        }
        results = self.connections.map_hosts(
            [self.inventory.host(node.host) for node in sources],
            lambda host: call(self.actions, host, "mark", MARK_SECONDS, json.dumps(mark)),
        )
        for result in results.values():
            if isinstance(result, FATAL):
                raise result
        if all(isinstance(result, Error) for result in results.values()):  # one host passes it on to all
            require_all(results, activity=f"Recording which hosts have missed {release}")
        return sorted(missed)

    def _next_serial(self) -> int:
        """The time outranks a mark that only an unreachable host knows. Hosts add 1 when a pause ends."""
        known = (self._serial + 1, *(node.mark_serial for node in self.plan.nodes.values()))
        self._serial = max(int(time.time()), max(known) + 1)
        return self._serial
