"""What a cluster gets without any setting. These tests change nothing: the hosts become a snapshot."""

from bulkhead.config import inventory
from tests.lab_operator import healthy_status, on
from tests.ports import open_ports


def test_cluster_is_healthy():
    healthy_status()


def test_pinned_releases_run():
    assert "3.5.30" in on("host1", "curl -s --cacert /etc/bulkhead/pki/ca.crt https://host1:2379/version")
    assert on("host1", "rabbitmq-diagnostics --silent server_version") == "4.2.5"


def test_only_ssh_and_the_site_are_public():
    address = inventory.load().host("host1").node_address
    assert open_ports(address, [22, 80, 443, 2379, 5432, 5671, 8001, 8008]) == {22, 80, 443}


def test_text_sorts_alphabetically():
    query = "SELECT unnest(ARRAY['Zoe', 'adam']) ORDER BY 1"
    assert on("host1", f'cd / && runuser -u postgres -- psql -Atc "{query}" journal').split() == [
        "adam",
        "Zoe",
    ]
