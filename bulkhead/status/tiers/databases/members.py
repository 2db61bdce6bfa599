"""The PostgreSQL cluster, and the etcd cluster that elects its primary."""

from dataclasses import dataclass

from bulkhead.cluster import patroni
from bulkhead.status import operations
from bulkhead.status.audit import UNKNOWN, Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.units import byte_count

# With a larger lag, a standby delays a failover.
PGBOUNCER = "pgbouncer.service"
LAG_LIMIT_BYTES = 64 * 1024 * 1024


@dataclass(frozen=True)
class MemberRow:
    name: str
    role: str
    state: str
    lag_bytes: int | None
    timeline: int | None
    etcd: str  # leader, member or the problem
    is_healthy: bool


@dataclass(frozen=True)
class Database:
    leader: str | None
    paused: bool
    members: tuple[MemberRow, ...]
    late: bool = False  # the primary may be among the members that timed out
    watchdog_armed: bool | None = None  # on the primary. None: unknown


def writable(audit: Audit) -> list[str]:
    """The members that report themselves writable."""
    return [node.host for node in audit.nodes("databases") if node.patroni and node.patroni.writable]


def leader_of(audit: Audit) -> str | None:
    primaries = writable(audit)
    return primaries[0] if len(primaries) == 1 else None


def streams(audit: Audit, host: str) -> bool:
    """Whether this host's standby streams from the primary."""
    cluster = _cluster(audit.nodes("databases"))
    return cluster is not None and any(
        replica.name == host and replica.healthy for replica in cluster.replicas
    )


def database(audit: Audit) -> Database | None:
    nodes = audit.nodes("databases")
    if not nodes:
        return None
    rows, nodes = nodes, [node for node in audit.members("databases") if not node.fenced] or nodes
    primaries = writable(audit)
    late = not primaries and _primary_may_be_late(audit, nodes)
    if len(primaries) > 1:
        message = f"split-brain: PostgreSQL has {len(primaries)} primaries: {' and '.join(primaries)}"
        audit.report(Code.postgres_split_brain, primaries, message, audit.patronictl(primaries[0]))
    elif not primaries and not late:
        _report_no_primary(audit, nodes)
    cluster = _cluster(nodes)
    members = {member.name: member for member in cluster.members} if cluster else {}
    primary = members.get(leader_of(audit) or "")
    if cluster is not None:
        _check_members(audit, nodes, members, primary)
        _check_cluster(audit, cluster, primary, nodes)
    else:
        for node in nodes:
            if late and "patroni" in node.late:
                audit.silent(node, "patroni", "", audit.journal(node.host, "patroni"))
    _check_etcd(audit, nodes)
    return Database(
        leader=leader_of(audit),
        paused=cluster is not None and cluster.paused,
        members=tuple(_member(node, members.get(node.host), primary) for node in rows),
        late=late,
        watchdog_armed=next(
            (node.patroni.watchdog_armed for node in nodes if node.patroni and node.host == leader_of(audit)),
            None,
        ),
    )


def _primary_may_be_late(audit: Audit, nodes: list[HostFacts]) -> bool:
    """Whether a host timed out, or the Patroni that the others report as primary did. Without etcd's quorum
    Patroni hangs, which does not indicate load."""
    late = {node.host for node in nodes if "patroni" in node.late}
    views = [node.patroni.cluster for node in nodes if node.patroni]
    named = {member.name for view in views for member in view.members if member.is_primary} if views else late
    may_have_quorum = len(_etcd_members(nodes)) + sum("etcd" in node.late for node in nodes) > len(nodes) // 2
    return audit.any_busy("databases") or (may_have_quorum and bool(late & named))


def _awaits_promotion(audit: Audit) -> bool:
    """Whether all members but one are fenced, and its Patroni is stopped."""
    nodes = audit.nodes("databases")
    left = [node for node in nodes if not node.fenced]
    return len(left) == 1 < len(nodes) and _stopped(left[0], "patroni.service")


def is_held(audit: Audit) -> bool:
    """Whether an operation keeps Patroni stopped, so that nobody should start it manually."""
    return bool(operations.restore_command(audit)) or _awaits_promotion(audit)


