"""How a load balancer joins and leaves the cluster."""

from collections.abc import Collection

from bulkhead.config.problem import listed
from bulkhead.config.tiers import DNS_UNIT, TIERS
from bulkhead.errors import RefusedError
from bulkhead.operations.skeleton.membership import Membership
from bulkhead.operations.skeleton.survey import Survey


class LoadBalancers(Membership):
    group = "load_balancers"
    minimum = 2  # keepalived takes no address without a peer
    more_units = (
        "bulkhead-acme.*",
        "bulkhead-lb-invariants.*",
        DNS_UNIT,
        "keepalived.service",
        "bulkhead-cloud-addresses.service",
    )

    def __init__(self, survey: Survey) -> None:
        super().__init__(survey)
        if survey.inventory.serves_own_addresses:
            self.minimum = 1

    def check_data(self, leaving: Collection[str]) -> None:
        super().check_data(leaving)
        public = {address.owner for address in self.survey.inventory.own_addresses}
        if public and not public.intersection(self.survey.established(self.group)).difference(leaving):
            raise RefusedError(
                f"No other load balancer accepts public traffic without {listed(leaving)}.",
                hint="Repair one (bulkhead status), or add one first: bulkhead host.add HOST",
            )

    def check_staying(self, leaving: Collection[str], tiers: Collection[str]) -> None:
        groups = [group for group, tier in TIERS.items() if tier.runs_application and group not in tiers]
        clients = [name for name in leaving if any(name in self.survey.names(group) for group in groups)]
        if clients and self.survey.inventory.uses_local_haproxy:
            raise RefusedError(
                f"The application on {listed(clients)} reaches the database through its local HAProxy.",
                hint="Keep it in load_balancers. Without virtual IPs, set `accepts_public_traffic: false` "
                "on it and converge.",
            )

    def after_join(self, name: str) -> list[str]:
        return [
            f"Add {address.address} ({name}) to DNS or to your provider's load balancer."
            for address in self.survey.inventory.own_addresses
            if address.owner == name and name not in self.survey.inventory.dns_failover_hosts
        ]

    def units(self) -> tuple[str, ...]:
        return (*super().units(), "bulkhead-hand-over.service", "haproxy-*")

    def check_inventory(self, leaving: Collection[str]) -> None:
        super().check_inventory(leaving)
        owned = [vip for vip in self.survey.inventory.virtual_addresses if vip.owner in leaving]
        if owned:
            other = next(name for name in self.hosts if name not in leaving)
            raise RefusedError(
                f"{owned[0].owner} is the owner of {listed(vip.name for vip in owned)} in the inventory.",
                hint=f"Set `owner: {other}` in virtual_addresses, then run this command again.",
            )
