"""Gathers the hosts' releases and the servers' states in HAProxy, and checks that a deploy may start."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.config.command_line import WITHOUT_APP, CommandLine
from bulkhead.config.description.application import Application
from bulkhead.config.description.background import needs_workers, services_of
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import CommandError, Error, HostError, RefusedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.releases.manifest import PROGRAM
from bulkhead.operations.tiers.app_servers.pools import (
    Balancers,
    Mark,
    ServerPool,
    disagreements,
    drained_in,
    pools_of,
    read_balancers,
    serving,
)
from bulkhead.operations.tiers.application.hosts import AppNode, Target

SETTLE_SECONDS = 15.0
POLL_SECONDS = 1.0
# Free space that must remain beside the archive and its unpacked files.
SPARE_BYTES = 100_000_000


@dataclass(frozen=True)
class DeployFacts:
    nodes: Mapping[str, AppNode]
    lost: Mapping[str, str]  # unreachable hosts, with the reason
    balancers: Balancers
    silent: Mapping[str, str]  # unreachable load balancers, with the reason
    drained: frozenset[Mark]  # on any load balancer


def application_hosts(inventory: Inventory, application: Application) -> tuple[list[Host], list[Host]]:
    """Returns the application servers, and the worker hosts if the application has background work."""
    servers = inventory.hosts("app_servers")
    workers = inventory.hosts("workers") if needs_workers(application.model_dump()) else []
    if not servers:
        raise RefusedError(
            f"The inventory has no application server ({inventory.sources}).",
            hint="Add at least one host to the group `app_servers`.",
        )
    return servers, workers


def gather(inventory: Inventory, connections: Connections, application: Application) -> DeployFacts:
    servers, workers = application_hosts(inventory, application)
    hosts = [*workers, *(host for host in servers if host not in workers)]
    with ThreadPoolExecutor(1) as background:
        asked = background.submit(read_balancers, inventory, connections)
        listings = connections.map_hosts(hosts, lambda host: listing(connections, host))
    balancers, silent = asked.result()
    nodes: dict[str, AppNode] = {}
    lost: dict[str, str] = {}
    for host in hosts:
        result = listings[host.name]
        if isinstance(result, Error):
            lost[host.name] = result.reason
        else:
            nodes[host.name] = node_of(host.name, result, application, host in servers, host in workers)
    return DeployFacts(nodes, lost, balancers, silent, drained_in(balancers, pools_of(application)))


def listing(connections: Connections, host: Host) -> Mapping[str, Any]:
    """Returns the host's releases and services, from its release program."""
    try:
        releases: Mapping[str, Any] = PROGRAM.of(host.suffix).json(connections, host, "list")
    except CommandError as error:
        raise HostError(
            host.name,
            f"its releases cannot be listed: {error.reason}",
            hint="Converge it first: bulkhead converge",
        ) from None
    return releases


def first_in_service(
    connections: Connections, hosts: Iterable[Host], say: Callable[[str], None]
) -> tuple[Host, Mapping[str, Any]]:
    """The first host that responds and has missed no deploy, with its listing."""
    errors: list[Error] = []
    for host in hosts:
        try:
            if (releases := listing(connections, host)).get("behind"):
                raise HostError(host.name, "it has missed a deploy.", hint="Run: bulkhead status")
        except HostError as error:
            errors.append(error)
        else:
            for skipped in errors:
                say(f"Left out {skipped.message}")
            return host, releases
    raise errors[0]


def node_of(
    name: str, listing: Mapping[str, Any], application: Application, has_pools: bool, has_queues: bool
) -> AppNode:
    mark, missed = listing["mark"], (listing["behind"] or {}).get("release")
    current = None if missed else listing["current"]  # a stale release must not become a rollback target
    drained, rollout = listing["drained"] is not None, listing["rollout"] or {}
    background = services_of(application.model_dump())
    services: dict[str, set[str]] = {
        "pools": set(application.http_pools) if has_pools else set(),
        "ssh": set(application.ssh_pools) if has_pools else set(),
        **{kind: set(names) if has_queues else set() for kind, names in background.items()},
    }

    def is_consistent(kind: str, state: Mapping[str, Any]) -> bool:
        stopped = drained and kind in background
        running = {} if stopped else {str(current): "active/running"}
        return bool(state["running"] == running and state["enabled"] == [current])

    return AppNode(
        host=name,
        current=current,
        previous=listing["previous"],
        sha256={release: record["sha256"] for release, record in listing["releases"].items() if record},
        consistent=not rollout
        and all(
            set(listing.get(kind, {})) == names
            and all(is_consistent(kind, state) for state in listing.get(kind, {}).values())
            for kind, names in services.items()
        ),
        has_pools=has_pools,
        has_queues=has_queues,
        has_singles=bool(services["singles"]),
        workers_drained=drained,
        free_bytes=listing["free_bytes"],
        reserve_bytes=listing["reserve_bytes"],
        settings=listing["settings"]["running"],
        description=listing["description"],
        mark_serial=mark["serial"],
        marks_others=bool(mark["missed"]),
        missed=missed,
        unfinished=rollout.get("release"),
        settles_on=rollout.get("fallback") or rollout.get("release"),
        is_paused=bool(rollout.get("paused")),
    )


