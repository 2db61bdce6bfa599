"""The description of a cloud environment: every mistake is named before anything is created."""

from typing import Any

import pytest

from bulkhead.config import machines
from bulkhead.config.cloud import Cloud
from bulkhead.config.environment import VirtualAddress
from bulkhead.config.schema import problems_with
from bulkhead.config.secrets import ssh_host_key
from bulkhead.preflight import addresses
from bulkhead.preflight.cluster import Cluster

CLOUD: dict[str, Any] = {
    "provider": "aws",
    "region": "eu-central-1",
    "operators": ["203.0.113.7/32"],
    "ssh_keys": ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExample ada"],
    "groups": {
        "load_balancers": {"count": 2, "type": "t3.medium"},
        "app_servers": {"count": 2, "type": "m7i.large"},
        "databases": {"count": 3, "type": "r7i.large", "data_gigabytes": 100},
        "brokers": {"count": 3, "type": "t3.medium", "data_gigabytes": 20},
        "workers": {"count": 2, "type": "t3.large"},
        "builders": {"count": 1, "type": "t3.medium"},
    },
}


def changed(group: str = "", **values: Any) -> dict[str, Any]:
    if not group:
        return {**CLOUD, **values}
    return {**CLOUD, "groups": {**CLOUD["groups"], group: {**CLOUD["groups"].get(group, {}), **values}}}


def test_an_environment_of_six_lines_is_enough() -> None:
    assert problems_with(Cloud, CLOUD, "cloud") == []


@pytest.mark.parametrize(
    ("described", "expected"),
    [
        (changed(region="Frankfurt"), "cloud.region: must be a region such as eu-central-1"),
        (changed(zones=["us-east-1a"]), "must have zones of the region eu-central-1"),
        (changed(network="10.0.0.0/8"), "cloud.network: must be a private network with the prefix /16"),
        (changed(network="8.8.0.0/16"), "cloud.network: must be a private network with the prefix /16"),
        (changed(operators=["203.0.113.7/8"]), "must be a network such as 203.0.113.7/32"),
        (changed(operators=[]), "must have at least one entry"),
        (changed(ssh_keys=[ssh_host_key()]), "must be a public SSH key"),
        (changed("databases", count=4), "must have an odd number of databases"),
        (changed("databases", data_gigabytes=0), "must have data_gigabytes of 10 or more for databases"),
        (changed(backup_bucket="one", release_bucket="one"), "must have separate buckets"),
        (changed("load_balancers", count=1), "must have two or more load_balancers"),
        (
            changed(extra_ports=[{"group": "caches", "port": 9100, "sources": ["10.30.0.0/24"]}]),
            "must have the group caches",
        ),
        (changed("web", count=1, type="t3.small"), "must have only these groups"),
        (changed(groups={"builders": CLOUD["groups"]["builders"]}), "must have the group load_balancers"),
    ],
)
def test_a_mistake_is_named(described: dict[str, Any], expected: str) -> None:
    (problem,) = problems_with(Cloud, described, "cloud")
    assert expected in str(problem)


def test_the_clouds_load_balancer_has_the_public_addresses() -> None:
    internal = {"name": "internal", "address": "10.21.0.10", "kind": "internal", "owner": "lb1"}
    variables = {
        "virtual_addresses": [internal],
        "node_networks": [{"interface": "ens5", "network": "10.0.0.0/8"}],
        "cloud_interface": "eni-1",
    }

    def problems(**more: Any) -> list[str]:
        cluster = Cluster({"lb1": {**variables, **more}}, {"load_balancers": ["lb1"]})
        return [problem.what for problem in addresses.check(cluster)]

    assert problems() == ["there is no virtual IP of kind public"]
    assert problems(cloud=CLOUD, public_names=["www.example.org"]) == []
    assert problems(cloud=CLOUD) == ["there is no public name"]
    assert problems(cloud=changed(addresses="elastic")) == problems()


def test_load_balancers_in_a_cloud_need_their_interface_and_private_addresses() -> None:
    described = {
        "cloud": changed(addresses="elastic"),
        "virtual_addresses": [
            {"name": "internal", "address": "10.21.0.10", "kind": "internal", "owner": "lb1"},
            {"name": "public1", "address": "10.9.0.1", "kind": "public", "owner": "lb1", "elastic_ip": "e-1"},
        ],
        "node_networks": [{"interface": "ens5", "network": "10.0.0.0/8"}],
    }

    def problems(**more: Any) -> list[str]:
        cluster = Cluster({"lb1": {**described, **more}}, {"load_balancers": ["lb1"]})
        return [problem.what for problem in addresses.check(cluster)]

    assert problems() == [
        "lb1 is in a cloud, but cloud_interface is not set",
        "lb1 has no private address for public1",
    ]
    assert problems(cloud_interface="eni-1", cloud_private_addresses={"public1": "10.20.0.74"}) == []
    assert problems(cloud=None) == []


def test_vip_accepts_an_elastic_ip_or_route_tables() -> None:
    address = {"name": "public1", "address": "192.0.2.1", "kind": "public", "owner": "lb1"}
    assert problems_with(VirtualAddress, {**address, "elastic_ip": "eipalloc-0123456789abcdef0"}, "") == []
    assert problems_with(VirtualAddress, {**address, "route_tables": ["rtb-0123", "rtb-4567"]}, "") == []
    assert problems_with(VirtualAddress, {**address, "elastic_ip": "192.0.2.1"}, "") != []


def test_monitors_add_hosts_and_open_metrics_only_to_themselves() -> None:
    before = Cloud.model_validate(CLOUD)
    groups = {**CLOUD["groups"], "monitors": {"count": 2, "type": "t3.small"}}
    after = Cloud.model_validate({**CLOUD, "groups": groups})
    assert machines.machines(after, 3)[:-2] == machines.machines(before, 3)
    assert set(machines.openings(before)) < set(machines.openings(after))
    added = set(machines.openings(after)) - set(machines.openings(before))
    assert {opening.sources for opening in added if opening.group != "monitors"} == {("monitors",)}
    assert {opening.group for opening in added if opening.first == 9100} == groups.keys()
