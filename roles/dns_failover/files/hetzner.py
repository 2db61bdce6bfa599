#!/usr/bin/python3 -I
"""DNS driver for zones in the Hetzner Console. docs/network.md#dns-failover describes its arguments."""

import contextlib
import json
import os
import sys
import time
from ipaddress import ip_address
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import Request, urlopen

API = "https://api.hetzner.cloud/v1"
_ZONE_SECONDS = 600


def call(method: str, path: str, body: object = None) -> Any:
    headers = {
        "Authorization": f"Bearer {os.environ['HETZNER_API_TOKEN']}",
        "Content-Type": "application/json",
    }
    request = Request(API + path, json.dumps(body).encode() if body else None, headers, method=method)
    try:
        with urlopen(request, timeout=10) as response:
            return json.load(response)
    except HTTPError as error:
        sys.exit(f"HTTP {error.code}: {' '.join(error.read().decode(errors='replace').split())}")


def zone_of(name: str) -> Any:
    while "." in name:
        if zones := call("GET", f"/zones?{urlencode({'name': name})}")["zones"]:
            return {field: zones[0][field] for field in ("id", "name", "ttl")}
        name = name.partition(".")[2]
    sys.exit("the token's project has no zone with this name. Leave it out with dns_failover_names")


def _cached_zone_of(name: str) -> Any:
    """Otherwise most requests would be for zones. The cache expires, because a zone may be created again."""
    if "RUNTIME_DIRECTORY" not in os.environ:
        return zone_of(name)
    file = Path(os.environ["RUNTIME_DIRECTORY"], f"zone-{name}")
    with contextlib.suppress(OSError, ValueError):
        if 0 <= time.time() - file.stat().st_mtime < _ZONE_SECONDS:
            return json.loads(file.read_text())
    zone = zone_of(name)
    with contextlib.suppress(OSError):
        file.write_text(json.dumps(zone))
    return zone


def main(action: str, name: str, record_type: str, address: str = "", _ttl: str = "") -> None:
    zone = _cached_zone_of(name.removeprefix("*."))
    path, label = f"/zones/{zone['id']}/rrsets", name.removesuffix(zone["name"]).rstrip(".") or "@"
    rrsets = call("GET", f"{path}?{urlencode({'name': label, 'type': record_type})}")["rrsets"]
    records = rrsets[0]["records"] if rrsets else []
    if action == "list":
        for record in records:
            print(record["value"], rrsets[0]["ttl"] or zone["ttl"])
        return
    existing = [record for record in records if ip_address(record["value"]) == ip_address(address)]
    # Without a TTL, a new record gets that of its set.
    body = {"records": existing or [{"value": address}]}
    task = call("POST", f"{path}/{label}/{record_type}/actions/{action}_records", body)["action"]
    while task["status"] == "running":  # the caller has a deadline
        time.sleep(1)  # polling interval
        task = call("GET", f"/zones/actions/{task['id']}")["action"]
    if task["error"]:
        sys.exit(task["error"]["message"])


if __name__ == "__main__":
    main(*sys.argv[1:])
