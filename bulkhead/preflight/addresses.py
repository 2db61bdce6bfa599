"""Addresses of hosts and virtual IPs: each is unique and in a network of its host."""

import ipaddress
from collections.abc import Iterator, Mapping
from typing import Any

from bulkhead.config.problem import Problem, listed
from bulkhead.preflight.cluster import Cluster


def check(cluster: Cluster) -> list[Problem]:
    rules = (_hosts, _virtual, _networks_set, _public_name, _own, _in_cloud)
    return [problem for rule in rules for problem in rule(cluster)]


def _hosts(cluster: Cluster) -> Iterator[Problem]:
    """Each host must have its own addresses."""
    for name, hint in (
        ("ansible_host", "Give each host its own SSH address."),
        ("node_address", "Give each host its own internal address."),
    ):
        hosts_by_address: dict[tuple[str, Any], list[str]] = {}
        for host, variables in cluster.hosts.items():
            if isinstance(variables.get(name), str):
                port = variables.get("ansible_port") if name == "ansible_host" else None
                hosts_by_address.setdefault((variables[name], port), []).append(host)
        for (address, _), hosts in hosts_by_address.items():
            # Where node_address equals ansible_host, the problem is already reported.
            is_reported = name == "node_address" and all(
                cluster.hosts[host].get("ansible_host") == address for host in hosts
            )
            if len(hosts) > 1 and not is_reported:
                where = cluster.where(f"hosts.{hosts[1]}.{name}", cluster.hosts[hosts[1]][name])
                yield Problem(where, f"{listed(hosts)} have the same {name}, {address}", address, hint)


def _virtual(cluster: Cluster) -> Iterator[Problem]:
    addresses = cluster.variable("virtual_addresses")
    entries = [entry for entry in addresses if _is_valid(entry)] if isinstance(addresses, list) else []
    if not entries:
        return
    balancers = cluster.group("load_balancers")
    host_at = {
        str(variables[name]): host
        for host, variables in cluster.hosts.items()
        for name in ("ansible_host", "node_address")
        if name in variables
    }
    names: set[str] = set()
    seen: dict[str, str] = {}
    for index, entry in enumerate(entries):
        path = f"virtual_addresses.{index}"
        name, address, owner = entry["name"], str(entry["address"]), entry["owner"]
        if name in names:
            yield Problem(
                cluster.where(f"{path}.name", name),
                f"two virtual IPs have the name {name}",
                name,
                "Rename one.",
            )
        names.add(name)
        if address in seen:
            yield Problem(
                cluster.where(f"{path}.address", entry["address"]),
                f"{seen[address]} and {name} have the same address, {address}",
                address,
                "Give each virtual IP its own address.",
            )
        seen.setdefault(address, name)
        if address in host_at:
            yield Problem(
                cluster.where(f"{path}.address", entry["address"]),
                f"the virtual IP {address} ({name}) is also the address of host {host_at[address]}",
                address,
                "Use an address that no host has: virtual IPs move between the load balancers.",
            )
        if owner not in balancers:
            yield Problem(
                cluster.where(f"{path}.owner", owner),
                f"the owner {owner} of {name} is not a load balancer",
                owner,
                f"Use a host of the group {cluster.group_name('load_balancers')}: {listed(balancers)}.",
            )
        outside = [host for host in balancers if not _has_network_for(cluster.hosts[host], address)]
        if outside:
            yield Problem(
                cluster.where(f"{path}.address", entry["address"]),
                f"the virtual IP {address} ({name}) is outside the networks of {listed(outside)}",
                address,
                f"Use an address in node_networks ({_networks(cluster, outside[0])}), or add its network.",
            )
    # Without an internal one, clients use their local HAProxy (preflight/load_balancers.py).
    kinds = {"public": not _cloud_balances(cluster), "internal": cluster.variable("cloud") is not None}
    for kind, is_required in kinds.items():
        if is_required and kind not in [entry["kind"] for entry in entries]:
            yield Problem(
                cluster.where("virtual_addresses", addresses),
                f"there is no virtual IP of kind {kind}",
                kind,
                f"Add one with `kind: {kind}`.",
            )


