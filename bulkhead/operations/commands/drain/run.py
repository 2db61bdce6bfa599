"""`bulkhead drain` and `bulkhead undrain`: remove a host from its pools and queues, and return it."""

from collections.abc import Iterator, Sequence

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.config.description.background import needs_workers
from bulkhead.config.footprint import Footprint
from bulkhead.config.inventory import Inventory
from bulkhead.errors import SettingsError
from bulkhead.operations.commands.drain import server, worker
from bulkhead.operations.commands.drain.request import DrainRequest, command_line
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.app_servers.drain import Pools
from bulkhead.operations.tiers.app_servers.pools import ServerPool, all_pools
from bulkhead.operations.tiers.workers.cluster import WorkerCluster


def drain(inventory: Inventory, connections: Connections, request: DrainRequest) -> None:
    operation, pools = _prepared("drain", inventory, request)
    with operation.locked(connections, without=request.without_lock, may_go_without=True) as actions:
        # Pools first: a host in both groups keeps running jobs while its sessions finish.
        if _is_server(inventory, request):
            cluster = Pools(inventory, connections, actions)
            server.drain(operation, cluster, request, pools)
        for own, workers in _worker_clusters(operation, request, connections, actions):
            worker.run_drain(
                own, workers, request.host, last=request.last, yes=request.yes, dry_run=request.dry_run
            )


def undrain(inventory: Inventory, connections: Connections, request: DrainRequest) -> None:
    operation, pools = _prepared("undrain", inventory, request)
    with operation.locked(connections, without=request.without_lock, may_go_without=True) as actions:
        for own, workers in _worker_clusters(operation, request, connections, actions):
            worker.run_undrain(own, workers, request.host, yes=request.yes, dry_run=request.dry_run)
        if _is_server(inventory, request):
            cluster = Pools(inventory, connections, actions)
            server.undrain(operation, cluster, request, pools)


def _prepared(
    kind: str, inventory: Inventory, request: DrainRequest
) -> tuple[Operation, Sequence[ServerPool]]:
    """Raises SettingsError if the host or the pool does not exist."""
    if not _is_server(inventory, request) and not _with_workers(inventory, request):
        groups = ["app_servers"] if request.pool else ["app_servers", "workers"]
        known = dict.fromkeys(host.name for group in groups for host in inventory.hosts(group))
        raise SettingsError(
            f"{request.host} is not an application server"
            + (", so it is in no pool." if request.pool else " or worker host in this inventory."),
            hint=f"Hosts that can be drained: {', '.join(known) or 'none'}.",
        )
    pools = chosen(all_pools(inventory), request.pool, inventory.suffix)
    name = command_line(kind, request).removeprefix("bulkhead ")
    return Operation(inventory, name, request.yes, request.dry_run, kind=kind), pools


def _is_server(inventory: Inventory, request: DrainRequest) -> bool:
    return request.host in [host.name for host in inventory.hosts("app_servers")]


def _with_workers(inventory: Inventory, request: DrainRequest) -> list[Inventory]:
    """The applications whose workers on the host the request covers. None if it names a pool."""
    workers = [host.name for host in inventory.hosts("workers")]
    covered = inventory.per_application if request.host in workers and request.pool is None else []
    return [own for own in covered if needs_workers(own.application)]


def _worker_clusters(
    operation: Operation, request: DrainRequest, connections: Connections, actions: Actions
) -> Iterator[tuple[Inventory, WorkerCluster]]:
    """Of several applications, leaves out those whose workers are not meant to run."""
    for own in _with_workers(operation.inventory, request):
        workers, name = WorkerCluster(own, connections, actions), own.application_name
        if len(operation.inventory.per_application) > 1:
            releases = [node.release for node in workers.inspect_hosts().values() if node.release]
            if releases and not any(release.current for release in releases):
                continue
            # After `db.copy`, they would act on another application's data, and could mail its users.
            is_stopped = releases and all(release.drained is not None for release in releases)
            if is_stopped and own.variables.get("database_copy_from"):
                hint = own.command_line("undrain", request.host)
                operation.say(f"The workers of {name} stay stopped. To start them: {hint}")
                continue
            operation.say(f"Workers of {name}:")
        yield own, workers


def chosen(pools: Sequence[ServerPool], name: str | None, suffix: str = "") -> Sequence[ServerPool]:
    """The named pool, or all of them."""
    own = Footprint.of_suffix(suffix)
    matching = [pool for pool in pools if name is None or pool.name in (name, own.pool(name))]
    if not matching:
        raise SettingsError(
            f"The application has no pool {name!r}.",
            hint=f"Its pools: {', '.join(pool.name for pool in pools)}.",
        )
    return matching
