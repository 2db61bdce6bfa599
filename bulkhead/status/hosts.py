"""Hosts: whether they are reachable, the releases they run, and their failed units."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.config.problem import listed
from bulkhead.config.tiers import CATCH_UP_UNIT, TIERS
from bulkhead.status import operations
from bulkhead.status.audit import UNKNOWN, Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import NOT_INSTALLED, HostFacts
from bulkhead.status.tiers.databases import members as database

# Services that start only when a majority of this group runs them.
NEEDS_MAJORITY = {"rabbitmq-server.service": "brokers", "etcd.service": "databases"}


@dataclass(frozen=True)
class Releases:
    host: str
    current: str | None
    pools: Mapping[str, Mapping[str, str]]  # pool -> release that runs -> systemd's state
    is_healthy: bool


def unreachable(audit: Audit) -> Mapping[str, str]:
    reasons = {name: node.unreachable for name, node in audit.facts.nodes.items() if node.unreachable}
    if late := [node for node in audit.facts.nodes.values() if audit.busy(node)]:
        audit.late(late)
    if len(reasons) == len(audit.facts.nodes) and not late:
        name = next(iter(reasons))
        reason = reasons[name].rstrip(".")
        message = f"no host can be reached. Is this machine offline, or too busy? {name}: {reason}"
        hint = ssh_command(audit.inventory.host(name))
        audit.report(Code.all_hosts_unreachable, audit.environment, message, hint)
        return reasons
    for node in audit.facts.nodes.values():
        if node.unreachable is not None and node not in late and not node.fenced:
            message = f"{node.host} cannot be reached: {node.unreachable.rstrip('.')}"
            audit.report(Code.host_unreachable, node.host, message, audit.bring_back(node.host))
    return reasons


def missed_deploys(audit: Audit) -> None:
    """Call it before the tiers' checks, whose findings for these hosts would only be effects."""
    for host, node in audit.facts.nodes.items():
        if not (node.release and (behind := node.release.behind)):
            continue
        state, hint = "is catching up", audit.journal(host, CATCH_UP_UNIT)
        if behind["changed"]:
            state = f"needs a converge, because {listed(behind['changed'])} changed"
            hint = audit.converge("site")
        elif behind["error"]:
            state, hint = (
                f"cannot catch up: {behind['error']}",
                audit.command_line("deploy", behind["release"]),
            )
        message = f"{host} missed the deploy of {behind['release']}. It is out of service, and {state}"
        audit.report(Code.deploy_missed, host, message, hint)
        audit.behind.add(host)


def releases(audit: Audit) -> tuple[Releases, ...]:
    rows = []
    for node in audit.reached("app_servers"):
        release_state = node.release
        if release_state is None:
            audit.no_releases(node, "app_servers")
            continue
        behind = [
            pool
            for pool in _http_pools(audit)
            if release_state.current not in release_state.running.get(pool, {})
        ]
        if release_state.current is not None:
            for pool in behind:
                message = f"{node.host}: pool {pool} does not run the current release {release_state.current}"
                hint = audit.journal(node.host, f"'{audit.application}-{pool}@*'")
                audit.report(Code.pool_release_outdated, node.host, message, hint)
        rows.append(Releases(node.host, release_state.current, release_state.running, not behind))
    current = {row.current for row in rows if row.host not in audit.behind}
    if awaits_first_deploy(audit):
        message = f"{audit.application} has not been deployed yet"
        audit.report(Code.first_deploy_pending, audit.application, message, audit.command_line("deploy"))
    elif current == {None}:
        audit.report(
            Code.release_missing, audit.environment, "no release is deployed", audit.command_line("deploy")
        )
    elif len(current) > 1 and operations.open_rollout(audit) is None:
        hosts = "; ".join(
            f"{release or 'none'} on {', '.join(row.host for row in rows if row.current == release)}"
            for release in sorted(current, key=str)
        )
        skip = operations.skip_option(audit)
        rollback, releases = audit.command_line("rollback", *skip), audit.command_line("releases")
        hint = f"{rollback}   # or choose a release for all: {releases}"
        if len(live := current - {None}) == 1:  # the others are new or rebuilt
            hint = audit.command_line("deploy", str(live.pop()), *skip)
        audit.report(Code.release_mismatch, audit.environment, f"hosts run different releases: {hosts}", hint)
    return tuple(rows)


