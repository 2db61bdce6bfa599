"""Hosts: whether they are reachable, the releases they run, and their failed units."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.config.problem import listed
from bulkhead.config.tiers import CATCH_UP_UNIT, TIERS
from bulkhead.status import operations
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import NOT_INSTALLED, HostFacts
from bulkhead.status.judge import UNKNOWN, Judge
from bulkhead.status.tiers.databases import members as database

# Services that start only when a majority of this group runs them.
NEEDS_MAJORITY = {"rabbitmq-server.service": "brokers", "etcd.service": "databases"}


@dataclass(frozen=True)
class Releases:
    host: str
    current: str | None
    pools: Mapping[str, Mapping[str, str]]  # pool -> release that runs -> systemd's state
    is_healthy: bool


def unreachable(judge: Judge) -> Mapping[str, str]:
    reasons = {name: node.unreachable for name, node in judge.facts.nodes.items() if node.unreachable}
    if late := [node for node in judge.facts.nodes.values() if judge.busy(node)]:
        judge.late(late)
    if len(reasons) == len(judge.facts.nodes) and not late:
        name = next(iter(reasons))
        reason = reasons[name].rstrip(".")
        message = f"no host can be reached. Is this machine offline, or too busy? {name}: {reason}"
        hint = ssh_command(judge.inventory.host(name))
        judge.report(Code.all_hosts_unreachable, judge.environment, message, hint)
        return reasons
    for node in judge.facts.nodes.values():
        if node.unreachable is not None and node not in late and not node.fenced:
            message = f"{node.host} cannot be reached: {node.unreachable.rstrip('.')}"
            judge.report(Code.host_unreachable, node.host, message, judge.bring_back(node.host))
    return reasons


def missed_deploys(judge: Judge) -> None:
    """Call it before the tiers' checks, whose findings for these hosts would only be effects."""
    for host, node in judge.facts.nodes.items():
        if not (node.release and (behind := node.release.behind)):
            continue
        state, hint = "is catching up", judge.journal(host, CATCH_UP_UNIT)
        if behind["changed"]:
            state = f"needs a converge, because {listed(behind['changed'])} changed"
            hint = judge.converge("site")
        elif behind["error"]:
            state, hint = (
                f"cannot catch up: {behind['error']}",
                judge.command_line("deploy", behind["release"]),
            )
        message = f"{host} missed the deploy of {behind['release']}. It is out of service, and {state}"
        judge.report(Code.deploy_missed, host, message, hint)
        judge.behind.add(host)


def releases(judge: Judge) -> tuple[Releases, ...]:
    rows = []
    for node in judge.reached("app_servers"):
        release_state = node.release
        if release_state is None:
            judge.no_releases(node, "app_servers")
            continue
        behind = [
            pool
            for pool in _http_pools(judge)
            if release_state.current not in release_state.running.get(pool, {})
        ]
        if release_state.current is not None:
            for pool in behind:
                message = f"{node.host}: pool {pool} does not run the current release {release_state.current}"
                hint = judge.journal(node.host, f"'{judge.application}-{pool}@*'")
                judge.report(Code.pool_release_outdated, node.host, message, hint)
        rows.append(Releases(node.host, release_state.current, release_state.running, not behind))
    current = {row.current for row in rows if row.host not in judge.behind}
    if current == {None}:
        judge.report(
            Code.release_missing, judge.environment, "no release is deployed", judge.command_line("deploy")
        )
    elif len(current) > 1 and operations.open_rollout(judge) is None:
        hosts = "; ".join(
            f"{release or 'none'} on {', '.join(row.host for row in rows if row.current == release)}"
            for release in sorted(current, key=str)
        )
        skip = operations.skip_option(judge)
        rollback, releases = judge.command_line("rollback", *skip), judge.command_line("releases")
        hint = f"{rollback}   # or choose a release for all: {releases}"
        if len(live := current - {None}) == 1:  # the others are new or rebuilt
            hint = judge.command_line("deploy", str(live.pop()), *skip)
        judge.report(Code.release_mismatch, judge.environment, f"hosts run different releases: {hosts}", hint)
    return tuple(rows)


