"""Makes the site's A and AAAA records follow the load balancers' health (docs/network.md)."""

from __future__ import annotations

import ipaddress
import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from bulkhead.node.load_balancers.cloud import CloudError

Driver = Callable[[Sequence[str]], str]  # takes the script's arguments, and returns its output
Verdicts = Mapping[str, bool]  # whether it is healthy. One without a verdict keeps its state

# Providers limit their requests: Hetzner to one a second, on average.
REFRESH_SECONDS, RETRY_SECONDS = 60, 15
_RATE_LIMITED = "HTTP 429"


@dataclass
class _Attempt:
    ttls: dict[str, int]
    error: str = ""
    due_at: float = -math.inf


class Schedule:
    """When each record set is due, so that one that fails costs no requests for the others."""

    def __init__(self) -> None:
        self._attempts: dict[tuple[str, str], _Attempt] = {}
        self._rate_limit = _Attempt({})

    @property
    def due_at(self) -> float:
        return min((attempt.due_at for attempt in self._attempts.values()), default=-math.inf)

    @property
    def all_failed(self) -> bool:
        return all(attempt.error for attempt in self._attempts.values())

    def expire(self) -> None:
        """Makes every record set due, except during a rate limit."""
        self._attempts.clear()

    def run(self, record_set: tuple[str, str], action: Callable[[], dict[str, int]], now: float) -> _Attempt:
        """The result of the action, or its last one if it is not due."""
        last = self._attempts.get(record_set, _Attempt({}))
        if now < last.due_at:
            return last
        attempt = self._rate_limit
        if now >= attempt.due_at:
            attempt = _Attempt({}, due_at=now + REFRESH_SECONDS)
            try:
                attempt.ttls = action()
            except CloudError as error:
                attempt.error = str(error)
                if _RATE_LIMITED in attempt.error:
                    self._rate_limit = attempt
                elif not last.error:
                    attempt.due_at = now + RETRY_SECONDS
        self._attempts[record_set] = attempt
        return attempt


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
    driver: Driver,
    names: Sequence[str],
    addresses: Mapping[str, Sequence[str]],
    verdicts: Verdicts,
    schedule: Schedule | None = None,
    now: float = 0,
) -> dict[str, Any]:
    """Returns the `published` hosts (None if unknown), their longest `ttl`, and the first `error`."""
    schedule = schedule or Schedule()
    owners = {str(ipaddress.ip_address(address)): host for host in addresses for address in addresses[host]}
    published: set[tuple[str, int]] = set()
    errors = []
    for record_type, is_ipv6 in (("A", False), ("AAAA", True)):
        of_family = [address for address in owners if (":" in address) == is_ipv6]
        if not of_family:
            continue
        healthy = {address: verdicts.get(owners[address]) for address in of_family}
        for name in names:
            action = partial(update, driver, name, record_type, healthy)
            attempt = schedule.run((name, record_type), action, now)
            published.update(attempt.ttls.items())
            if attempt.error:  # the other names still fail over
                errors.append(f"{name}: {attempt.error}")
    if not published:
        errors.append(f"no record of {', '.join(names)} has the address of a load balancer")
    return {
        "published": None if errors else sorted({owners[address] for address, _ in published}),
        "ttl": max((ttl for _, ttl in published), default=0),
        "error": errors[0] if errors else "",
    }