def awaits_first_deploy(audit: Audit) -> bool:
    """Whether this is an additional application that has never had a release."""
    servers, ledger = audit.reached("app_servers"), operations.known(audit)
    has_served = bool(ledger and ledger.left and (ledger.left.served or any(ledger.left.before.values())))
    is_empty = all(node.release and not (node.release.current or node.release.behind) for node in servers)
    return not audit.inventory.footprint.is_first and bool(servers) and is_empty and not has_served


def _http_pools(audit: Audit) -> list[str]:
    """Names of the pools that Gunicorn serves."""
    pools = audit.inventory.application.get("pools", {})
    return [name for name, settings in pools.items() if settings.get("kind") == "http"]


def failed_units(audit: Audit) -> Mapping[str, tuple[str, ...]]:
    failed: dict[str, tuple[str, ...]] = {}
    for name, node in audit.facts.nodes.items():
        if node.unreachable is not None:
            continue
        if node.failed_units is None:
            if audit.busy(node):
                continue
            message = f"{name}: systemd does not respond: {node.unknown.get('units', UNKNOWN)}"
            audit.report(Code.systemd_unresponsive, name, message, audit.on(name, "systemctl --failed"))
            continue
        if node.failed_units:
            failed[name] = node.failed_units
        unjoined = _unjoined_units(audit, name)
        if units := [unit for unit in node.failed_units if unit not in unjoined]:
            message = f"{name}: failed units: {', '.join(units)}"
            hint = audit.on(name, f"sudo systemctl status {units[0]}")
            audit.report(_code(audit, node, units, Code.unit_failed), name, message, hint)
        stopped: dict[str, list[str]] = {}
        for service, state in node.services.items():
            if service in unjoined or (unjoined and state == NOT_INSTALLED):
                continue  # that the host has not joined is the finding
            if state == "activating":
                _starting(audit, node, service)
            elif service == "patroni.service" and database.is_held(audit):
                continue  # the restore or the promotion is the finding
            elif state == NOT_INSTALLED and node.outdated:
                continue  # the converge that is due is the finding
            elif state != "active" and service not in node.failed_units:
                stopped.setdefault(state, []).append(service)
        for state, services in stopped.items():
            message = f"{name}: {listed(services)} {'is' if len(services) == 1 else 'are'} {state}"
            start = audit.on(name, f"sudo systemctl start {' '.join(services)}")
            hint = audit.converge("site") if state == NOT_INSTALLED else start
            code = Code.service_not_installed if state == NOT_INSTALLED else Code.service_stopped
            audit.report(_code(audit, node, services, code), name, message, hint)
    return failed


def firewalls(audit: Audit) -> None:
    """A host that needs a converge gets its firewall from that."""
    nodes = audit.facts.nodes.values()
    if exposed := [node.host for node in nodes if node.firewall is False and not node.outdated]:
        message = f"the firewall is off on {listed(exposed)}, or would be after a reboot"
        audit.report(Code.firewall_off, exposed, message, audit.converge("firewall"))


def _unjoined_units(audit: Audit, host: str) -> list[str]:
    return [unit for group, name in audit.non_members if name == host for unit in TIERS[group].units]


def _code(audit: Audit, node: HostFacts, services: Iterable[str], default: Code) -> Code:
    """The code for these services. Without PgBouncer on the primary, the application has no database."""
    is_outage = database.PGBOUNCER in services and database.leader_of(audit) == node.host
    return Code.pgbouncer_down if is_outage else default


def _starting(audit: Audit, node: HostFacts, service: str) -> None:
    """Does not suggest `systemctl start`, because systemd is already retrying."""
    members = audit.members(NEEDS_MAJORITY.get(service, ""))
    down = [member.host for member in members if member.services.get(service) not in ("active", "activating")]
    if 2 * len(down) >= len(members) > 0:
        message = f"{node.host}: {service} is waiting for a quorum; down: {listed(down)}"
        audit.report(Code.service_awaits_quorum, node.host, message, audit.bring_back(down[0]))
    else:
        message = f"{node.host}: {service} is starting. Check again in a minute; if this persists:"
        code = _code(audit, node, [service], Code.service_starting)
        audit.report(code, node.host, message, audit.journal(node.host, service))