def settled(inventory: Inventory, connections: Connections, application: Application) -> DeployFacts:
    """Returns the facts once the load balancers agree. Their health checks differ briefly after a change."""
    return poll_until(
        lambda: gather(inventory, connections, application),
        lambda facts: not disagreements(pools_of(application), facts.balancers),
        seconds=SETTLE_SECONDS,
        poll_seconds=POLL_SECONDS,
    )


def require_healthy(
    facts: DeployFacts,
    target: Target,
    pools: Sequence[ServerPool],
    *,
    has_balancers: bool,
    repairs: bool,
    application: str = "",
    on: Callable[[str, str], str] = "ssh {} {}".format,
    suffix: str = "",
    command_line: CommandLine = WITHOUT_APP,
) -> None:
    """Raises RefusedError if a precondition of the deploy fails.

    `repairs`: the operation may start on an unhealthy cluster. `on`: formats a command to run on a host.
    """
    _require_space(facts, target, f"/srv/{application}", on, suffix)
    if not has_balancers:
        return
    if not facts.balancers:
        raise RefusedError(
            f"No load balancer responds ({listed(facts.silent)}), so no switch can be verified.",
            hint="Restore one first. For details, run: bulkhead status",
        )
    if repairs or all(node.current is None for node in facts.nodes.values()):
        return
    if differing := disagreements(pools, facts.balancers):
        raise RefusedError(
            "The load balancers disagree about these servers:" + "".join(f"\n  {line}" for line in differing),
            hint="For the fix, run: bulkhead status",
        )
    for pool in pools:
        up = serving(pool, facts.balancers)
        # An empty pool is no reason to refuse: this deploy may repair it.
        if up and len(up) < pool.min_healthy:
            out_of_service = sorted({node.host for node in facts.nodes.values() if node.has_pools} - up)
            raise RefusedError(
                f"Pool {pool.name} needs {pool.min_healthy} servers (min_healthy), but has {len(up)}. "
                f"Out of service: {listed(out_of_service)}.",
                hint="To see why, run `bulkhead status`. To undo a drain, run: "
                + command_line("undrain", "HOST"),
            )


def require_hosts(facts: DeployFacts, max_failed: int, skipped: Sequence[str] = ()) -> None:
    """Raises RefusedError if too many are unreachable."""
    reasons = "".join(f"\n  {host}: {reason}" for host, reason in facts.lost.items())
    if not facts.nodes:
        raise RefusedError(
            f"No application server or worker host is reachable:{reasons}", hint="Run: bulkhead status"
        )
    if len(facts.lost) > max_failed:
        raise RefusedError(
            f"{len(facts.lost)} of {len(facts.lost) + len(facts.nodes)} hosts are unreachable:{reasons}",
            hint="Restore them (see `bulkhead status`), or leave them out: "
            f"--skip {','.join([*skipped, *facts.lost])}",
        )


def _require_space(
    facts: DeployFacts, target: Target, directory: str, on: Callable[[str, str], str], suffix: str
) -> None:
    for node in facts.nodes.values():
        if target.id in node.sha256 or node.free_bytes is None:
            continue
        needed = target.needed_bytes.get(node.host, 0) + SPARE_BYTES
        if node.free_bytes < needed + node.reserve_bytes:
            removable = set(node.sha256) - {node.current, node.previous}
            prune = f"Remove old releases: {on(node.host, f'sudo {PROGRAM}{suffix} prune --keep 2')}"
            free_space = f"Free some space. To check it: {on(node.host, f'df -h {directory}')}"
            reserve = (
                f", besides a reserve of {node.reserve_bytes / 1e6:.0f} MB" if node.reserve_bytes else ""
            )
            raise RefusedError(
                f"{node.host} has {node.free_bytes / 1e6:.0f} MB free in {directory}, and release "
                f"{target.id} needs {needed / 1e6:.0f} MB there{reserve}.",
                hint=prune if removable else free_space,
            )
