"""One converge repairs a cluster whose certificates have all expired."""

import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest
from breaking import fail_back, on_node, ssh, status, wait_until_healthy
from cryptography import x509

from bulkhead.config.inventory import Inventory
from bulkhead.status.report import OUTAGE
from tests.certificates import redated
from tests.scenario import only_long, wait_until

Fab = Callable[..., subprocess.CompletedProcess[str]]
Endpoint = tuple[str, int]

pytestmark = [only_long, pytest.mark.step(name="upkeep")]
PKI = "/etc/bulkhead/pki"
# The TLS ports of each unit, and what makes it load a certificate. etcd and RabbitMQ notice it themselves.
SERVICES = {
    "etcd": ((2379, 2380), "true"),
    "patroni": ((8008, 5432), "systemctl reload patroni"),
    "pgbouncer": ((6432,), "systemctl reload pgbouncer"),
    "pgbackrest": ((8432,), "systemctl reload pgbackrest"),
    "restic-rest-server": ((8433,), "systemctl restart restic-rest-server"),
    "rabbitmq-server": ((5671, 15671, 25672), "true"),
    "valkey-server": (
        (6379,),
        f"/usr/local/lib/bulkhead/valkey-member call CONFIG SET tls-cert-file {PKI}/node.crt",
    ),
    "request-queue": ((8001,), "systemctl reload request-queue"),
    "haproxy": ((8404,), "systemctl reload haproxy"),
}


def running(inventory: Inventory) -> dict[str, list[str]]:
    """The units of SERVICES on each host."""
    command = f"systemctl is-active {' '.join(SERVICES)}"
    states = {host: ssh(host, command).stdout.split() for host in inventory.everyone}
    return {
        host: [unit for unit, state in zip(SERVICES, states[host], strict=True) if state == "active"]
        for host in states
    }


def served_until(inventory: Inventory, units: dict[str, list[str]]) -> dict[Endpoint, datetime | None]:
    """The expiry of the certificate that each port presents."""

    def expiry(endpoint: Endpoint) -> datetime | None:
        host, port = endpoint
        command = f"timeout 20 openssl s_client -connect {inventory.host(host).node_address}:{port}"
        command += " -starttls postgres" if port in (5432, 6432) else ""
        # On the host, because of its firewall. After the certificate, a service may send binary data.
        certificate = ssh(host, f"{command} 2>/dev/null | openssl x509").stdout
        if not certificate:
            return None
        return x509.load_pem_x509_certificate(certificate.encode()).not_valid_after_utc

    endpoints = [(host, port) for host in units for unit in units[host] for port in SERVICES[unit][0]]
    with ThreadPoolExecutor(4) as pool:
        return dict(zip(endpoints, pool.map(expiry, endpoints), strict=True))


def expire(inventory: Inventory, *files: str) -> None:
    """Replaces these files on every host with copies that expired yesterday."""
    for host in inventory.everyone:
        for file in files:
            valid = on_node(host, f"cat {PKI}/{file}")
            expired = redated(valid, inventory.variables["pki_ca_key"], days_left=-1, lifetime_days=365)
            on_node(host, f"sudo tee {PKI}/{file}", given=expired)


def converge() -> None:
    result = subprocess.run(
        ["bulkhead", "converge"], capture_output=True, text=True, timeout=1800, check=False
    )
    print(result.stdout, result.stderr)
    assert result.returncode == 0


def assert_repaired(inventory: Inventory, units: dict[str, list[str]]) -> None:
    wait_until_healthy(300)
    next_year = datetime.now(UTC) + timedelta(days=365)
    served = served_until(inventory, units)
    assert not {endpoint: expiry for endpoint, expiry in served.items() if not expiry or expiry < next_year}


def test_converge_repairs_expired_host_certificates(inventory: Inventory) -> None:
    units = running(inventory)
    expire(inventory, "node.crt")
    for host in units:
        for unit in units[host]:
            on_node(host, f"sudo {SERVICES[unit][1]}")

    def all_expired() -> bool:
        served = served_until(inventory, units)
        print(
            "Not expired:",
            [key for key, expiry in served.items() if not expiry or expiry > datetime.now(UTC)],
        )
        return all(expiry and expiry < datetime.now(UTC) for expiry in served.values())

    wait_until(all_expired, 240, "every service presents an expired certificate", poll_seconds=15)
    seen = status()
    assert seen.exit_code == OUTAGE
    assert seen.findings[0].code == "certificate_expired"
    assert not any(row.answer.good for row in seen.addresses if row.answer)
    converge()
    assert_repaired(inventory, units)


def test_converge_repairs_an_expired_ca_after_restarts(fab: Fab, inventory: Inventory) -> None:
    """The inventory's CA is the renewed one. After the restarts, no cluster has a quorum or a primary."""
    units = running(inventory)
    expire(inventory, "node.crt", "ca.crt")
    application = f"'{inventory.application['name']}-*@*.service'"
    for host in units:
        on_node(host, f"sudo systemctl try-restart --no-block {' '.join(units[host])} {application}")

    def is_down() -> bool:
        nodes = [host.name for host in inventory.hosts("databases")]
        return all(ssh(host, "pg_isready").returncode != 0 for host in nodes)

    wait_until(is_down, 180, "PostgreSQL has stopped", poll_seconds=5)
    seen = status()
    assert seen.exit_code == OUTAGE
    assert seen.findings[0].code == "ca_expired"
    converge()
    fail_back(fab, 300)  # HAProxy has restarted
    assert_repaired(inventory, units)
