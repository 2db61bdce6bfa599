"""The scenario's hosts, as an operator and a browser see them."""

from __future__ import annotations

import json
import re
import socket
import ssl
from typing import Any

import rate_limiter
import yaml
from cryptography import x509

from tests.lab_operator import STATE, container, on, run, status
from tests.pebble import Pebble, shell
from tests.scenario import wait_until

ADDRESSES = {"lb1": "198.18.47.11", "lb2": "198.18.47.12"}
SHOP, WWW = "shop.example", "www.shop.example"
PROGRAM = "/usr/local/lib/bulkhead/acme"
PEBBLE = Pebble(container("ca"))
CHANGES = STATE / "inventory/group_vars/all/tests.yml"  # Ansible reads it last


def point(name: str, *addresses: str) -> None:
    PEBBLE.point(name, addresses or [*ADDRESSES.values()], [container(host) for host in ADDRESSES])


def start_rate_limiter(orders: int) -> str:
    """Returns the URL of a directory that accepts this many orders."""
    port = 14002
    run("podman", "cp", rate_limiter.__file__, f"{PEBBLE.container}:/etc/pebble/")
    command = f"python3 /etc/pebble/rate_limiter.py {PEBBLE.address} {port} {PEBBLE.port}"
    shell(
        PEBBLE.container,
        f"echo {orders} >{rate_limiter.ALLOWANCE}; systemd-run --unit rate-limiter {command}",
    )
    wait_until(lambda: shell(PEBBLE.container, f"ss -Htln sport = {port}"), 30, "the proxy listens")
    return f"https://{PEBBLE.address}:{port}/dir"


def orders() -> list[dict[str, Any]]:
    """The orders that the rate limiter has received."""
    log = shell(PEBBLE.container, "journalctl --sync; journalctl --output cat --unit rate-limiter")
    return [json.loads(order) for order in re.findall(r"^order (.*)", log, re.MULTILINE)]


def converge(*options: str, exit_code: int = 0, **variables: Any) -> str:
    """Converges with only these changes to the scenario's inventory. Returns the output."""
    CHANGES.write_text(yaml.safe_dump(variables))
    return run("ansible-playbook", "playbooks/load_balancers.yml", "--diff", *options, exit_code=exit_code)


def changes(output: str) -> int:
    return sum(map(int, re.findall(r"changed=(\d+)", output)))


def wait_for_boot(host: str) -> None:
    states = "systemctl is-active haproxy bulkhead-acme.timer ssh || true"
    wait_until(lambda: shell(container(host), states).split() == ["active"] * 3, 120, f"{host} has booted")


def run_timer(*hosts: str) -> None:
    for host in hosts or ADDRESSES:
        on(host, "systemctl start bulkhead-acme.service")


def connect(address: str, name: str | None, root: str = "") -> ssl.SSLSocket:
    """Verifies the certificate only if there is a root."""
    context = ssl.create_default_context(cadata=root or None)
    if not root:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context.wrap_socket(socket.create_connection((address, 443), timeout=20), server_hostname=name)


def served(address: str, name: str | None, root: str = "") -> x509.Certificate:
    with connect(address, name, root) as connection:
        return x509.load_der_x509_certificate(connection.getpeercert(binary_form=True) or b"")


def serials(name: str, ca: Pebble = PEBBLE) -> list[int]:
    """Of the certificates that the load balancers serve for a name, verified with the CA's root."""
    return [served(address, name, ca.root()).serial_number for address in ADDRESSES.values()]


def is_from_cluster_ca(name: str | None) -> bool:
    return all("Bulkhead" in served(address, name).issuer.rfc4514_string() for address in ADDRESSES.values())


def acme_findings() -> list[dict[str, Any]]:
    report = status()
    return [row for row in (*report["findings"], *report["notices"]) if row["code"].startswith("acme_")]
