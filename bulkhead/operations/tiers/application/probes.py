"""Sends requests from a load balancer to one application server only (node/probes/pinned.py)."""

import json
import re
import threading
from collections.abc import Mapping, Sequence
from itertools import cycle, islice
from operator import not_
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Probe
from bulkhead.cluster.traffic import Request, unix_now
from bulkhead.config.description.application import Application
from bulkhead.config.inventory import Inventory
from bulkhead.errors import FailedError, HostError
from bulkhead.node.application import health
from bulkhead.node.load_balancers.browser import Page
from bulkhead.node.waiting import poll_until
from bulkhead.operations.releases.store.local import RELEASE_ID
from bulkhead.operations.tiers.app_servers.pools import ServerPool, pools_of
from bulkhead.status.outside import public_name, public_names

TIMEOUT_SECONDS = 60
VERIFY_SECONDS = 30
SMOKE_TEST_SECONDS = 20  # no request starts after this time
AT_ONCE = 5  # leaves sessions of the load balancer's SSH connection for reading its log
CRASHED = 425  # from a server's queue, for a request whose process died


class ServerProbes:
    """Thread-safe. Its methods raise FailedError if no load balancer can send the requests."""

    def __init__(self, inventory: Inventory, connections: Connections, application: Application) -> None:
        self._inventory, self._connections, self._ready = inventory, connections, application.health.ready
        self._pools = pools_of(application)
        self._balancers = list(inventory.hosts("load_balancers"))
        self._slots = threading.Semaphore(AT_ONCE)

    def probe(self, host: str, release: str) -> list[str]:
        """Requests each path of each pool once, and returns the problems in the responses."""
        requests = [(pool.port, path) for pool in self._pools for path in pool.paths]
        return self._problems(host, release, requests)

    def verify_release(self, host: str, release: str) -> list[str]:
        """Like probe(), with the readiness check only. It retries, because a busy server may reject one."""
        requests = [(pool.port, pool.paths[0]) for pool in self._pools if pool.paths]
        return poll_until(
            lambda: self._problems(host, release, requests), not_, seconds=VERIFY_SECONDS, poll_seconds=1
        )

    def smoke_test(self, host: str, pool: ServerPool, count: int) -> list[Request]:
        """Requests the pool's pages in turn. Sends fewer if they are slow."""
        pages = pool.paths[1:] or pool.paths
        requests = [(pool.port, page) for page in islice(cycle(pages), max(count, len(pages)))]
        rows = self._send(host, asks=requests, host=self._host_header(host), seconds=SMOKE_TEST_SECONDS)
        return [
            Request(unix_now(), "", pool.name, host, status or -1, milliseconds, status in (None, CRASHED))
            for _port, _path, status, milliseconds, *_ in rows
        ]

    def pages(self, host: str, ports: Mapping[str, int]) -> dict[str, Page]:
        """Loads each URL from the pool with that port, with its redirects."""
        rows = self._send(host, pages=ports, names=public_names(self._inventory))
        return {url: Page(*row) for url, row in rows.items()}

    def _problems(self, host: str, release: str, requests: Sequence[tuple[int, str]]) -> list[str]:
        name = self._host_header(host)
        rows = self._send(host, asks=requests, host=name)
        return [problem for row in rows if (problem := problem_in(row, self._ready, release, name))]

    def _host_header(self, host: str) -> str:
        address = next(iter(self._inventory.public_addresses), host)
        return health.host_header(public_name(self._inventory, address))

    def _send(self, server: str, /, **order: object) -> Any:
        order |= {"server": server, "address": self._inventory.host(server).node_address}
        problems: list[str] = []
        with self._slots:
            for lb in self._balancers:
                try:
                    return Probe("pinned").json(
                        self._connections, lb, json.dumps(order), seconds=TIMEOUT_SECONDS
                    )
                except HostError as error:
                    problems.append(error.message)
                    # Last from now on, because a dead one costs each probe its timeout.
                    self._balancers = [*(other for other in self._balancers if other is not lb), lb]
        raise FailedError(f"No load balancer could send a probe to {server}: {'; '.join(problems)}")


def problem_in(row: Sequence[Any], ready: str | None, release: str, host: str = "") -> str:
    """Returns the problem in a probe's response to a request for `host`, or ""."""
    _port, path, status, _milliseconds, served_by, text, *more = row
    title = re.search(r"<title>(.+?)</title>", text, re.DOTALL | re.IGNORECASE)
    text = " ".join((title[1] if title else text).split())
    if not isinstance(status, int):
        return f"{path}: {text}"
    if path == (ready or health.ANY_PAGE):
        location = more[0] if more else None
        problem = health.problem(status, path, host, stated=bool(ready), location=location, text=text)
    else:
        problem = f"{path} returned {status}: {text}" if status >= 500 else ""
    if problem:
        return problem
    # An application may use this header for something else.
    is_other_release = served_by != release and RELEASE_ID.fullmatch(served_by)
    return f"{path} was served by release {served_by}" if is_other_release else ""