def _report_no_primary(audit: Audit, nodes: list[HostFacts]) -> None:
    views = [node for node in nodes if node.patroni is not None]
    if hint := operations.restore_command(audit):
        message = "PostgreSQL has no primary: a restore has stopped it"
        audit.report(Code.postgres_no_primary_restore, audit.environment, message, hint)
        return
    if _awaits_promotion(audit):
        message = "PostgreSQL has no primary"
        hint = f"bulkhead db.promote {nodes[0].host}"
        audit.report(Code.postgres_no_primary_promotion, audit.environment, message, hint)
        return
    if all(node.has_data is False for node in nodes):
        message = "no database host has data. To restore the backups:"
        audit.report(Code.postgres_no_data, audit.environment, message, "bulkhead recover")
        return
    # Without etcd, Patroni may not respond at all.
    survivors = views or [node for node in nodes if node.unreachable is None and node.has_data]
    if (views or len(survivors) == 1 < len(nodes)) and not _has_quorum(nodes):
        # Without etcd, Patroni's list of members is outdated: it may still name a dead primary.
        down = next(node for node in nodes if node not in _etcd_members(nodes))
        message = "PostgreSQL has no primary: etcd has no quorum, so no standby can take over"
        audit.report(Code.postgres_no_primary_etcd, audit.environment, message, audit.bring_back(down.host))
        if len(survivors) == 1:
            message = f"Or, if the others are permanently lost, promote {survivors[0].host}:"
            hint = f"bulkhead db.promote {survivors[0].host}"
            audit.report(Code.postgres_promotion_possible, survivors[0].host, message, hint)
        return
    unresponsive = {node.host for node in nodes if node.patroni is None}
    named = {
        member.name
        for node in views
        if node.patroni
        for member in node.patroni.cluster.members
        if member.is_primary and member.running
    }
    if named and named <= unresponsive:
        # The other members still see it: it is the primary, and only this machine cannot reach it.
        audit.report(
            Code.postgres_primary_unreachable,
            sorted(named),
            f"the primary {', '.join(sorted(named))} responds to the other members but not to this machine",
            audit.patronictl(views[0].host),
        )
        return
    if not views:
        message = "no PostgreSQL member responds, so the database may not be accepting writes"
        audit.report(Code.postgres_unreachable, audit.environment, message, audit.patronictl(nodes[0].host))
        return
    _report_no_failover(audit, views)


def _report_no_failover(audit: Audit, views: list[HostFacts]) -> None:
    """Reports why no standby has taken over, according to the members that respond."""
    summary = "PostgreSQL has no primary"
    reports = [node.patroni for node in views if node.patroni]
    cluster = reports[0].cluster
    quorum = next((report.watch.quorum for report in reports if report.watch.quorum), None)
    running = {member.name: member.lag_bytes or 0 for member in cluster.members if member.running}
    journal = audit.journal(views[0].host, "patroni")
    if cluster.paused:
        message = f"{summary}, and Patroni is paused"
        hint = audit.patronictl(views[0].host, "resume --wait")
        audit.report(Code.postgres_no_primary_paused, audit.environment, message, hint)
    elif quorum is None:
        message = f"{summary}: the database accepts no writes"
        audit.report(Code.postgres_no_primary, audit.environment, message, journal)
    elif quorum.can_elect(running):
        message = f"{summary}: failover takes up to 35 s. Check again; if this persists:"
        audit.report(Code.postgres_no_primary_election, audit.environment, message, journal)
    else:
        missing = [name for name in (quorum.leader, *quorum.standbys) if name not in running]
        if quorum.standbys:
            reason = f"{' or '.join(missing)} is needed to confirm the latest commits"
        else:
            reason = f"{quorum.leader} ran without a standby, and only it has the last commits"
        message = f"{summary}: {reason}. To avoid data loss, bring {missing[0]} back:"
        hint = audit.bring_back(missing[0])
        audit.report(Code.postgres_no_primary_unsynced, audit.environment, message, hint)
        if candidates := sorted(running.keys() & audit.inventory.everyone.keys()):
            best = min(candidates, key=running.__getitem__)
            audit.report(
                Code.postgres_failover_possible,
                best,
                f"Or force a failover to {best}, permanently losing the last commits of {quorum.leader}:",
                audit.patronictl(best, f"failover --candidate {best} --force"),
            )


