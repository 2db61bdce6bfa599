"""The external check: verifies that each public address serves the new release."""

import ssl
from collections.abc import Callable, Collection
from dataclasses import dataclass
from functools import partial
from operator import not_

from bulkhead.config.inventory import Inventory
from bulkhead.node.application import health
from bulkhead.node.waiting import poll_until
from bulkhead.operations.commands.deploy.verification.background import in_background
from bulkhead.operations.releases.store.local import RELEASE_ID
from bulkhead.status.outside import Connection, check_address, client_context, operator_headers, public_name

DEADLINE_SECONDS = 60
POLL_SECONDS = 0.25


@dataclass(frozen=True)
class Page:
    """A response from a public address. `problem` is empty if it is healthy."""

    status: int
    problem: str
    server: str = ""  # this and `release` come from response headers, and are empty without them
    release: str = ""


def check(
    inventory: Inventory,
    ready: str | None,
    servers: Collection[str],
    release: str,
    say: Callable[[str], None],
) -> list[str]:
    """Returns a problem for each public address that sends no healthy response before the deadline."""
    public = _addresses(inventory, say)
    if not public:
        say("Skipped the external check: the inventory has no public address.")
        return []
    context = client_context(inventory)

    def problem(address: str) -> str:
        try:
            page = get(inventory, address, ready, context)
        except OSError as error:
            return f"{type(error).__name__}: {error}"
        is_stale = page.server in servers and page.release != release
        return page.problem or (f"{page.server} responded with release {page.release}" if is_stale else "")

    def last_problem(address: str) -> str:
        return poll_until(
            partial(problem, address), not_, seconds=DEADLINE_SECONDS, poll_seconds=POLL_SECONDS
        )

    checks = {address: in_background(last_problem, address) for address in public}
    return [
        f"{address} failed the external check for {DEADLINE_SECONDS} s: {text}"
        for address, check in checks.items()
        if (text := check.result())
    ]


def _addresses(inventory: Inventory, say: Callable[[str], None]) -> list[str]:
    """Returns the addresses to check. A dead host's own address does not fail over, so it is skipped if
    others respond."""
    own = [address for address in inventory.own_addresses if address in inventory.public]
    dead = [address for address in own if check_address(inventory, address).code is None]
    if len(dead) == len(own):
        return inventory.public_addresses
    for address in dead:
        say(f"{address.owner} does not respond at {address.address}, so that address is not checked.")
    return [address.address for address in own if address not in dead]


def get(inventory: Inventory, address: str, ready: str | None, context: ssl.SSLContext) -> Page:
    """Sends a request as a browser would. `ready`: the application's health check path, if it has one."""
    name, path = public_name(inventory, address), ready or health.ANY_PAGE
    sent = {**operator_headers(inventory), "Host": health.host_header(name), "Connection": "close"}
    response = Connection(address, name, context).fetch(path, sent)
    status, headers = response.status, response.headers
    problem = health.problem(
        status, path, health.host_header(name), stated=bool(ready), location=headers.get("Location")
    )
    release = headers.get("X-Release", "")
    if not RELEASE_ID.fullmatch(release):
        return Page(status, problem)  # an application's own header of this name
    return Page(status, problem, headers.get("X-Served-By", ""), release)
