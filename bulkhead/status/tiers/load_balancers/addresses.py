"""Public addresses and virtual IPs (VIPs): their actual and preferred owners, and whether they serve."""

from dataclasses import dataclass

from bulkhead.config.inventory import CLOUD, Inventory, VirtualAddress
from bulkhead.config.problem import listed
from bulkhead.status.audit import UNKNOWN, Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.outside import AddressCheck, public_name


@dataclass(frozen=True)
class Address:
    name: str
    address: str
    kind: str
    wanted: str
    owners: tuple[str, ...]
    answer: AddressCheck | None
    late: bool = False  # a load balancer did not report its addresses in time
    drained: bool = False  # a load balancer's own address, whose health URL fails on purpose


def addresses(audit: Audit) -> tuple[Address, ...]:
    balancers = audit.reached("load_balancers")
    unknown_hosts = [node.host for node in audit.nodes("load_balancers") if node.addresses is None]
    late = audit.any_busy("load_balancers")
    rows = [
        _cloud_endpoint(audit, endpoint) for endpoint in audit.inventory.public if endpoint.owner == CLOUD
    ]
    for vip in audit.inventory.virtual_addresses:
        owners = tuple(node.host for node in balancers if vip.address in (node.addresses or ()))
        response = audit.facts.responses.get(vip.name)
        rows.append(Address(vip.name, vip.address, vip.kind, vip.owner, owners, response, late))
        if len(owners) != 1:
            _check_owners(audit, vip, owners, unknown_hosts, response)
        elif owners[0] != vip.owner and _is_eligible(audit, vip.owner):
            message = f"{_label(vip)} is on {owners[0]} instead of {vip.owner}"
            audit.report(Code.vip_failed_over, vip.name, message, "bulkhead lb.failback")
        if vip.in_cloud and len(owners) == 1:
            _check_cloud_route(audit, vip, audit.facts.nodes[owners[0]])
        if owners and response is not None and not response.good:
            _report_failing(audit, vip, response)
    return (*rows, *_own_addresses(audit))


def _own_addresses(audit: Audit) -> list[Address]:
    """The load balancers' own addresses. The site is down only if all of them fail."""
    responses = audit.facts.responses
    own = audit.inventory.own_addresses
    any_serves = any(responses[address.name].good for address in own if address.name in responses)
    rows = []
    for address in own:
        host, response = address.owner, responses.get(address.name)
        drained = host in audit.facts.nodes and audit.facts.nodes[host].public_drained
        rows.append(Address(host, address.address, address.kind, host, (host,), response, drained=drained))
        if drained:
            message = f"{host} is drained: its health URL fails"
            audit.report(Code.load_balancer_drained, host, message, f"bulkhead lb.undrain {host}")
        if response is not None and not response.good:
            _report_failing(audit, address, response, others_serve=any_serves)
    return rows


def _cloud_endpoint(audit: Audit, endpoint: VirtualAddress) -> Address:
    """The cloud's load balancer, whose address is on none of the hosts."""
    response = audit.facts.responses.get(endpoint.name)
    if response is not None and not response.good:
        _report_failing(audit, endpoint, response)
    return Address(endpoint.name, endpoint.address, endpoint.kind, CLOUD, (CLOUD,), response)


def _report_failing(
    audit: Audit, address: VirtualAddress, response: AddressCheck, *, others_serve: bool = False
) -> None:
    problem = response.problem or f"HTTP status {response.code}"
    path = audit.inventory.application.get("health", {}).get("ready", "/")
    target = f"[{address.address}]" if ":" in address.address else address.address
    message = f"{_label(address)} fails its health check: {problem}"
    hint = f"curl -vk https://{target}{path}"
    if not audit.inventory.footprint.is_first:  # an address reaches the first
        hint = f"curl -vk --connect-to ::{target}: https://{public_name(audit.inventory, target)}{path}"
    if response.path not in ("", path or "/"):
        message = f"{_label(address)} passes its health check, but {problem}"
        hint = "bulkhead logs --errors"
    audit.report(
        Code.host_endpoint_failing if others_serve else Code.endpoint_failing, address.name, message, hint
    )


def _check_cloud_route(audit: Audit, vip: VirtualAddress, owner: HostFacts) -> None:
    if problem := misplaced(audit.inventory, vip, owner):
        hint = audit.journal(owner.host, "bulkhead-cloud-addresses")
        audit.report(Code.vip_cloud_misrouted, vip.name, problem, hint)


