"""What `bulkhead status` reads and checks on the load balancers."""

from collections.abc import Mapping
from typing import Any

from bulkhead.cluster import haproxy
from bulkhead.config.tiers import DNS_UNIT, VIP_UNITS
from bulkhead.node.load_balancers import probe
from bulkhead.node.load_balancers.cloud_addresses import AddressState
from bulkhead.status.audit import Audit
from bulkhead.status.tier import Fields, Request, Response, TierStatus
from bulkhead.status.tiers.load_balancers import addresses, cloud, dns, screen


def cloud_of(data: Mapping[str, Mapping[str, Any]]) -> Mapping[str, AddressState]:
    """Where the cloud routes each address, by its name."""
    return {name: AddressState(**route) for name, route in data.items()}


def _statistics(output: Mapping[str, str]) -> haproxy.Statistics:
    statistics = haproxy.parse(output["show info"], output["show stat"], output["show servers state"])
    if not statistics.backends:
        raise ValueError("it lists no servers")
    return statistics


def _request(request: Request) -> None:
    if not request.is_in("load_balancers"):
        return
    request.parts.append(probe.maintenance_mode)
    if request.inventory.serves_own_addresses:
        request.parts.append(probe.public_drained)
        request.services = [service for service in request.services if service not in VIP_UNITS]
    if request.host.name in request.inventory.dns_failover_hosts:
        request.parts.append(probe.dns_failover)
        request.services.append(DNS_UNIT)
    if any(vip.in_cloud for vip in request.inventory.virtual_addresses):
        request.parts.append(probe.cloud)
        request.services.append("bulkhead-cloud-addresses.service")
    if request.host.variables.get("acme_enabled"):
        request.parts.append(probe.acme)


def _parse(response: Response) -> Fields:
    parsed = response.parsed
    return {
        "addresses": parsed("addresses", frozenset),
        "haproxy": parsed("haproxy", _statistics),
        "alive": False if "alive" in response.errors else parsed("alive", lambda code: code == 200),
        "public_drained": bool(parsed("public_drained", bool)),
        "maintenance_mode": bool(parsed("maintenance_mode", bool)),
        "holds": parsed("holds", tuple) or (),
        "given_up": parsed("given_up", tuple) or (),
        "cloud": parsed("cloud", cloud_of) or {},
        "acme": parsed("acme", dict) or {},
        "dns_failover": parsed("dns_failover", dict) or {},
        "traffic": parsed("traffic", dict),
    }


def _check(audit: Audit) -> Fields:
    dns.check(audit)
    return {
        "addresses": addresses.addresses(audit),
        "load_balancers": addresses.load_balancers(audit),
        "targets": cloud.targets(audit),
    }


STATUS = TierStatus(
    "load_balancers", probe, request=_request, parse=_parse, check=_check, sections=screen.sections
)
