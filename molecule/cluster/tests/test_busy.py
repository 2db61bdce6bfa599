"""Other users are unaffected by more requests than threads, and by a refused upload."""

import time
from collections.abc import Iterator
from http.client import HTTPSConnection
from typing import Any

import pytest
from breaking import connections, environment, require_nothing_lost, status

from bulkhead.operations.commands.drills.load import KEPT, NEW, Client, Load
from bulkhead.status.facts import probe_hosts
from bulkhead.status.outside import client_context
from tests.scenario import only_long, wait_until

pytestmark = pytest.mark.step(name="deploys")

POOL = "web"
BUSY_SECONDS = 60
LONG_REQUEST = "/stream?seconds=2"
SHORT_REQUESTS = 200


@pytest.fixture
def never_down(inventory: Any) -> Iterator[None]:
    """Checks that no load balancer marks a server of the pool as down during the test."""
    started = time.monotonic()
    yield
    balancers = probe_hosts(environment(), connections, list(inventory.hosts("load_balancers")), patient=True)
    for name, node in balancers.items():
        assert node.haproxy is not None, name
        for server in node.haproxy.backend(f"pool_{POOL}").values():
            assert server.health == "up", f"{name}: {server}"
            assert server.seconds_in_state >= time.monotonic() - started - 1, f"{name}: {server}"


@only_long  # the scenario `gunicorn` has a busy pool
@pytest.mark.usefixtures("never_down")
def test_requests_queue_when_the_pool_is_saturated(inventory: Any, public_addresses: Any) -> None:
    pool = inventory.application["pools"][POOL]
    threads = len(inventory.hosts("app_servers")) * pool["workers"] * pool["threads"]
    addresses = tuple(vip.address for vip in public_addresses)
    patience = pool["queue_timeout_seconds"] + pool["timeout_seconds"]
    long = Load(
        inventory, [Client(KEPT, addresses, 0)] * 2 * threads, paths=[LONG_REQUEST], max_wait_seconds=patience
    )
    short = Load(
        inventory,
        [Client(NEW, addresses, BUSY_SECONDS / SHORT_REQUESTS)],
        paths=["/"],
        max_wait_seconds=patience,
    )
    with long:
        started = time.monotonic()
        wait_until(lambda: POOL in status().busy, BUSY_SECONDS, "bulkhead status reports the pool as busy")
        (message,) = [
            finding.what
            for finding in status().findings
            if (finding.code, finding.subject) == ("pool_saturated", POOL)
        ]
        with short:
            wait_until(lambda: short.requests >= SHORT_REQUESTS, 2 * BUSY_SECONDS, "the short requests")
        wait_until(
            lambda: time.monotonic() - started > BUSY_SECONDS, BUSY_SECONDS, "the end of the busy period"
        )
    slowest = max(sample.milliseconds for sample in short.samples) / 1000
    print(f"{message}\n{long.summary}\n{short.summary}; the slowest took {slowest:.1f} s")
    require_nothing_lost(short)
    require_nothing_lost(long)
    assert slowest <= pool["queue_timeout_seconds"]


def test_an_upload_that_is_refused_early_leaves_its_connection_usable(
    inventory: Any, public_addresses: Any
) -> None:
    address = public_addresses[0].address
    for _ in range(10):
        connection = HTTPSConnection(address, context=client_context(inventory), timeout=10)
        # A pool that does not store uploads: the application refuses this one before it has all of it.
        connection.request("POST", "/hg/nobody/nothing", body=bytes(2_000_000))
        refused = connection.getresponse()
        refused.read()
        assert 400 <= refused.status < 500
        connection.request("GET", "/hg/nobody/nothing")
        assert connection.getresponse().status < 500
        connection.close()
