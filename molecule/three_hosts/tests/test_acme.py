"""Public certificates from pebble on the outsider, through the firewall. The scenario acme has the rest."""

import ssl
from contextlib import closing

from bulkhead.config import inventory
from bulkhead.status.outside import Connection
from tests.lab_operator import container, on, status
from tests.pebble import Pebble

NAME = "journal.example"
PEBBLE = Pebble(container("outsider"))


def serials() -> list[str]:
    """Of the three hosts' certificates, as a client that trusts only pebble sees them."""
    context, numbers = ssl.create_default_context(cadata=PEBBLE.root()), []
    for address in inventory.load().public_addresses:
        with closing(Connection(address, NAME, context, timeout_seconds=30)) as connection:
            connection.connect()
            numbers.append(connection.sock.getpeercert()["serialNumber"])
    return numbers


def test_first_converge_gives_every_host_a_certificate() -> None:
    assert len(set(serials())) == 3
    assert [(row["name"], row["error"]) for row in status()["public_certificates"]] == [(NAME, "")] * 3


def test_host_replaces_a_revoked_certificate_without_a_reload() -> None:
    before, workers = serials(), on("host2", "pgrep --exact haproxy")
    PEBBLE.revoke(container("host2"), NAME)
    assert f"{NAME}: installed" in on("host2", "/usr/local/lib/bulkhead/acme renew 2>&1")
    assert [old == new for old, new in zip(before, serials(), strict=True)] == [True, False, True]
    assert on("host2", "pgrep --exact haproxy") == workers
