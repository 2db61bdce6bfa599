"""Knot behind a caching resolver, and clients that find the site through them. Run it to start both."""

import base64
import os
import random
from typing import Any

import dns.message
import dns.query
import yaml

from tests.lab_operator import STATE, container
from tests.pebble import shell
from tests.sequence.site import PATIENT_SECONDS, Site

SERVER, KNOT_PORT, NAME, TTL = "198.18.60.99", 5353, "journal.example", 10
# Nothing connects to the IPv6 addresses.
RECORDS = {f"host{number}": (f"198.18.60.1{number}", f"2001:db8::1{number}") for number in (1, 2, 3)}
FOREIGN = "2001:db8::99"  # a record that the cluster does not manage

START = """
set -eu
apt-get update -qq
apt-get install -qq --no-install-recommends knot dnsmasq-base
cat >/etc/knot/knot.conf <<END
server:
  listen: {server}@{port}
key:
  - id: cluster
    algorithm: hmac-sha256
    secret: {secret}
acl:
  - id: cluster
    key: cluster
    action: update
zone:
  - domain: example
    acl: cluster
END
cat >/var/lib/knot/example.zone <<END
@ 60 SOA ns hostmaster 1 60 60 60 60
@ 60 NS ns
ns 60 A {server}
{records}
END
systemctl restart knot
systemd-run --unit resolver dnsmasq --keep-in-foreground --no-resolv --no-hosts --bind-interfaces \\
    --listen-address={server} --server='/example/{server}#{port}'
"""


def lookup(record_type: str, port: int = 53) -> list[str]:
    response = dns.query.udp(dns.message.make_query(NAME, record_type), SERVER, 15, port)
    return [str(record) for records in response.answer for record in records]


def zone_lacks(*hosts: str) -> bool:
    """Whether the zone has all its records, except exactly those of these hosts."""
    expected = {address for host, addresses in RECORDS.items() if host not in hosts for address in addresses}
    return {*lookup("A", KNOT_PORT), *lookup("AAAA", KNOT_PORT)} == {FOREIGN, *expected}


class DnsSite(Site):
    """Resolves the name for every request, and tries one address."""

    response_seconds = PATIENT_SECONDS

    def attempt(self, method: str, path: str, _address: str) -> tuple[Any, str]:
        return super().attempt(method, path, random.choice(lookup("A")))  # noqa: S311 - as resolvers do


if __name__ == "__main__":
    secret = base64.b64encode(os.urandom(32)).decode()
    addresses = [FOREIGN, *(address for pair in RECORDS.values() for address in pair)]
    records = "\n".join(
        f"journal {TTL} {'AAAA' if ':' in address else 'A'} {address}" for address in addresses
    )
    shell(container("outsider"), START.format(server=SERVER, port=KNOT_PORT, secret=secret, records=records))
    login = {"NAMESERVER": f"{SERVER}:{KNOT_PORT}", "TSIG_KEY": "cluster", "TSIG_SECRET": secret}
    variables = {"dns_failover_secrets": {f"RFC2136_{name}": value for name, value in login.items()}}
    (STATE / "inventory/group_vars/all/dns.yml").write_text(yaml.safe_dump(variables))
