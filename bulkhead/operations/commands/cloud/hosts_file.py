"""Renders a cloud environment's inventory: hosts.yml with literal values, and the hosts' SSH keys."""

from collections.abc import Mapping, Sequence
from typing import Any

import yaml

from bulkhead.cluster.cloud_model import HostKey, Instance, Site
from bulkhead.config.cloud import GROUPS, Cloud
from bulkhead.config.machines import internal_address, machines, translated

HOSTS, KNOWN_HOSTS = "hosts.yml", "known_hosts.txt"  # Ansible ignores files that end in .txt
HEADER = "---\n# Written by `bulkhead cloud.apply` from group_vars/all/cloud.yml. It overwrites changes.\n"


def hosts_file(
    name: str, known_hosts: str, cloud: Cloud, site: Site, instances: Sequence[Instance], interface: str
) -> str:
    """The text of hosts.yml. `interface` is the network interface's name on the load balancers."""
    addresses = _virtual_addresses(cloud, site)
    variables = {
        "environment_name": name,
        "internal_network": cloud.network,
        "ansible_ssh_common_args": f"-o UserKnownHostsFile={known_hosts}",
        "virtual_addresses": addresses,
        **{
            name: {"bucket": bucket, "region": cloud.region}
            for name, bucket in (("backup_s3", cloud.backup_bucket), ("release_s3", cloud.release_bucket))
            if bucket
        },
        **({"public_endpoint": site.endpoint} if site.endpoint else {}),
    }
    lines = ["all:", "  vars:", *_mapping(variables, 4), "  children:"]
    for group in (group for group in GROUPS if group in cloud.groups):
        members = [instance for instance in instances if instance.group == group]
        lines += [f"    {group}:", "      hosts:"]
        lines += _mapping({instance.name: _host(cloud, site, instance) for instance in members}, 8)
        shared: dict[str, Any] = {
            "node_memory_megabytes": min((instance.memory_megabytes for instance in members), default=0)
        }
        if group == "load_balancers":
            # One network for VRRP, and one for each virtual IP.
            networks = [cloud.network, *(f"{vip['address']}/32" for vip in addresses)]
            shared["node_networks"] = [{"interface": interface, "network": network} for network in networks]
        lines += ["      vars:", *_mapping(shared, 8)]
    if cloud.groups["databases"].count > 1:
        lines += ["    witnesses:", "      children:", "        databases: {}"]
    return HEADER + "\n".join(lines) + "\n"


def _host(cloud: Cloud, site: Site, instance: Instance) -> dict[str, Any]:
    variables: dict[str, Any] = {
        "ansible_host": instance.public_address,
        "node_address": instance.private_address,
    }
    if instance.raw_disk:
        variables["cloud_data_device"] = instance.raw_disk
    if instance.group == "load_balancers":
        variables["cloud_interface"] = instance.interface
        if cloud.addresses == "nlb":
            variables["haproxy_public_addresses"] = [instance.private_address]
        else:
            planned = {machine.name: machine for machine in machines(cloud, len(site.zones))}[instance.name]
            variables["cloud_private_addresses"] = translated(cloud, planned)
    return variables


def _virtual_addresses(cloud: Cloud, site: Site) -> list[dict[str, Any]]:
    public = [
        {"name": name, "address": address, "kind": "public", "owner": f"lb{number}", "elastic_ip": allocation}
        for number, (name, (address, allocation)) in enumerate(sorted(site.elastic.items()), start=1)
    ]
    internal = {
        "name": "internal",
        "address": internal_address(cloud, len(site.zones)),
        "kind": "internal",
        "owner": "lb1",
        **({"route_tables": list(site.route_tables)} if site.route_tables else {}),
    }
    return [*public, internal]


def known_hosts(instances: Sequence[Instance], keys: Mapping[str, HostKey]) -> str:
    """A line for each host, in the format of sshd(8)."""
    return "".join(
        f"{instance.name},{instance.public_address},{instance.private_address} {keys[instance.name].key}\n"
        for instance in instances
    )


def _mapping(values: Mapping[str, Any], indent: int) -> list[str]:
    """Each value on one line."""
    return [f"{' ' * indent}{name}: {_inline(value)}" for name, value in values.items()]


def _inline(value: Any) -> str:
    text: str = yaml.safe_dump(
        value, default_flow_style=True, sort_keys=False, width=float("inf"), allow_unicode=True
    )
    return text.removesuffix("\n").removesuffix("\n...")
