"""Public addresses and virtual IPs (VIPs): their actual and preferred owners, and whether they serve."""

from dataclasses import dataclass

from bulkhead.config.inventory import CLOUD, Inventory, VirtualAddress
from bulkhead.config.problem import listed
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.judge import UNKNOWN, Judge
from bulkhead.status.outside import Answer, public_name


@dataclass(frozen=True)
class Address:
    name: str
    address: str
    kind: str
    wanted: str
    owners: tuple[str, ...]
    answer: Answer | None
    late: bool = False  # a load balancer did not report its addresses in time
    drained: bool = False  # a load balancer's own address, whose health URL fails on purpose


def addresses(judge: Judge) -> tuple[Address, ...]:
    balancers = judge.reached("load_balancers")
    unknown_hosts = [node.host for node in judge.nodes("load_balancers") if node.addresses is None]
    late = judge.any_busy("load_balancers")
    rows = [
        _cloud_endpoint(judge, endpoint) for endpoint in judge.inventory.public if endpoint.owner == CLOUD
    ]
    for vip in judge.inventory.virtual_addresses:
        owners = tuple(node.host for node in balancers if vip.address in (node.addresses or ()))
        response = judge.facts.answers.get(vip.name)
        rows.append(Address(vip.name, vip.address, vip.kind, vip.owner, owners, response, late))
        if len(owners) != 1:
            _check_owners(judge, vip, owners, unknown_hosts, response)
        elif owners[0] != vip.owner and _is_eligible(judge, vip.owner):
            message = f"{_label(vip)} is on {owners[0]} instead of {vip.owner}"
            judge.report(Code.vip_failed_over, vip.name, message, "bulkhead lb.failback")
        if vip.in_cloud and len(owners) == 1:
            _check_cloud_route(judge, vip, judge.facts.nodes[owners[0]])
        if owners and response is not None and not response.good:
            _report_failing(judge, vip, response)
    return (*rows, *_own_addresses(judge))


def _own_addresses(judge: Judge) -> list[Address]:
    """The load balancers' own addresses. The site is down only if all of them fail."""
    responses = judge.facts.answers
    own = judge.inventory.own_addresses
    any_serves = any(responses[address.name].good for address in own if address.name in responses)
    rows = []
    for address in own:
        host, response = address.owner, responses.get(address.name)
        drained = host in judge.facts.nodes and judge.facts.nodes[host].public_drained
        rows.append(Address(host, address.address, address.kind, host, (host,), response, drained=drained))
        if drained:
            message = f"{host} is drained: its health URL fails"
            judge.report(Code.load_balancer_drained, host, message, f"bulkhead lb.undrain {host}")
        if response is not None and not response.good:
            _report_failing(judge, address, response, others_serve=any_serves)
    return rows


def _cloud_endpoint(judge: Judge, endpoint: VirtualAddress) -> Address:
    """The cloud's load balancer, whose address is on none of the hosts."""
    response = judge.facts.answers.get(endpoint.name)
    if response is not None and not response.good:
        _report_failing(judge, endpoint, response)
    return Address(endpoint.name, endpoint.address, endpoint.kind, CLOUD, (CLOUD,), response)


def _report_failing(
    judge: Judge, address: VirtualAddress, response: Answer, *, others_serve: bool = False
) -> None:
    problem = response.problem or f"HTTP status {response.code}"
    path = judge.inventory.application.get("health", {}).get("ready", "/")
    target = f"[{address.address}]" if ":" in address.address else address.address
    message = f"{_label(address)} fails its health check: {problem}"
    hint = f"curl -vk https://{target}{path}"
    if not judge.inventory.footprint.is_first:  # an address reaches the first
        hint = f"curl -vk --connect-to ::{target}: https://{public_name(judge.inventory, target)}{path}"
    if response.path not in ("", path or "/"):
        message = f"{_label(address)} passes its health check, but {problem}"
        hint = "bulkhead logs --errors"
    judge.report(
        Code.host_endpoint_failing if others_serve else Code.endpoint_failing, address.name, message, hint
    )


