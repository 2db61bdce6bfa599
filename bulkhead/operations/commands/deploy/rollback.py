"""Returns the hosts of a failed or cancelled deploy to the release before it."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from bulkhead.node.release.services import PARTS, POOLS
from bulkhead.operations.commands.deploy.progress import Progress, reasons
from bulkhead.operations.tiers.application.cluster import DeployCluster


def touched(progress: Progress) -> list[str]:
    """Returns the hosts that this run has started, and those that an interrupted one has switched."""
    plan = progress.plan
    earlier = [host for host, node in plan.nodes.items() if plan.fallback(host) not in (None, node.current)]
    return list(dict.fromkeys((*progress.started, *earlier)))


def revert(
    cluster: DeployCluster, progress: Progress, hosts: Sequence[str], on_flip: Callable[[Sequence[str]], None]
) -> None:
    """Requests go back first, because the old workers may not know the tasks of the new servers."""
    fallbacks = {host: progress.plan.fallback(host) for host in hosts}
    serving = {host: release for host, release in fallbacks.items() if host in progress.switched}
    failures = reasons(cluster.revert(serving, [POOLS]))
    on_flip(hosts)
    others = {host: release for host, release in fallbacks.items() if host not in failures}
    failures |= reasons(cluster.revert(others, PARTS))
    progress.stranded |= failures
    progress.started = [host for host in progress.started if host not in hosts]
    progress.switched = [host for host in progress.switched if host not in hosts]
    for release in filter(None, dict.fromkeys(fallbacks.values())):
        reverted = [host for host in hosts if fallbacks[host] == release and host not in failures]
        progress.report(reverted, "rolled back", release)
