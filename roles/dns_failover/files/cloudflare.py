#!/usr/bin/python3 -I
"""DNS driver for Cloudflare. docs/network.md#dns-failover describes its arguments."""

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

API = "https://api.cloudflare.com/client/v4"
AUTOMATIC, AUTOMATIC_SECONDS = 1, 300  # a TTL, and what it stands for
_ZONE_SECONDS = 600


def call(method: str, path: str, body: object = None) -> Any:
    headers = {
        "Authorization": f"Bearer {os.environ['CLOUDFLARE_DNS_API_TOKEN']}",
        "Content-Type": "application/json",
    }
    request = Request(API + path, json.dumps(body).encode() if body else None, headers, method=method)
    try:
        with urlopen(request, timeout=10) as response:
            return json.load(response)
    except HTTPError as error:
        sys.exit(f"HTTP {error.code}: {' '.join(error.read().decode(errors='replace').split())}")


def zone_of(name: str) -> str:
    while "." in name:
        if zones := call("GET", f"/zones?{urlencode({'name': name})}")["result"]:
            return str(zones[0]["id"])
        name = name.partition(".")[2]
    sys.exit("the token has access to no zone with this name. Leave it out with dns_failover_names")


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
    path = f"/zones/{_cached_zone_of(name.removeprefix('*.'))}/dns_records"
    records = call("GET", f"{path}?{urlencode({'name.exact': name, 'type': record_type})}")["result"]
    if action == "add":
        # Like the other records: one that is not proxied would reveal the host's address.
        shared = {field: records[0][field] for field in ("name", "type", "ttl", "proxied")}
        call("POST", path, shared | {"content": address})
    for record in records:
        if action == "list":
            print(record["content"], AUTOMATIC_SECONDS if record["ttl"] == AUTOMATIC else record["ttl"])
        elif action == "remove" and ip_address(record["content"]) == ip_address(address):
            call("DELETE", f"{path}/{record['id']}")


if __name__ == "__main__":
    main(*sys.argv[1:])
