"""What `bulkhead status` reads on a load balancer."""

from __future__ import annotations

import json
import pathlib
import time
from typing import Any

from bulkhead.node.load_balancers.haproxy_socket import ADMIN_SOCKET, send_command
from bulkhead.node.probing import LIMIT, Settings, output

HOLD = pathlib.Path("/run/keepalived/hold")
DRAIN_MAP = pathlib.Path("/etc/haproxy/maps/drain.map")
TRAFFIC = pathlib.Path("/run/haproxy-meter/summary.json")
TRAFFIC_MAX_AGE_SECONDS = 60
DNS_STATE = pathlib.Path("/run/bulkhead-dns-failover/state.json")
ACME = pathlib.Path("/var/lib/bulkhead/acme.json")
ACME_MAX_AGE_SECONDS = 3 * 3600  # a run with a slow DNS provider takes long


def addresses(_settings: Settings) -> list[str]:
    """The addresses assigned to this host. Skips lo, where an old owner keeps one for its
    connections."""
    links = json.loads(output("ip", "-json", "address", "show"))
    return [
        entry["local"]
        for link in links
        if link["ifname"] != "lo"
        for entry in link.get("addr_info", [])
        if "local" in entry
    ]


def acme(_settings: Settings) -> dict[str, dict[str, Any]]:
    """The state of each public name's certificate (acme/install.py)."""
    if not ACME.exists():
        return {}
    report = json.loads(ACME.read_text())
    names: dict[str, dict[str, Any]] = report["names"]
    if time.time() - report["written_at"] > ACME_MAX_AGE_SECONDS:
        error = "bulkhead-acme.timer is not running"
        for state in names.values():
            state.update(
                cause="timer", error=error, failing_since=state["failing_since"] or report["written_at"]
            )
    return names


def haproxy(_settings: Settings) -> dict[str, str]:
    commands = ("show info", "show stat", "show servers state")
    return {command: send_command(ADMIN_SOCKET, command, LIMIT.seconds) for command in commands}


def alive(_settings: Settings) -> int:
    """Repeats keepalived's check that HAProxy responds. Returns the HTTP status."""
    from bulkhead.node.http_client import Connection

    return Connection("127.0.0.1", 8405, seconds=LIMIT.seconds).fetch("/alive").status


def traffic(_settings: Settings) -> Any:
    """The last minutes of each pool's requests (load_balancers/haproxy_meter.py)."""
    if not TRAFFIC.exists():
        raise RuntimeError("haproxy-meter.service is not running")
    summary = json.loads(TRAFFIC.read_text())
    if time.time() - summary["at"] > TRAFFIC_MAX_AGE_SECONDS:
        raise RuntimeError("haproxy-meter.service has stalled")
    return summary["pools"]


def public_drained(_settings: Settings) -> bool:
    """Whether the health URL fails on purpose (load_balancers/haproxy_drain.py)."""
    return DRAIN_MAP.exists() and bool(DRAIN_MAP.read_text().strip())


def maintenance_mode(settings: Settings) -> bool:
    """Whether users get the maintenance page (load_balancers/haproxy_maintenance.py)."""
    file = DRAIN_MAP.with_name(f"maintenance{settings.get('suffix', '')}.map")
    return file.exists() and bool(file.read_text().strip())


def dns_failover(_settings: Settings) -> dict[str, Any]:
    """The state of the records (dns_records.reconcile). Empty if the service does not run."""
    return dict(json.loads(DNS_STATE.read_text())) if DNS_STATE.exists() else {}


def holds(_settings: Settings) -> list[str]:
    """Addresses that an operation keeps off this host."""
    return marked(HOLD)


def given_up(_settings: Settings) -> list[str]:
    """Addresses that the guard has released: a peer owns them, or no other host is reachable."""
    return marked(HOLD.parent / "yield")


def cloud(_settings: Settings) -> Any:
    """Where the cloud sends the packets of each address, as bulkhead-cloud-addresses knows it."""
    return json.loads(pathlib.Path("/run/bulkhead-cloud-addresses/state.json").read_text())


def marked(directory: pathlib.Path) -> list[str]:
    """The files that contain a number other than 0. keepalived treats each as a fault."""
    files = sorted(directory.iterdir()) if directory.is_dir() else []
    return [file.name for file in files if file.read_text().strip() not in ("", "0")]
