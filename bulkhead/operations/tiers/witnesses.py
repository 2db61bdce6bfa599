"""Witnesses of the virtual IPs: how they restart, join and leave."""

from collections.abc import Collection

from bulkhead.operations.skeleton.membership import Membership
from bulkhead.operations.skeleton.service import LiveTier, Service


class Witnesses(Membership):
    group = "witnesses"
    minimum = 0

    def check_inventory(self, leaving: Collection[str]) -> None:
        self.minimum = 3 if set(self.hosts) - set(leaving) else 0
        super().check_inventory(leaving)

    def check_data(self, leaving: Collection[str]) -> None:
        """Witnesses store nothing, and load balancers that can reach each other need none."""


def service(tier: LiveTier) -> Service:
    return tier.without_drain()
