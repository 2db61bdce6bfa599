"""Installs the live release on new application servers and workers.

This is not a deploy: it runs no migration, and does not change the release history that `rollback` reads.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from bulkhead.cluster.connections import Connections, require_all
from bulkhead.config.description.background import needs_workers
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.operations.releases.manifest import Release
from bulkhead.operations.releases.store.live_release import read
from bulkhead.operations.releases.store.local import require_stored
from bulkhead.operations.releases.store.shared import fetch
from bulkhead.operations.skeleton.membership import Peers
from bulkhead.operations.skeleton.survey import Survey
from bulkhead.operations.tiers.application import facts
from bulkhead.operations.tiers.application.cluster import DeployCluster
from bulkhead.operations.tiers.application.hosts import Target
from bulkhead.status.facts import probe_hosts


def receivers(survey: Survey, names: Sequence[str]) -> list[str]:
    """The hosts among `names` that run the application."""
    workers = survey.names("workers") if needs_workers(survey.inventory.application) else []
    return [name for name in names if name in (*survey.names("app_servers"), *workers)]


@dataclass(frozen=True)
class Delivery:
    inventory: Inventory  # of one application
    release: Release | None
    hosts: list[str]


def deliveries(survey: Survey, connections: Connections, joining: Sequence[str]) -> Iterator[Delivery]:
    """One for each application that runs on some of the joining hosts."""
    reachable = [name for name, node in survey.nodes.items() if node.unreachable is None]
    for inventory in survey.inventory.per_application:
        own = replace(survey, inventory=inventory)
        if hosts := receivers(own, joining):
            if not inventory.footprint.is_first:  # the survey has the first application's releases
                nodes = probe_hosts(inventory, connections, [*map(inventory.host, reachable)], patient=True)
                own = replace(own, nodes=nodes)
            yield Delivery(inventory, live(own, connections, hosts), hosts)


def live(survey: Survey, connections: Connections, joining: Sequence[str]) -> Release | None:
    """The live release, or None before the first deploy. Refuses if the store lacks its archive."""
    inventory = survey.inventory
    running = {
        node.release.current
        for node in survey.nodes.values()
        if node.host not in joining and node.release and node.release.current
    }
    if len(running) > 1:
        raise RefusedError(
            f"The hosts run different releases: {listed(sorted(running))}.",
            hint=f"Finish the deploy first: {inventory.command_line('deploy', '--resume')}, "
            f"or {inventory.command_line('rollback')}",
        )
    if not running:
        recorded = read(inventory, connections)
        if recorded is None:
            return None
        running = {recorded.id}
    (release,) = running
    fetch(inventory, release)
    try:
        return require_stored(store_of(inventory), release)
    except RefusedError as error:
        error.hint = (
            "Run this command on the machine that deployed it. Or check out its source, and build it again: "
            + inventory.command_line("deploy", "--dry-run", "--max-failed", "1")
        )
        raise


def install(peers: Peers, release: Release, name: str, inventory: Inventory | None = None) -> None:
    """The host fails the load balancers' health checks until the release has started."""
    inventory = inventory or peers.inventory
    application = inventory.checked_application()
    cluster = DeployCluster(inventory, peers.connections, peers.actions, application, release)
    listing = facts.listing(peers.connections, inventory.host(name))
    if not listing["releases"].get(release.id):
        require_all(cluster.send([name]), activity=f"Sending {release.id}")
    cluster.switch(name, Target(release.id, release.manifest.sha256))