def _cluster(nodes: list[HostFacts]) -> patroni.PostgresCluster | None:
    """The primary's view of the cluster, or any member's if the primary has none."""
    views = sorted((node.patroni for node in nodes if node.patroni), key=lambda report: not report.writable)
    return views[0].cluster if views else None


def _member(
    node: HostFacts, member: patroni.PatroniMember | None, primary: patroni.PatroniMember | None
) -> MemberRow:
    if node.fenced:
        role, state = UNKNOWN, "fenced"
    elif node.patroni is None and {"host", "patroni"} & node.late.keys():
        role, state = (member.role if member else UNKNOWN), "unknown (late)"
    elif node.unreachable is not None:
        role, state = (member.role if member else UNKNOWN), "unreachable"
    elif node.patroni is None:
        role, state = (member.role if member else UNKNOWN), "Patroni does not answer"
    else:
        # The member reports its own state; only the cluster's view says whether it streams.
        role = member.role if member else node.patroni.role
        state = (
            member.state
            if member and member.running and node.patroni.state in patroni.RUNNING_STATES
            else (node.patroni.state)
        )
    timelines = {server.timeline for server in (member, primary) if server and server.timeline}
    return MemberRow(
        name=node.host,
        role=role.replace("_", " "),
        state=state,
        lag_bytes=member.lag_bytes if member else None,
        timeline=member.timeline if member else None,
        etcd=_etcd_state(node),
        is_healthy=member is not None
        and member.healthy
        and state in patroni.RUNNING_STATES
        and not _is_lagging(member)
        and len(timelines) < 2,
    )


def _check_members(
    audit: Audit,
    nodes: list[HostFacts],
    members: dict[str, patroni.PatroniMember],
    primary: patroni.PatroniMember | None,
) -> None:
    clones = {
        name: size for node in nodes if node.patroni for name, size in node.patroni.watch.clones.items()
    }
    for node in nodes:
        if node.unreachable is not None or _stopped(node, "patroni.service"):
            continue
        member = members.get(node.host)
        hint = audit.journal(node.host, "patroni")
        if node.patroni is None:
            message = f"{node.host}: Patroni does not respond: {node.unknown.get('patroni', UNKNOWN)}"
            audit.silent(node, "patroni", message, hint, Code.patroni_unresponsive)
        elif member is None:
            message = f"{node.host} is not a member of the PostgreSQL cluster"
            audit.report(Code.patroni_unregistered, node.host, message, hint)
        elif member.state == patroni.CLONING:
            message = f"{node.host} is being cloned{_progress(clones.get(node.host))}"
            audit.report(Code.replication_cloning, node.host, message, "bulkhead status   # until it streams")
        elif primary is None and member.running:
            continue  # nothing to stream from: the missing primary is the finding
        elif not member.healthy:
            code, message, hint = _not_streaming(audit, member, node.patroni.watch, primary)
            audit.report(code, node.host, message, hint)
        elif _is_lagging(member):
            message = f"{node.host} is {byte_count(member.lag_bytes)} behind the primary"
            audit.report(Code.replication_lag, node.host, message, hint)


def _progress(size: tuple[int, int | None] | None) -> str:
    if size is None:
        return ""
    done, total = size
    return f": {byte_count(done)} of {byte_count(total)}" if total else f": {byte_count(done)}"


def _not_streaming(
    audit: Audit, member: patroni.PatroniMember, watch: patroni.Watch, primary: patroni.PatroniMember | None
) -> tuple[Code, str, str]:
    """The finding's code, message and hint."""
    name, source = member.name, primary.name if primary else "a primary"
    message = f"{name}: PostgreSQL is {member.state} and does not stream from {source}"
    if watch.not_cloned == "own rows":
        return (
            Code.replication_diverged,
            f"{name} has rows that {source} lacks, so it cannot rejoin. To discard them and re-clone it:",
            audit.patronictl(name, f"reinit {audit.inventory.environment_name} {name} --force --wait"),
        )
    if watch.not_cloned == "paused":
        message = (
            f"{name} needs WAL that {source} has removed, but Patroni is paused and will not re-clone it"
        )
        return Code.replication_wal_removed, message, audit.patronictl(name, "resume --wait")
    if "has already been removed" in watch.error:
        when = "after another member" if watch.not_cloned else "now"
        message = f"{name} needs WAL that {source} has removed: Patroni re-clones it {when}"
        return Code.replication_wal_removed, message, "bulkhead status"
    message += f": {watch.error}" if watch.error else ""
    if "password authentication failed" in watch.error:
        # The primary stores the password, so the playbook must run on all members.
        return Code.replication_login_refused, message, audit.converge("databases")
    if "No space left on device" in watch.error:
        return Code.replication_disk_full, message, audit.on(name, "df -h /var/lib/postgresql")
    return Code.replication_stopped, message, audit.journal(name, "patroni")