def _http_pools(judge: Judge) -> list[str]:
    """Names of the pools that Gunicorn serves."""
    pools = judge.inventory.application.get("pools", {})
    return [name for name, settings in pools.items() if settings.get("kind") == "http"]


def failed_units(judge: Judge) -> Mapping[str, tuple[str, ...]]:
    failed: dict[str, tuple[str, ...]] = {}
    for name, node in judge.facts.nodes.items():
        if node.unreachable is not None:
            continue
        if node.failed_units is None:
            if judge.busy(node):
                continue
            message = f"{name}: systemd does not respond: {node.unknown.get('units', UNKNOWN)}"
            judge.report(Code.systemd_unresponsive, name, message, judge.on(name, "systemctl --failed"))
            continue
        if node.failed_units:
            failed[name] = node.failed_units
        unjoined = _unjoined_units(judge, name)
        if units := [unit for unit in node.failed_units if unit not in unjoined]:
            message = f"{name}: failed units: {', '.join(units)}"
            hint = judge.on(name, f"sudo systemctl status {units[0]}")
            judge.report(_code(judge, node, units, Code.unit_failed), name, message, hint)
        stopped: dict[str, list[str]] = {}
        for service, state in node.services.items():
            if service in unjoined or (unjoined and state == NOT_INSTALLED):
                continue  # that the host has not joined is the finding
            if state == "activating":
                _starting(judge, node, service)
            elif service == "patroni.service" and database.is_held(judge):
                continue  # the restore or the promotion is the finding
            elif state == NOT_INSTALLED and node.outdated:
                continue  # the converge that is due is the finding
            elif state != "active" and service not in node.failed_units:
                stopped.setdefault(state, []).append(service)
        for state, services in stopped.items():
            message = f"{name}: {listed(services)} {'is' if len(services) == 1 else 'are'} {state}"
            start = judge.on(name, f"sudo systemctl start {' '.join(services)}")
            hint = judge.converge("site") if state == NOT_INSTALLED else start
            code = Code.service_not_installed if state == NOT_INSTALLED else Code.service_stopped
            judge.report(_code(judge, node, services, code), name, message, hint)
    return failed


def firewalls(judge: Judge) -> None:
    """A host that needs a converge gets its firewall from that."""
    nodes = judge.facts.nodes.values()
    if exposed := [node.host for node in nodes if node.firewall is False and not node.outdated]:
        message = f"the firewall is off on {listed(exposed)}, or would be after a reboot"
        judge.report(Code.firewall_off, exposed, message, judge.converge("firewall"))


def _unjoined_units(judge: Judge, host: str) -> list[str]:
    return [unit for group, name in judge.non_members if name == host for unit in TIERS[group].units]


def _code(judge: Judge, node: HostFacts, services: Iterable[str], default: Code) -> Code:
    """The code for these services. Without PgBouncer on the primary, the application has no database."""
    is_outage = database.PGBOUNCER in services and database.leader_of(judge) == node.host
    return Code.pgbouncer_down if is_outage else default


def _starting(judge: Judge, node: HostFacts, service: str) -> None:
    """Does not suggest `systemctl start`, because systemd is already retrying."""
    members = judge.members(NEEDS_MAJORITY.get(service, ""))
    down = [member.host for member in members if member.services.get(service) not in ("active", "activating")]
    if 2 * len(down) >= len(members) > 0:
        message = f"{node.host}: {service} is waiting for a quorum; down: {listed(down)}"
        judge.report(Code.service_awaits_quorum, node.host, message, judge.bring_back(down[0]))
    else:
        message = f"{node.host}: {service} is starting. Check again in a minute; if this persists:"
        code = _code(judge, node, [service], Code.service_starting)
        judge.report(code, node.host, message, judge.journal(node.host, service))
