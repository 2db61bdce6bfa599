"""Other users are unaffected by more requests than threads, and by clients that send or read slowly."""

import contextlib
import socket
import ssl
import threading
import time
from collections.abc import Iterator
from http.client import HTTPSConnection
from typing import Any

import pytest
from breaking import PACE, connections, environment, require_nothing_lost, status

from bulkhead.operations.commands.drills.load import KEPT, NEW, Client, Load, everything
from bulkhead.status.facts import probe_hosts
from bulkhead.status.outside import client_context
from tests.scenario import only_long, only_soak, wait_until

pytestmark = pytest.mark.step(name="deploys")

POOL = "web"
BUSY_SECONDS = 60
LONG_REQUEST = "/stream?seconds=2"
SHORT_REQUESTS = 200
SLOW_CLIENTS = 50
UPLOAD_BYTES = 100_000  # more than a load balancer buffers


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
        inventory, [Client(KEPT, addresses, 0)] * 2 * threads, paths=[LONG_REQUEST], patience_seconds=patience
    )
    short = Load(
        inventory,
        [Client(NEW, addresses, BUSY_SECONDS / SHORT_REQUESTS)],
        paths=["/"],
        patience_seconds=patience,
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


@contextlib.contextmanager
def slow_clients(inventory: Any, address: str) -> Iterator[list[bytes]]:
    """Half of the clients upload and half read a large page, a few bytes per second.

    On exit the uploads are completed, and their responses are added to the list.
    """
    context, responses = client_context(inventory), []
    upload = f"POST /sign-in/ HTTP/1.1\r\nHost: {address}\r\nContent-Length: {UPLOAD_BYTES}\r\n\r\n"
    page = f"GET /page?kilobytes=8000 HTTP/1.1\r\nHost: {address}\r\n\r\n"

    def connect(request: str) -> ssl.SSLSocket:
        plain = socket.socket()
        plain.setsockopt(
            socket.SOL_SOCKET, socket.SO_RCVBUF, 4096
        )  # so that the kernel does not buffer the whole page
        plain.settimeout(30)
        plain.connect((address, 443))
        link = context.wrap_socket(plain, server_hostname=address)
        link.sendall(request.encode())
        return link

    senders = [connect(upload) for _ in range(SLOW_CLIENTS)]
    readers = [connect(page) for _ in range(SLOW_CLIENTS)]
    over = threading.Event()
    sent = 0

    def trickle() -> None:
        nonlocal sent
        while not over.wait(1):
            sent += 1
            for link in senders:
                link.sendall(b"x")
            for link in readers:
                link.recv(10)

    thread = threading.Thread(target=trickle, daemon=True)
    thread.start()
    try:
        yield responses
    finally:
        over.set()
        thread.join()
        for link in senders:
            link.sendall(b"x" * (UPLOAD_BYTES - sent))
        responses += [link.recv(1000) for link in senders]
        for link in senders + readers:
            link.close()


@only_soak  # the scenario `gunicorn` has slow clients
@pytest.mark.usefixtures("never_down")
def test_slow_clients_do_not_affect_other_requests(inventory: Any, public_addresses: Any) -> None:
    addresses = [vip.address for vip in public_addresses]
    with (
        slow_clients(inventory, addresses[0]) as responses,
        Load(inventory, everything(addresses, pace=PACE)) as load,
    ):
        wait_until(lambda: load.requests > 100, 60, "100 requests from other clients")
        assert status().busy == {}
    print(load.summary)
    require_nothing_lost(load)
    # The application refuses a form without a token once it has received the whole form.
    assert {response.split()[1] for response in responses} == {b"403"}