def _check_cluster(
    audit: Audit,
    cluster: patroni.PostgresCluster,
    primary: patroni.PatroniMember | None,
    nodes: list[HostFacts],
) -> None:
    host = primary.name if primary else nodes[0].host
    synchronous = [member for member in cluster.replicas if member.synchronous and member.running]
    if primary is not None and cluster.replicas and not synchronous:
        message = "no standby is synchronous: new commits are on one host only"
        audit.report(Code.postgres_no_sync_standby, audit.environment, message, audit.patronictl(host))
    if cluster.paused:
        message = "Patroni is paused: there is no automatic failover"
        audit.report(Code.patroni_paused, audit.environment, message, audit.patronictl(host, "resume --wait"))
    restarts = [member.name for member in cluster.members if member.pending_restart]
    if restarts:
        message = f"PostgreSQL needs a restart to apply its settings on {', '.join(restarts)}"
        audit.report(Code.postgres_restart_pending, restarts, message, audit.patronictl(host))
    importing = next(
        (node.patroni.watch.importing for node in nodes if node.patroni and node.patroni.writable), ""
    )
    if importing == "copied":
        message = "an import awaits cutover: the source database still serves traffic and retains WAL"
        hint = "bulkhead db.import   # shows the next step"
        audit.report(Code.postgres_import_unfinished, audit.environment, message, hint)
    elif importing:
        message = "an import has been cut over, but not finished"
        hint = "bulkhead db.import --finish"
        audit.report(Code.postgres_import_cleanup_due, audit.environment, message, hint)


def _etcd_members(nodes: list[HostFacts]) -> list[HostFacts]:
    return [node for node in nodes if node.etcd is not None and node.etcd.healthy]


def _has_quorum(nodes: list[HostFacts]) -> bool:
    return len(_etcd_members(nodes)) > len(nodes) // 2


def _check_etcd(audit: Audit, nodes: list[HostFacts]) -> None:
    healthy = _etcd_members(nodes)
    for node in nodes:
        if node.unreachable is None and node not in healthy and not _stopped(node, "etcd.service"):
            message = f"{node.host}: etcd is unhealthy: {_etcd_state(node)}"
            audit.silent(node, "etcd", message, audit.journal(node.host, "etcd"), Code.etcd_unhealthy)
    needed = len(nodes) // 2 + 1
    if len(healthy) < needed and not audit.any_busy("databases") and not _may_be_healthy(nodes, needed):
        audit.report(
            Code.etcd_no_quorum,
            audit.environment,
            f"etcd has no quorum ({len(healthy)} of {len(nodes)} members are healthy, {needed} are needed): "
            "PostgreSQL cannot fail over",
            "bring the database hosts back first",
        )


def _may_be_healthy(nodes: list[HostFacts], needed: int) -> bool:
    """Whether the members that timed out would complete the quorum. One healthy member is evidence of that,
    because etcd's health check needs a quorum."""
    healthy = len(_etcd_members(nodes))
    return healthy > 0 and healthy + sum("etcd" in node.late for node in nodes) >= needed


def _stopped(node: HostFacts, service: str) -> bool:
    """Whether the service is stopped: hosts.failed_units() reports that."""
    return node.services.get(service, "active") != "active"


def _is_lagging(member: patroni.PatroniMember) -> bool:
    return not member.is_primary and member.lag_bytes is not None and member.lag_bytes > LAG_LIMIT_BYTES


def _etcd_state(node: HostFacts) -> str:
    if node.etcd is None:
        return UNKNOWN if node.unreachable else node.unknown.get("etcd", UNKNOWN)
    if not node.etcd.healthy:
        return node.etcd.reason or "unhealthy"
    return "leader" if node.etcd.is_leader else "member"
