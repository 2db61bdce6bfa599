"""What `bulkhead status` reads and checks on the database hosts."""

from collections.abc import Mapping
from functools import partial
from typing import Any

from bulkhead.cluster import etcd, history, lock, patroni
from bulkhead.cluster.backups import parse as parse_backups
from bulkhead.config.logins import operator_logins
from bulkhead.node.databases import probe
from bulkhead.node.databases.activity import activity as read_activity
from bulkhead.node.databases.login import database_login
from bulkhead.status import volume_backups
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import Etcd, EtcdMember, Operations, parse_etcd_members
from bulkhead.status.pools import BalancerStatistics, Pool, in_roles, misplaced, pool_of
from bulkhead.status.tier import Fields, Request, Response, TierStatus
from bulkhead.status.tiers.databases import activity, backups, members, screen
from bulkhead.status.tiers.databases.members import PGBOUNCER, leader_of, streams


def _etcd(report: Mapping[str, Any], members: tuple[EtcdMember, ...] | None) -> Etcd:
    health = report["health"]
    return Etcd(
        healthy=str(health.get("health")).lower() == "true",
        is_leader=bool(report["leads"]),
        reason=str(health.get("reason", "")),
        members=members,
    )


def _operations(report: Mapping[str, Any], suffix: str = "") -> Operations:
    held = lock.parse(report["lock"])
    # From etcd: [revision, entries], oldest first, starting with the last deploy or rollback.
    operations = [entries for _, entries in report["operations"]]
    last = operations[-1] if operations else None
    running = held is not None and last is not None and held.revision == report["operations"][-1][0]
    restore = history.open_restore(operations)
    return Operations(
        restore=history.operation(restore, running=running and restore is last) if restore else None,
        restore_again=history.again(restore) if restore else "",
        holder=str(held.holder) if held else None,
        last=history.operation(last, running=running) if last else None,
        again=history.again(last) if last else "",
        left=history.last_rollout(history.of_application(operations, suffix)),
        departures=history.departures(operations),
        in_rollout=running
        and last is not None
        and last[0]["operation"] in history.ROLLOUTS
        and last[0].get("suffix", "") == suffix,
    )


def _postgres_pool(audit: Audit, by_balancer: BalancerStatistics, role: str) -> Pool:
    """Members in the other role are down in this pool, which is correct: they are shown as standby."""
    primary = leader_of(audit)
    streaming = {host.name for host in audit.inventory.hosts("databases") if streams(audit, host.name)}
    expected = ({primary} if primary else set()) if role == "primary" else streaming
    pool = in_roles(
        pool_of(audit, f"postgres {role}", f"postgres_{role}", "databases", by_balancer), expected
    )
    for server in pool.servers:
        # A member without a known role, or that does not stream, is already reported.
        if (
            not server.is_healthy
            and primary is not None
            and audit.facts.nodes[server.name].patroni is not None
            and (server.name == primary or server.name in streaming or role == "primary")
        ):
            code = Code.postgres_primary_misrouted if role == "primary" else Code.postgres_replica_misrouted
            audit.report(code, server.name, misplaced(pool, server, expected), audit.patronictl(server.name))
    return pool


def _request(request: Request) -> None:
    if request.is_in("databases"):
        request.secrets[etcd.LOGIN] = operator_logins(request.host, etcd.LOGIN)
        if request.inventory.application.get("pooling"):
            request.services.append(PGBOUNCER)
        name = request.inventory.application.get("name")
        if name and name not in request.inventory.with_own_database:
            request.parts.append(read_activity)
            request.settings["database"] = name


def _parse(response: Response) -> Fields:
    parsed = response.parsed
    return {
        "patroni": parsed("patroni", lambda data: patroni.parse(**data)),
        "etcd": parsed("etcd", lambda report: _etcd(report, parsed("etcd_members", parse_etcd_members))),
        "backups": parsed("backups", parse_backups),
        "operations": parsed("operations", lambda report: _operations(report, response.suffix)),
        "activity": parsed("activity", activity.parse),
    }


def _check(audit: Audit) -> Fields:
    _check_collations(audit)
    return {
        "database": members.database(audit),
        "backups": backups.view(audit),
        "volume_backups": volume_backups.view(audit),
        **activity.check(audit),
    }


STATUS = TierStatus(
    "databases",
    probe,
    login=database_login,
    request=_request,
    parse=_parse,
    check=_check,
    sections=screen.sections,
    back_ends={f"postgres_{role}": partial(_postgres_pool, role=role) for role in ("primary", "replica")},
)


def _check_collations(audit: Audit) -> None:
    application = audit.inventory.application
    name, described = application.get("name", ""), application.get("collation")
    for node in audit.reached("databases"):
        if not (node.patroni and node.patroni.writable):
            continue
        watch = node.patroni.watch
        if name in watch.stale_collations:
            message = f"the collation version of the database {name} has changed: its indexes can miss rows"
            hint = "rebuild the indexes (docs/tuning.md#sort-order)"
            audit.report(Code.postgres_collation_outdated, node.host, message, hint)
        actual = watch.collations.get(name)
        if described and actual and described.lower() != actual.lower():
            message = f"the database {name} has the collation {actual}, but the description has {described}"
            hint = f"set `collation: {actual}`, or reload the data (docs/tuning.md#sort-order)"
            audit.report(Code.postgres_collation_differs, node.host, message, hint)
