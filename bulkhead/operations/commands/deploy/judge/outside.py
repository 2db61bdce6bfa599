"""The external check: verifies that every server serves the new release through the public addresses."""

from __future__ import annotations

import http.client
import ssl
import time
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from operator import not_

from bulkhead.cluster.waiting import poll_until
from bulkhead.config.description.application import Application
from bulkhead.config.inventory import Inventory
from bulkhead.errors import FailedError
from bulkhead.node.application import health
from bulkhead.operations.commands.deploy.judge.background import in_background
from bulkhead.operations.commands.deploy.plan import DeployPlan
from bulkhead.operations.releases.store.local import RELEASE_ID
from bulkhead.status.outside import Connection, ask, client_context, operator_headers, public_name

DEADLINE_SECONDS = 60
# The load balancer picks the server, amid users' requests, so reaching many servers takes longer.
DEADLINE_SECONDS_PER_NODE = 2
POLL_SECONDS = 0.25
PROBES_AT_ONCE = 5  # sshd allows ten sessions on a connection
NEXT_SECONDS = 0.05  # after a healthy response; short, because there may be hundreds of servers


@dataclass(frozen=True)
class Page:
    """A response from a public address. `problem` is empty if it is healthy."""

    status: int
    problem: str
    server: str = ""  # this and `release` come from response headers, and are empty without them
    release: str = ""


def prove(
    inventory: Inventory,
    application: Application,
    plan: DeployPlan,
    say: Callable[[str], None],
    probe: Callable[[str, str], list[str]] | None = None,
) -> None:
    """Sends requests to each public address until every server has responded with the new release.

    If the application's headers do not name the server, `probe` verifies each one from a load balancer.
    """
    public = _addresses(inventory, say)
    if not public:
        say("Skipped the external check: the inventory has no public address.")
        return
    context = client_context(inventory)
    servers = {name for name, node in plan.nodes.items() if node.has_pools and name not in plan.held}
    deadline = DEADLINE_SECONDS + DEADLINE_SECONDS_PER_NODE * len(servers)
    is_anonymous = False
    for address in public:
        releases: dict[str, str] = {}
        last_result = "no response"
        expires = time.monotonic() + deadline
        while not servers <= {name for name, release in releases.items() if release == plan.target.id}:
            if time.monotonic() > expires:
                missing = sorted(name for name in servers if releases.get(name) != plan.target.id)
                raise FailedError(
                    f"Not every server responded with release {plan.target.id} through {address} within "
                    f"{deadline} s. Missing: {', '.join(missing)} ({last_result}).",
                    hint="All hosts are switched and ready. Check the load balancers: bulkhead status",
                )
            pause = POLL_SECONDS
            try:
                page = get(inventory, address, application.health.ready, context)
            except (OSError, http.client.HTTPException) as error:
                last_result = f"{type(error).__name__}: {error}"
            else:
                last_result = page.problem or f"the last status was {page.status}"
                if not page.problem and page.server not in plan.nodes:
                    is_anonymous = True
                    break
                if not page.problem:
                    releases[page.server] = page.release
                    pause = NEXT_SECONDS
            time.sleep(pause)  # not cluster/waiting.py, whose pauses are all the same
    if is_anonymous and probe:
        _probe_all(sorted(servers), plan.target.id, probe)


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
        except (OSError, http.client.HTTPException) as error:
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


def _probe_all(servers: list[str], release: str, probe: Callable[[str, str], list[str]]) -> None:
    with ThreadPoolExecutor(PROBES_AT_ONCE) as threads:
        results = dict(zip(servers, threads.map(lambda host: probe(host, release), servers), strict=True))
    if failures := [f"\n  {host}: {'; '.join(problems)}" for host, problems in results.items() if problems]:
        raise FailedError(
            f"Not every server responded with release {release}:{''.join(failures)}",
            hint="All hosts are switched. Check them: bulkhead status",
        )


def _addresses(inventory: Inventory, say: Callable[[str], None]) -> list[str]:
    """Returns the addresses to check. A dead host's own address does not fail over, so it is skipped if
    others respond."""
    own = [address for address in inventory.own_addresses if address in inventory.public]
    dead = [address for address in own if ask(inventory, address).code is None]
    if len(dead) == len(own):
        return inventory.public_addresses
    for address in dead:
        say(f"{address.owner} does not respond at {address.address}, so that address is not checked.")
    return [address.address for address in own if address not in dead]


def get(inventory: Inventory, address: str, ready: str | None, context: ssl.SSLContext) -> Page:
    """Sends a request as a browser would. `ready`: the application's health check path, if it has one."""
    name, path = public_name(inventory, address), ready or health.ANY_PAGE
    status, headers = _ask(Connection(address, name, context), path, operator_headers(inventory))
    problem = health.problem(
        status, path, health.host_header(name), stated=bool(ready), location=headers.get("Location")
    )
    release = headers.get("X-Release", "")
    if not RELEASE_ID.fullmatch(release):
        return Page(status, problem)  # an application's own header of this name
    return Page(status, problem, headers.get("X-Served-By", ""), release)


def _ask(connection: Connection, path: str, headers: dict[str, str]) -> tuple[int, http.client.HTTPMessage]:
    """Sends one request on a new connection."""
    try:
        headers = {**headers, "Host": health.host_header(connection.name), "Connection": "close"}
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        response.read()
        return response.status, response.headers
    finally:
        connection.close()