def _networks_set(cluster: Cluster) -> Iterator[Problem]:
    """node_networks and virtual_addresses belong together. This also catches a misspelled virtual_addresses,
    after which a converge would stop keepalived."""
    addresses, balancers = cluster.variable("virtual_addresses"), cluster.group("load_balancers")
    lacking = [host for host in balancers if not cluster.hosts[host].get("node_networks")]
    if cluster.is_broken("virtual_addresses") or cluster.is_broken("node_networks"):
        return
    if addresses and lacking:
        yield Problem(
            f"hosts.{lacking[0]}.node_networks",
            f"virtual IPs need node_networks, which is missing on {listed(lacking)}",
            "node_networks",
            "Set it, for example to [{interface: eth0, network: 192.0.2.0/24}].",
        )
    elif addresses is None and len(lacking) < len(balancers):
        yield Problem(
            "virtual_addresses",
            "the load balancers have node_networks, but virtual_addresses is missing",
            "virtual_addresses",
            "Set it. If each load balancer serves its own address, remove node_networks.",
        )


def _public_name(cluster: Cluster) -> Iterator[Problem]:
    """Without a public virtual IP, the application needs a name."""
    if _cloud_balances(cluster) and not cluster.variable("public_names"):
        yield Problem(
            cluster.where("public_names", None),
            "there is no public name",
            "public_names",
            "Set it to the DNS names of the application, which point to the cloud's load balancer.",
        )


def _in_cloud(cluster: Cluster) -> Iterator[Problem]:
    """Load balancers need the IDs of the resources that route to their addresses (docs/aws.md)."""
    addresses = cluster.variable("virtual_addresses")
    if not isinstance(cluster.variable("cloud"), Mapping) or not isinstance(addresses, list):
        return
    elastic = [entry["name"] for entry in addresses if _is_valid(entry) and entry.get("elastic_ip")]
    hint = "`bulkhead cloud.apply` writes it."
    for host in cluster.group("load_balancers"):
        variables = cluster.hosts[host]
        if not variables.get("cloud_interface"):
            where = cluster.where(f"hosts.{host}.cloud_interface", None)
            yield Problem(where, f"{host} is in a cloud, but cloud_interface is not set", host, hint)
        private = variables.get("cloud_private_addresses")
        if missing := [name for name in elastic if not isinstance(private, Mapping) or name not in private]:
            where = cluster.where(f"hosts.{host}.cloud_private_addresses", private)
            yield Problem(where, f"{host} has no private address for {listed(missing)}", missing[0], hint)


def _cloud_balances(cluster: Cluster) -> bool:
    """Whether a load balancer of the cloud has the public addresses (docs/aws.md)."""
    cloud = cluster.variable("cloud")
    return isinstance(cloud, Mapping) and cloud.get("addresses", "nlb") == "nlb"


def _own(cluster: Cluster) -> Iterator[Problem]:
    """keepalived sends from the load balancer's own address, so that must be in one of its networks."""
    for host in cluster.group("load_balancers"):
        variables = cluster.hosts[host]
        for name in ("node_address", "node_address_ipv6"):
            address = variables.get(name)
            if isinstance(address, str) and _is_address(address) and not _has_network_for(variables, address):
                yield Problem(
                    cluster.where(f"hosts.{host}.{name}", address),
                    f"the {name} {address} of load balancer {host} is outside its networks",
                    address,
                    f"Add its network to node_networks ({_networks(cluster, host)}), or correct the address.",
                )


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def _is_valid(entry: Any) -> bool:
    """Whether the entry is valid; the schema reports it if not."""
    if not isinstance(entry, Mapping) or not {"name", "address", "kind", "owner"} <= entry.keys():
        return False
    return _is_address(str(entry["address"]))


def _has_network_for(variables: Mapping[str, Any], address: str) -> bool:
    # The schema reports a missing or invalid list.
    networks = _parsed(variables)
    return networks is None or any(ipaddress.ip_address(address) in network for network in networks)


def _parsed(variables: Mapping[str, Any]) -> list[Any] | None:
    try:
        return [ipaddress.ip_network(str(entry["network"])) for entry in variables["node_networks"]] or None
    except KeyError, TypeError, ValueError:
        return None


def _networks(cluster: Cluster, host: str) -> str:
    return ", ".join(map(str, _parsed(cluster.hosts[host]) or []))
