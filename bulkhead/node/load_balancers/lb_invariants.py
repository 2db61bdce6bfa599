"""Checks the virtual IPs from this load balancer: lb-invariants FILE

Writes FILE in Prometheus's text format, and changes nothing else. `bulkhead lb.invariants` checks the
whole cluster; this is what one host can check by itself, every minute.
"""

from __future__ import annotations

import hashlib
import ipaddress
import json
import socket
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from bulkhead.node.files import replace
from bulkhead.node.load_balancers.arp import PROTOCOL, REPLY, hardware_address, request
from bulkhead.node.load_balancers.cloud_addresses import STATE
from bulkhead.node.load_balancers.hand_over import report as report_of_host
from bulkhead.node.processes import capture

SETTINGS = Path("/etc/keepalived/address-guard.json")
USERS = "users.cfg"
COMMAND_SECONDS = 30
LEAST_DAYS = 1
TRIES, TRY_SECONDS = 3, 0.2


def own_addresses(interface: str) -> set[str]:
    output = capture(
        ["ip", "-json", "address", "show", "dev", interface], timeout=COMMAND_SECONDS, check=True
    ).stdout
    return {entry["local"] for link in json.loads(output) for entry in link.get("addr_info", [])}


def others(address: str, interface: str) -> set[bytes]:
    """Hardware addresses of other hosts that reply to ARP for an address. The probe has no sender address, so
    it changes no neighbour's ARP cache (RFC 5227)."""
    target, own = ipaddress.IPv4Address(address).packed, hardware_address(interface)
    probe = request(own, bytes(4), target)
    responders: set[bytes] = set()
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(PROTOCOL)) as raw_socket:
        raw_socket.bind((interface, PROTOCOL))
        for _ in range(TRIES):
            raw_socket.send(probe)
            deadline = time.monotonic() + TRY_SECONDS
            while (remaining := deadline - time.monotonic()) > 0:
                raw_socket.settimeout(remaining)
                try:
                    frame = raw_socket.recv(2048)
                except TimeoutError:
                    break
                if is_reply_for(frame, target):
                    responders.add(frame[22:28])
    return responders - {own}


def is_reply_for(frame: bytes, wanted: bytes) -> bool:
    return len(frame) >= 42 and frame[20:22] == REPLY.to_bytes(2, "big") and frame[28:32] == wanted


def in_cloud(settings: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """The state of the addresses that a cloud moves: its network does not forward ARP requests."""
    if not settings.get("cloud"):
        return {}
    try:
        known: dict[str, dict[str, Any]] = json.loads(STATE.read_text())
    except FileNotFoundError:  # bulkhead-cloud-addresses is not running
        known = {}
    return {name: known.get(name, {"owners": 0, "owner": True, "here": None}) for name in settings["cloud"]}


def owners(settings: Mapping[str, Any]) -> dict[tuple[str, str], int]:
    """The number of hosts that own each IPv4 address, by name and address."""
    counts, cloud = {}, in_cloud(settings)
    for vip in settings["addresses"]:
        target = ipaddress.ip_interface(vip["address"]).ip
        if vip["name"] in cloud:
            counts[vip["name"], str(target)] = int(cloud[vip["name"]]["owners"])
        elif target.version == 4:
            here = str(target) in own_addresses(vip["interface"])
            counts[vip["name"], str(target)] = here + len(others(str(target), vip["interface"]))
    return counts


def metrics(
    counts: Mapping[tuple[str, str], int],
    report: Mapping[str, Any],
    now: float,
    misplaced: Mapping[str, int] | None = None,
) -> str:
    # Anybody can read metrics, so the digest leaves out the file with passwords.
    files = {file: sha for file, sha in report["configuration"].items() if Path(file).name != USERS}
    digest = hashlib.sha256(json.dumps(files, sort_keys=True).encode()).hexdigest()[:16]
    days = report["certificates"]
    broken = (
        sum(count != 1 for count in counts.values())
        + len(report["missing"])
        + sum(remaining < LEAST_DAYS for remaining in days.values())
        + sum((misplaced or {}).values())
    )
    table: list[tuple[str, str, list[tuple[dict[str, str], float]]]] = [
        (
            "bulkhead_virtual_address_owners",
            "Load balancers that own the address. Should be 1.",
            [({"name": name, "address": address}, count) for (name, address), count in counts.items()],
        ),
        (
            "bulkhead_load_balancer_certificate_days",
            "Days until a certificate expires. Negative if it has expired.",
            [({"file": file}, remaining) for file, remaining in days.items()],
        ),
        (
            "bulkhead_load_balancer_hand_over_missing",
            "Missing rules and kernel settings that a planned failover needs.",
            [({}, len(report["missing"]))],
        ),
        (
            "bulkhead_load_balancer_configuration",
            "Always 1. The label is a digest of HAProxy's configuration, equal on all load balancers.",
            [({"digest": digest}, 1)],
        ),
        ("bulkhead_load_balancer_broken", "Violated invariants. Should be 0.", [({}, broken)]),
        ("bulkhead_load_balancer_looked_seconds", "Unix time of this check.", [({}, round(now))]),
    ]
    if misplaced:
        help_text = "1 if this host owns the address but the cloud routes it elsewhere."
        samples = [({"name": name}, float(flag)) for name, flag in misplaced.items()]
        table.append(("bulkhead_cloud_address_misplaced", help_text, samples))
    lines = []
    for name, help_text, samples in table:
        lines += [f"# HELP {name} {help_text}", f"# TYPE {name} gauge"]
        lines += [f"{name}{labels(tags)} {value:g}" if value < 1e6 else f"{name}{labels(tags)} {value:.0f}"
                  for tags, value in samples]  # fmt: skip
    return "\n".join(lines) + "\n"


def labels(given: Mapping[str, str]) -> str:
    escaped = {key: value.replace("\\", "\\\\").replace('"', '\\"') for key, value in given.items()}
    return "{" + ",".join(f'{key}="{value}"' for key, value in escaped.items()) + "}" if given else ""


def main(arguments: list[str]) -> int:
    if len(arguments) != 1:
        print(__doc__, file=sys.stderr)
        return 2
    settings = json.loads(SETTINGS.read_text())
    cloud = in_cloud(settings)
    misplaced = {name: int(state["owner"] and not state["here"]) for name, state in cloud.items()}
    replace(Path(arguments[0]), metrics(owners(settings), report_of_host(), time.time(), misplaced))
    return 0