def misplaced(inventory: Inventory, address: VirtualAddress, owner: HostFacts) -> str:
    """The problem if the cloud routes an address to a host other than its owner; otherwise ""."""
    route = owner.cloud.get(address.name)
    if route is None or route.here or (route.here is None and not route.problem):
        return ""
    hosts = {host.literal("cloud_interface"): host.name for host in inventory.hosts("load_balancers")}
    target = hosts.get(route.place, route.place) or "no host"
    routing = (
        f"the cloud routes it to {target}" if route.here is False else "its route in the cloud is unknown"
    )
    return f"{_label(address)} is on {owner.host}, but {routing}" + (
        f": {route.problem}" if route.problem else ""
    )


def _label(address: VirtualAddress) -> str:
    return f"{address.name} ({address.address})"


def _check_owners(
    audit: Audit,
    vip: VirtualAddress,
    owners: tuple[str, ...],
    unknown_hosts: list[str],
    response: AddressCheck | None,
) -> None:
    name = _label(vip)
    if owners:
        other = next((owner for owner in owners if owner != vip.owner), owners[0])
        message = f"split-brain: {name} is on {len(owners)} load balancers at once: {listed(owners)}"
        hint = audit.on(other, "sudo systemctl restart keepalived")
        audit.report(Code.vip_split_brain, vip.name, message, hint)
        return
    if not unknown_hosts:
        services = audit.facts.nodes[vip.owner].services
        stopped = [service for service, state in services.items() if state != "active"]
        command = f"start {' '.join(stopped)}" if stopped else "status keepalived haproxy"
        message = f"no load balancer holds {name}"
        hint = audit.on(vip.owner, f"sudo systemctl {command}")
        audit.report(Code.vip_unassigned, vip.name, message, hint)
        return
    if audit.any_busy("load_balancers") and (response is None or response.good):
        return
    hint = audit.on(unknown_hosts[0], "ip address show")
    if response is not None and response.good:
        message = f"{name} responds, probably from {listed(unknown_hosts)}, which cannot be reached"
        audit.report(Code.vip_owner_unknown, vip.name, message, hint)
    else:
        message = f"{name} does not respond; it may be on {listed(unknown_hosts)}, which cannot be reached"
        audit.report(Code.vip_unreachable, vip.name, message, hint)


def _is_eligible(audit: Audit, host: str) -> bool:
    """Whether a load balancer could take a VIP. If not, that is the finding, rather than the failover."""
    node = audit.facts.nodes.get(host)
    return node is not None and bool(node.alive) and node.services.get("keepalived.service") == "active"


def redundancy(audit: Audit) -> None:
    if len(audit.inventory.everyone) == 1 and audit.inventory.serves_own_addresses:
        (host,) = audit.inventory.everyone
        message = f"No redundancy: the site is down whenever {host}, the only host, fails or reboots"
        hint = "bulkhead host.add HOST,HOST   # after you add two hosts to the inventory (docs/hosts.md)"
        audit.report(Code.no_redundancy, host, message, hint)


def load_balancers(audit: Audit) -> tuple[str, ...]:
    closed = [node.host for node in audit.reached("load_balancers") if node.maintenance_mode]
    if closed:
        others = [node.host for node in audit.reached("load_balancers") if node.host not in closed]
        message = f"maintenance mode: users get status 503 from {listed(closed)}"
        message += f", but not from {listed(others)}" if others else ""
        audit.report(Code.maintenance_mode, "site", message, audit.command_line("maintenance.off"))
    for node in audit.reached("load_balancers"):
        if node.services.get("haproxy.service") == "active" and not audit.busy(node):
            if not node.alive:
                message = f"{node.host}: HAProxy is running but does not respond"
                hint = audit.journal(node.host, "haproxy")
                audit.silent(node, "alive", message, hint, Code.haproxy_unresponsive)
            elif node.haproxy is None:
                reason = node.unknown.get("haproxy", UNKNOWN)
                message = f"{node.host}: HAProxy's runtime API does not respond: {reason}"
                hint = audit.journal(node.host, "haproxy")
                audit.silent(node, "haproxy", message, hint, Code.haproxy_api_unresponsive)
        if node.given_up:
            message = (
                f"{node.host} released {listed(node.given_up)}: it lost contact with the other load balancer"
            )
            hint = audit.journal(node.host, "bulkhead-address-guard")
            audit.report(Code.vip_released, node.host, message, hint)
        if node.holds:
            files = " ".join(f"/run/keepalived/hold/{hold}" for hold in node.holds)
            message = f"{node.host} cannot take {listed(node.holds)}: an interrupted operation left a hold"
            audit.report(Code.vip_blocked, node.host, message, audit.on(node.host, f"sudo rm {files}"))
    return tuple(host.name for host in audit.inventory.hosts("load_balancers"))
