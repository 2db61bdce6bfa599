"""Monitors: how they restart, join and leave."""

from bulkhead.operations.skeleton.membership import Membership
from bulkhead.operations.skeleton.service import LiveTier, Service

NOTICE = "A monitor's charts have a gap while it restarts. A sole monitor also sends no heartbeat."


class Monitors(Membership):
    """Each monitor has its own copy of the metrics, and the cluster works without any."""

    group = "monitors"
    minimum = 0
    keys = ("monitor_secrets",)

    def after_join(self, name: str) -> list[str]:
        return [f"Check that the notifications of {name} arrive: bulkhead alerts.test"]


def service(tier: LiveTier) -> Service:
    return tier.without_drain(NOTICE)