def _check_cloud_route(judge: Judge, vip: VirtualAddress, owner: HostFacts) -> None:
    if problem := misplaced(judge.inventory, vip, owner):
        hint = judge.journal(owner.host, "bulkhead-cloud-addresses")
        judge.report(Code.vip_cloud_misrouted, vip.name, problem, hint)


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
    judge: Judge,
    vip: VirtualAddress,
    owners: tuple[str, ...],
    unknown_hosts: list[str],
    response: Answer | None,
) -> None:
    name = _label(vip)
    if owners:
        other = next((owner for owner in owners if owner != vip.owner), owners[0])
        message = f"split-brain: {name} is on {len(owners)} load balancers at once: {listed(owners)}"
        hint = judge.on(other, "sudo systemctl restart keepalived")
        judge.report(Code.vip_split_brain, vip.name, message, hint)
        return
    if not unknown_hosts:
        services = judge.facts.nodes[vip.owner].services
        stopped = [service for service, state in services.items() if state != "active"]
        command = f"start {' '.join(stopped)}" if stopped else "status keepalived haproxy"
        message = f"no load balancer holds {name}"
        hint = judge.on(vip.owner, f"sudo systemctl {command}")
        judge.report(Code.vip_unassigned, vip.name, message, hint)
        return
    if judge.any_busy("load_balancers") and (response is None or response.good):
        return
    hint = judge.on(unknown_hosts[0], "ip address show")
    if response is not None and response.good:
        message = f"{name} responds, probably from {listed(unknown_hosts)}, which cannot be reached"
        judge.report(Code.vip_owner_unknown, vip.name, message, hint)
    else:
        message = f"{name} does not respond; it may be on {listed(unknown_hosts)}, which cannot be reached"
        judge.report(Code.vip_unreachable, vip.name, message, hint)


def _is_eligible(judge: Judge, host: str) -> bool:
    """Whether a load balancer could take a VIP. If not, that is the finding, rather than the failover."""
    node = judge.facts.nodes.get(host)
    return node is not None and bool(node.alive) and node.services.get("keepalived.service") == "active"


def redundancy(judge: Judge) -> None:
    if len(judge.inventory.everyone) == 1 and judge.inventory.serves_own_addresses:
        (host,) = judge.inventory.everyone
        message = f"No redundancy: the site is down whenever {host}, the only host, fails or reboots"
        hint = "bulkhead host.add HOST,HOST   # after you add two hosts to the inventory (docs/hosts.md)"
        judge.report(Code.no_redundancy, host, message, hint)


def load_balancers(judge: Judge) -> tuple[str, ...]:
    closed = [node.host for node in judge.reached("load_balancers") if node.maintenance_mode]
    if closed:
        others = [node.host for node in judge.reached("load_balancers") if node.host not in closed]
        message = f"maintenance mode: users get status 503 from {listed(closed)}"
        message += f", but not from {listed(others)}" if others else ""
        judge.report(Code.maintenance_mode, "site", message, judge.command_line("maintenance.off"))
    for node in judge.reached("load_balancers"):
        if node.services.get("haproxy.service") == "active" and not judge.busy(node):
            if not node.alive:
                message = f"{node.host}: HAProxy is running but does not respond"
                hint = judge.journal(node.host, "haproxy")
                judge.silent(node, "alive", message, hint, Code.haproxy_unresponsive)
            elif node.haproxy is None:
                reason = node.unknown.get("haproxy", UNKNOWN)
                message = f"{node.host}: HAProxy's runtime API does not respond: {reason}"
                hint = judge.journal(node.host, "haproxy")
                judge.silent(node, "haproxy", message, hint, Code.haproxy_api_unresponsive)
        if node.given_up:
            message = (
                f"{node.host} released {listed(node.given_up)}: it lost contact with the other load balancer"
            )
            hint = judge.journal(node.host, "bulkhead-address-guard")
            judge.report(Code.vip_released, node.host, message, hint)
        if node.holds:
            files = " ".join(f"/run/keepalived/hold/{hold}" for hold in node.holds)
            message = f"{node.host} cannot take {listed(node.holds)}: an interrupted operation left a hold"
            judge.report(Code.vip_blocked, node.host, message, judge.on(node.host, f"sudo rm {files}"))
    return tuple(host.name for host in judge.inventory.hosts("load_balancers"))
