"""DNS failover: its driver, its credentials, and enough load balancers for a majority."""

import ipaddress
from collections.abc import Iterator, Mapping

from bulkhead.config.places import project_script
from bulkhead.config.problem import Problem, listed
from bulkhead.preflight.cluster import Cluster

PROVIDER, SECRETS = "dns_failover_provider", "dns_failover_secrets"
# The drivers in roles/dns_failover/files, and the variables that they require. lego uses the same names.
DRIVERS = {
    "cloudflare": ("CLOUDFLARE_DNS_API_TOKEN",),
    "hetzner": ("HETZNER_API_TOKEN",),
    "rfc2136": ("RFC2136_NAMESERVER", "RFC2136_TSIG_KEY", "RFC2136_TSIG_SECRET"),
}


def check(cluster: Cluster) -> list[Problem]:
    provider = cluster.variable(PROVIDER)
    if not provider or not isinstance(provider, str):
        return []
    where = cluster.where(PROVIDER, provider)
    faults = (*_driver(cluster, provider), *_layout(cluster))
    return [Problem(where, message, provider, hint) for message, hint in faults]


def _driver(cluster: Cluster, provider: str) -> Iterator[tuple[str, str]]:
    secrets = cluster.variable(SECRETS, {})
    if "/" in provider:
        try:
            project_script(provider, "its script")
        except ValueError as error:
            yield str(error).rstrip("."), "See docs/network.md#dns-failover."
    elif provider not in DRIVERS:
        yield f"there is no driver {provider}", f"Use {', '.join(DRIVERS)}, or a path such as hooks/dns."
    elif isinstance(secrets, Mapping) and (
        missing := [name for name in DRIVERS[provider] if not secrets.get(name)]
    ):
        yield f"{provider} needs {listed(missing)}", f"Add to the vault: `{SECRETS}: {{{missing[0]}: ...}}`."


def _layout(cluster: Cluster) -> Iterator[tuple[str, str]]:
    if cluster.variable("virtual_addresses") or cluster.variable("public_endpoint"):
        yield "clients use virtual IPs or public_endpoint, which fail over without DNS", "Remove it."
        return
    if not (cluster.variable("dns_failover_names") or cluster.variable("public_names")):
        yield "there is no name to manage", "Set public_names."
    balancers = {host: cluster.hosts[host] for host in cluster.group("load_balancers")}
    public = {host: own for host, own in balancers.items() if own.get("accepts_public_traffic", True)}
    if len(public) < 3:
        yield f"a majority needs 3 public load balancers, not {len(public)}", "Add hosts, or remove it."
    for host, variables in public.items():
        address = variables.get("public_address") or variables.get("ansible_host")
        try:
            ipaddress.ip_address(str(address))
        except ValueError:
            yield f"{address}, the public address of {host}, is not an IP address", "Set its public_address."
