"""The object store: whether it serves uploads, and whether it can spare a member."""

from rich.console import RenderableType

from bulkhead.cluster.garage import SERVE_ALONE, GarageMember
from bulkhead.config.problem import listed
from bulkhead.config.tiers import TIERS
from bulkhead.config.uploads import GROUP
from bulkhead.node.object_stores import probe
from bulkhead.node.object_stores.login import uploads_login
from bulkhead.status.audit import UNKNOWN, Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.pools import BalancerStatistics, Pool, pool_of, states_of
from bulkhead.status.report import ObjectStore
from bulkhead.status.tier import TierStatus
from bulkhead.status.units import byte_count
from bulkhead.status.widgets import BAD, GOOD, columns, state_label

FACT, SERVER, BACK_END = "object_store", "garage.service", "uploads"
_RECOVERY = "docs/disaster-recovery.md"


def object_stores(audit: Audit) -> tuple[ObjectStore, ...]:
    nodes = audit.nodes(GROUP)
    members = {node.host: node.object_store for node in nodes if node.object_store}
    if (
        nodes
        and not any(member.has_quorum for member in members.values())
        and not audit.any_busy(GROUP, FACT)
    ):
        message = "uploads and downloads fail: the object store has no quorum"
        hint = audit.journal(GROUP, SERVER)
        survivors = [name for name, member in members.items() if member.members]
        if len(survivors) == 1:
            message += (
                f". If the others are permanently lost, {survivors[0]} can serve alone, "
                f"but recent files may be missing ({_RECOVERY})"
            )
            hint = audit.on(survivors[0], SERVE_ALONE)
        audit.report(Code.uploads_unavailable, audit.environment, message, hint)
    if full := [name for name, member in members.items() if member.is_full]:
        message = "uploads are refused: too few hosts of the object store have free disk space"
        audit.report(
            Code.uploads_full, audit.environment, message, audit.on(full[0], "df -h /var/lib/garage")
        )
    for node in audit.reached(GROUP):
        _check_member(audit, node, list(members))
    return tuple(map(_row, nodes))


def _check_member(audit: Audit, node: HostFacts, running: list[str]) -> None:
    host, member = node.host, node.object_store
    if member is None:
        if node.services.get(SERVER, "active") == "active":
            message = f"{host}: Garage does not respond: {node.unknown.get(FACT, UNKNOWN)}"
            audit.silent(node, FACT, message, audit.journal(host, SERVER), Code.object_store_unresponsive)
    elif member.is_alone:
        message = (
            f"{host} serves uploads alone: recent files may be missing, and new ones may have one copy "
            f"({_RECOVERY}). When the other hosts are up:"
        )
        audit.report(Code.object_store_disconnected, host, message, audit.converge("site"))
    elif lost := [name for name in running if name != host and not member.members.get(name)]:
        message = f"Garage on {host} is not connected to {listed(lost)}. Check again; if this persists:"
        audit.report(Code.object_store_disconnected, host, message, audit.converge(GROUP))
    elif member.missing_blocks:
        message = (
            f"{host} lacks {member.missing_blocks} blocks of uploads, and cannot get them (docs/files.md)"
        )
        audit.report(
            Code.object_store_blocks_missing, host, message, audit.on(host, "sudo garage block list-errors")
        )
    elif member.worker_errors:
        worker, error = min(member.worker_errors.items())
        message = f"Garage's worker `{worker}` keeps failing on {host} (docs/files.md): {error}"
        audit.report(Code.object_store_unresponsive, host, message, audit.on(host, "sudo garage worker list"))
    elif member.is_syncing:
        message = f"{host} is syncing uploads, so some may have only two copies"
        audit.report(Code.object_store_syncing, host, message, audit.on(host, "sudo garage stats"))


def _row(node: HostFacts) -> ObjectStore:
    member = node.object_store
    if member is None:
        return ObjectStore(node.host, "unreachable" if node.unreachable else "down", None, is_healthy=False)
    problem = "no quorum" if not member.has_quorum else "read-only" if member.is_full else ""
    state = problem or ("syncing" if member.is_syncing else "serving")
    return ObjectStore(node.host, state, member.free_bytes, is_healthy=not problem)


def _table(rows: tuple[ObjectStore, ...]) -> RenderableType:
    table = columns("", "state", "free disk")
    for row in rows:
        free = "" if row.free_bytes is None else byte_count(row.free_bytes)
        table.add_row(row.name, state_label(row.state, GOOD if row.is_healthy else BAD), free)
    return table


def _pool(audit: Audit, by_balancer: BalancerStatistics) -> Pool:
    pool = pool_of(audit, "uploads", BACK_END, GROUP, by_balancer)
    for server in pool.servers:
        node = audit.facts.nodes[server.name]
        is_running = all(node.services.get(unit) == "active" for unit in TIERS[GROUP].units)
        if not server.is_healthy and is_running and node.object_store and node.object_store.has_quorum:
            message = f"{server.name} should be up in pool uploads: {states_of(server)}"
            audit.report(Code.object_store_misrouted, server.name, message, audit.converge("site"))
    return pool


STATUS = TierStatus(
    GROUP,
    probe,
    login=uploads_login,
    parse=lambda response: {FACT: response.parsed(FACT, lambda data: GarageMember(**data))},
    check=lambda audit: {GROUP: object_stores(audit)},
    sections=lambda view: [("UPLOADS", view.object_stores, _table(view.object_stores))],
    back_ends={BACK_END: _pool},
)
