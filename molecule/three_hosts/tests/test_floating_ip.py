"""The same hosts with one floating IP, which the operator's script moves."""

from collections.abc import Iterator

import pytest
import yaml

from bulkhead.config import inventory
from tests.lab_operator import STATE, bulkhead, container, healthy_status, on, run
from tests.scenario import wait_until
from tests.sequence.site import Site

ADDRESS = "198.18.45.101"
SETTINGS = {
    "virtual_addresses": [{"name": "public", "address": ADDRESS, "kind": "public", "owner": "host2"}],
    "node_networks": [{"interface": "eth0", "network": "198.18.45.0/24"}],
    "floating_ip_script": "molecule/three_hosts/files/floating-ip",
    "floating_ip_secrets": {"TOKEN": "lab"},
    # Containers may have no real-time priority.
    "keepalived_realtime_priority": 0,
    "keepalived_advertisement_seconds": 0.5,
}


@pytest.fixture
def floating_ip() -> Iterator[None]:
    file = STATE / "inventory/group_vars/all/floating_ip.yml"
    file.write_text(yaml.safe_dump(SETTINGS))
    try:
        bulkhead("converge", "load_balancers")
        yield
    finally:
        file.unlink()
        bulkhead("converge", "load_balancers")
    healthy_status()


def route_on(host: str) -> str:
    return on(host, "cat /run/bulkhead-cloud-addresses/route 2>/dev/null || true")


@pytest.mark.usefixtures("floating_ip")
def test_script_moves_the_address_when_its_owner_dies() -> None:
    hosts = inventory.load()
    site = Site(hosts)
    for host in hosts.hosts("load_balancers"):
        assert site.request("GET", "/", host.node_address), "DNS may still have this address"
    bulkhead("lb.failback", "--yes")
    assert route_on("host2") == f"{ADDRESS} host2"
    try:
        run("podman", "kill", container("host2"))
        wait_until(lambda: route_on("host3") == f"{ADDRESS} host3", 30, "the script has run on host3")
        wait_until(lambda: site.request("GET", "/", ADDRESS), 90, "the site serves")
    finally:
        run("podman", "start", container("host2"))
    wait_until(lambda: site.request("GET", "/", ADDRESS), 90, "the site still serves")
    run("ansible-playbook", "molecule/three_hosts/create.yml")  # waits for SSH
