"""What the monitors scrape, from the tier records. Ansible and `bulkhead status` both use it."""

from collections.abc import Iterable, Mapping
from typing import Any

from bulkhead.config.inventory import Inventory
from bulkhead.config.tiers import NODE_METRICS, TIERS, Endpoint, tiers_of

RECEIVERS, SECRETS = "monitor_receivers", "monitor_secrets"  # variables of role monitor
HEARTBEAT = "heartbeat"  # the kind of receiver


def endpoints_of(
    groups: Iterable[str], application: Mapping[str, Any], *others: Mapping[str, Any]
) -> list[Endpoint]:
    """The endpoints of a host that is in these tiers."""
    endpoints = (endpoint for group in groups for endpoint in TIERS[group].metrics)
    features = {field for own in (application, *others) for field in own if own[field]}
    return [
        NODE_METRICS,
        *(endpoint for endpoint in endpoints if not endpoint.feature or endpoint.feature in features),
    ]


def targets_of(inventory: Inventory) -> set[tuple[str, str]]:
    """The host and job of every target."""
    groups = {host: [tier.group for tier in tiers_of(inventory, host)] for host in inventory.everyone}
    return {
        (host, endpoint.job)
        for host in groups
        for endpoint in endpoints_of(
            groups[host], *(own.application for own in inventory.cluster.per_application)
        )
    }


def journal_receivers(hosts: Iterable[str]) -> dict[str, str]:
    """By sender. In a ring, each host stores one copy however large the cluster is."""
    names = sorted(set(hosts) - {"localhost"})
    return dict(zip(names, [*names[1:], *names[:1]], strict=True)) if len(names) > 1 else {}
