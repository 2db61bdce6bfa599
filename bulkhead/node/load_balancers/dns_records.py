"""Makes the site's A and AAAA records follow the load balancers' health, through a driver (docs/dns.md)."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from bulkhead.node.load_balancers.cloud import CloudError

Driver = Callable[[Sequence[str]], str]  # takes the script's arguments, and returns its output
Verdicts = Mapping[str, bool]  # whether it is healthy. One without a verdict keeps its state


def read(driver: Driver, name: str, record_type: str) -> dict[str, int]:
    """The TTL of each address."""
    lines = driver(["list", name, record_type]).splitlines()
    try:
        rows = [line.split() for line in lines if line.strip()]
        return {str(ipaddress.ip_address(address)): int(ttl) for address, ttl in rows}
    except ValueError:
        raise CloudError("`list` must print one line for each record: ADDRESS TTL") from None


def update(driver: Driver, name: str, record_type: str, healthy: Mapping[str, bool | None]) -> dict[str, int]:
    """Updates one record set, and returns the TTLs of the managed addresses that are in it afterwards."""
    records = read(driver, name, record_type)
    if records.keys().isdisjoint(healthy):
        return {}  # the name points elsewhere: to a CDN, or to the old site before a cutover
    if missing := [address for address in healthy if healthy[address] and address not in records]:
        for address in missing:
            print(f"Adding {address} to {name}", flush=True)
            driver(["add", name, record_type, address, str(min(records.values()))])
        records = read(driver, name, record_type)
    failed = [address for address in records if healthy.get(address) is False]
    if failed and any(healthy.get(address) for address in records):
        for address in failed:
            print(f"Removing {address} from {name}", flush=True)
            driver(["remove", name, record_type, address])
        records = read(driver, name, record_type)
    if any(map(healthy.get, records)) or missing:
        for address, is_healthy in healthy.items():
            if is_healthy is not None and is_healthy != (address in records):
                raise CloudError(f"the change of {address} has not taken effect")
    return {address: ttl for address, ttl in records.items() if address in healthy}


def reconcile(
    driver: Driver, names: Sequence[str], addresses: Mapping[str, Sequence[str]], verdicts: Verdicts
) -> dict[str, Any]:
    """Returns the `published` hosts (None if unknown), their longest `ttl`, and the first `error`."""
    owners = {str(ipaddress.ip_address(address)): host for host in addresses for address in addresses[host]}
    published: set[tuple[str, int]] = set()
    errors = []
    for record_type, is_ipv6 in (("A", False), ("AAAA", True)):
        healthy = {
            address: verdicts.get(owners[address]) for address in owners if (":" in address) == is_ipv6
        }
        for name in names if healthy else ():
            try:
                published.update(update(driver, name, record_type, healthy).items())
            except CloudError as error:  # the other names still fail over
                errors.append(f"{name}: {error}")
    if not published:
        errors.append(f"no record of {', '.join(names)} has the address of a load balancer")
    return {
        "published": None if errors else sorted({owners[address] for address, _ in published}),
        "ttl": max((ttl for _, ttl in published), default=0),
        "error": errors[0] if errors else "",
    }
