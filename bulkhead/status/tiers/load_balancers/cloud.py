"""An environment in a cloud: the targets of the cloud's load balancer, public ports and public addresses."""

from collections.abc import Mapping

from bulkhead.cluster.cloud_model import Target
from bulkhead.config.problem import listed
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code

HEALTHY, MISSING = "healthy", "not registered"
HTTP_PORTS = (80, 443)


def targets(audit: Audit) -> tuple[Target, ...]:
    """Every load balancer on every port, and any other target. Empty without the cloud's load balancer."""
    if not isinstance(audit.inventory.variables.get("cloud"), Mapping):
        return ()
    _closed_ports(audit)
    _moved_hosts(audit)
    report = audit.facts.targets
    if report is None:
        return ()
    if report.problem:
        message = f"the targets of the cloud's load balancer are unknown: {report.problem}"
        audit.report(Code.cloud_targets_unknown, audit.environment, message, report.hint)
        return ()
    hosts = [host.name for host in audit.inventory.hosts("load_balancers")]
    rows = {(port, host): Target(host, port, MISSING) for port in report.ports for host in hosts}
    rows |= {(target.port, target.host): target for target in report.targets}
    # HAProxy listens on no other port, so its targets there are never healthy.
    served = [row for row in rows.values() if row.port in (*HTTP_PORTS, *_pool_ports(audit).values())]
    for host in hosts:
        _unhealthy(audit, host, [row for row in served if row.host == host and row.state != HEALTHY])
    if down := sorted({row.port for row in served} - {row.port for row in served if row.state == HEALTHY}):
        message = f"the cloud's load balancer has no healthy target on port {listed(map(str, down))}"
        audit.report(Code.cloud_no_healthy_target, audit.environment, message, "bulkhead cloud.plan")
    return tuple(rows.values())


def _unhealthy(audit: Audit, host: str, rows: list[Target]) -> None:
    node = audit.facts.nodes.get(host)
    if not rows or (node and node.unreachable and not audit.busy(node)):  # that is the finding
        return
    absent = [row for row in rows if row.state in (MISSING, "draining")]
    first = (absent or rows)[0]
    ports = listed(str(row.port) for row in rows if row.state == first.state)
    message = f"{host} is {first.state} in the cloud's load balancer, on port {ports}"
    if absent:
        message += ". Unless an operation is working on it, run:"
        audit.report(Code.cloud_target_missing, host, message, "bulkhead cloud.apply")
    else:
        message += f": {first.reason}" if first.reason else ""
        audit.report(Code.cloud_target_unhealthy, host, message, audit.journal(host, "haproxy"))


def _pool_ports(audit: Audit) -> dict[str, int]:
    """The public ports of the TCP pools, by pool."""
    pools = audit.inventory.application.get("pools") or {}
    return {name: pool["listen_port"] for name, pool in pools.items() if pool.get("listen_port")}


def _closed_ports(audit: Audit) -> None:
    cloud = audit.inventory.variables["cloud"]
    extra = [
        entry.get("port") for entry in cloud.get("extra_ports", ()) if entry.get("group") == "load_balancers"
    ]
    for pool, port in _pool_ports(audit).items():
        if port not in (*cloud.get("ports", HTTP_PORTS), *extra):
            message = f"clients cannot reach the pool {pool}. Add {port} to `ports` in cloud.yml, then run:"
            audit.report(Code.cloud_port_closed, pool, message, "bulkhead cloud.apply")


def _moved_hosts(audit: Audit) -> None:
    if hosts := [node.host for node in audit.facts.nodes.values() if node.unreachable and not node.fenced]:
        message = (
            f"a host gets a new public address when it is stopped and started. If that applies to "
            f"{listed(hosts)}, run:"
        )
        audit.report(Code.cloud_address_unverified, hosts, message, "bulkhead cloud.apply")
