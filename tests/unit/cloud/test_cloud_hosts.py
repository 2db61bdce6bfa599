"""The inventory derived from a cloud environment, and what its hosts accept. Makes no API calls."""

from typing import Any

import yaml

from bulkhead.cluster.aws.firewall import rules
from bulkhead.cluster.cloud_model import HostKey, Instance, Site
from bulkhead.config.cloud import GROUPS, Cloud
from bulkhead.config.machines import EVERYONE, OPERATORS, machines, openings
from bulkhead.config.places import FILES
from bulkhead.operations.commands.cloud.hosts_file import hosts_file, known_hosts
from tests.unit.cloud.test_cloud_config import CLOUD, changed


def written(described: dict[str, Any], site: Site) -> dict[str, Any]:
    cloud = Cloud.model_validate(described)
    instances = [
        Instance(
            machine.name,
            machine.group,
            f"192.0.2.{number}",
            machine.address,
            4096,
            f"eni-{number}",
            f"i-{number}",
        )
        for number, machine in enumerate(machines(cloud, len(site.zones)))
    ]
    text = hosts_file("shop", "known_hosts.txt", cloud, site, instances, "ens5")
    return dict(yaml.safe_load(text)["all"])


def test_behind_the_clouds_load_balancer_hosts_listen_on_their_own_address() -> None:
    buckets = {"backup_bucket": "example-backups", "release_bucket": "example-releases"}
    inventory = written({**CLOUD, **buckets}, Site(("a", "b", "c"), "nlb.example", {}, ("rtb-1",)))
    assert inventory["vars"]["release_s3"] == {"bucket": "example-releases", "region": "eu-central-1"}
    assert inventory["vars"]["virtual_addresses"] == [
        {
            "name": "internal",
            "address": "10.21.0.10",
            "kind": "internal",
            "owner": "lb1",
            "route_tables": ["rtb-1"],
        }
    ]
    balancers = inventory["children"]["load_balancers"]
    assert balancers["hosts"]["lb2"]["haproxy_public_addresses"] == ["10.20.64.10"]
    assert balancers["vars"]["node_networks"] == [
        {"interface": "ens5", "network": "10.20.0.0/16"},
        {"interface": "ens5", "network": "10.21.0.10/32"},
    ]
    assert inventory["children"]["witnesses"] == {"children": {"databases": {}}}


def test_each_elastic_address_has_a_private_one_on_every_load_balancer() -> None:
    elastic = {"public1": ("198.51.100.1", "eipalloc-1"), "public2": ("198.51.100.2", "eipalloc-2")}
    inventory = written(changed(addresses="elastic"), Site(("a",), "", elastic, ()))
    public1, _, internal = inventory["vars"]["virtual_addresses"]
    assert public1 == {
        "name": "public1",
        "address": "198.51.100.1",
        "kind": "public",
        "owner": "lb1",
        "elastic_ip": "eipalloc-1",
    }
    assert internal["address"] == "10.20.0.9"  # in the only zone's network
    hosts = inventory["children"]["load_balancers"]["hosts"]
    private = [address for host in hosts.values() for address in host["cloud_private_addresses"].values()]
    assert len({*private, *(host["node_address"] for host in hosts.values())}) == 6


def test_six_hundred_hosts_have_addresses_of_their_own() -> None:
    cloud = Cloud.model_validate(changed("app_servers", count=600))
    for zones in (1, 2, 3):
        hosts = machines(cloud, zones)
        assert len({host.address for host in hosts}) == len(hosts) == 611


def test_only_public_ports_are_open_to_everyone() -> None:
    accepted = openings(Cloud.model_validate(CLOUD))
    to_all = {
        (opening.group, opening.first)
        for opening in accepted
        if EVERYONE in opening.sources and opening.protocol == "tcp"
    }
    assert to_all == {("load_balancers", 80), ("load_balancers", 443)}
    assert {opening.first for opening in accepted if OPERATORS in opening.sources} == {22}
    assert {source for opening in accepted for source in opening.sources} <= {
        EVERYONE,
        OPERATORS,
        *CLOUD["groups"],
    }
    postgres = [opening for opening in accepted if opening.group == "databases" and opening.first == 5432]
    assert [opening.sources for opening in postgres] == [
        ("databases", "load_balancers", "app_servers", "workers")
    ]


def test_extra_ports_are_open_to_their_networks() -> None:
    metrics = {"group": "load_balancers", "port": 8404, "sources": ["10.30.0.0/24"]}
    plain, extended = Cloud.model_validate(CLOUD), Cloud.model_validate(changed(extra_ports=[metrics]))
    assert rules(extended, "load_balancers") - rules(plain, "load_balancers") == {
        ("tcp", 8404, 8404, "10.30.0.0/24")
    }
    assert rules(extended, "databases") == rules(plain, "databases")


def test_filers_device_is_in_the_inventory() -> None:
    cloud = Cloud.model_validate(changed("filers", count=1, type="t3.medium", data_gigabytes=500))
    filer = Instance(
        "nfs1", "filers", "192.0.2.1", "10.20.24.10", 4096, "eni-1", "i-1", "/dev/disk/by-id/nvme-1"
    )
    text = hosts_file("shop", "known_hosts.txt", cloud, Site(("a",), "", {}, ()), [filer], "ens5")
    hosts = yaml.safe_load(text)["all"]["children"]["filers"]["hosts"]
    assert hosts["nfs1"]["cloud_data_device"] == "/dev/disk/by-id/nvme-1"


def test_every_port_of_a_role_is_open() -> None:
    groups = {group: {"count": 3, "type": "t3.medium", "data_gigabytes": 10} for group in GROUPS}
    accepted = openings(Cloud.model_validate(changed(groups=groups)))
    opened = {
        port
        for opening in accepted
        if opening.group != "app_servers"
        for port in range(opening.first, opening.last + 1)
    }
    here_only = {"haproxy_alive_port", "haproxy_statistics_port", "keepalived_check_port"}
    for file in sorted((FILES / "roles").glob("*/defaults/main.yml")):
        for name, value in (yaml.safe_load(file.read_text()) or {}).items():
            if name.endswith("_port") and isinstance(value, int) and name not in here_only:
                assert value in opened, f"{name}: bulkhead/config/tiers.py does not have it"


def test_a_host_is_known_by_its_name_and_its_addresses() -> None:
    host = Instance("db1", "databases", "192.0.2.1", "10.20.8.10", 4096, "eni-1", "i-1")
    keys = {"db1": HostKey("ssh-ed25519 AAAA", "ens5")}
    assert known_hosts([host], keys) == "db1,192.0.2.1,10.20.8.10 ssh-ed25519 AAAA\n"
