"""Generates load on the cluster during an operation, and records the result of each request."""

import http.client
import itertools
import json
import math
import socket
import ssl
import struct
import threading
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

from bulkhead.config.inventory import Inventory
from bulkhead.node.application import health
from bulkhead.status.outside import Connection, client_context, has_ready_path, operator_headers, public_name

# Longer than any wait that a load balancer causes on purpose, such as in a server's queue.
REQUEST_SECONDS = 20.0
# A long response, which is in flight while a server drains or an address moves.
STREAM_SECONDS = 4
# The load stops after this time, even if nothing stops it.
LONGEST_SECONDS = 1800
# The most concurrent requests of one client. Each has a thread.
MOST_AT_ONCE = 256
# How much of an error response is reported.
BODY_BYTES = 200
# Requests alternate between the pools `web` and `api` of examples/forge.
PATHS = ("/", "/api/repositories")

NEW, KEPT, STREAM, WRITE, DATABASE = "new", "kept", "stream", "write", "database"
# These clients open a connection for each request, and do not wait for the previous response. Otherwise they
# would measure nothing while a request hangs.
OPENING = (NEW, DATABASE)

CUT = "cut"
POSTGRES_PORT = 5432
# PostgreSQL's SSLRequest message: its length, and the request code in place of a protocol version.
POSTGRES_TLS = struct.pack("!ii", 8, 80877103)


@dataclass(frozen=True)
class Client:
    """Sends a request every `every` seconds, to each of its addresses in turn."""

    kind: str
    addresses: tuple[str, ...]
    every: float
    # A keep-alive connection is closed after this time, as real clients do.
    lives: float = math.inf


@dataclass(frozen=True, slots=True)
class Sample:
    """A request and its result."""

    at: float  # unix seconds
    finished: float
    kind: str
    address: str
    error: str = ""  # "" for a successful response
    server: str = ""  # that responded
    release: str = ""
    broken: bool = False  # the connection was lost too
    detail: str = ""  # of an error response: its request ID and body

    @property
    def good(self) -> bool:
        return not self.error

    @property
    def milliseconds(self) -> float:
        return (self.finished - self.at) * 1000

    def __str__(self) -> str:
        stamp = time.strftime("%H:%M:%S", time.gmtime(self.at))
        parts = (self.error, f"after {self.finished - self.at:.1f} s", self.server, self.release, self.detail)
        return f"{stamp} {self.kind}: {' '.join(filter(None, parts))}"


def everything(addresses: Sequence[str], *, writes: bool = False, pace: float = 1.0) -> list[Client]:
    """Typical traffic for examples/forge: new and keep-alive connections, long responses, and writes.

    A pace of 1 is about 22 requests per second."""
    targets = tuple(addresses)
    return [
        Client(NEW, targets, 0.1 / pace),
        *[Client(KEPT, targets, 0.2 / pace)] * 2,
        Client(STREAM, targets, 0.1),  # one at a time
        *([Client(WRITE, targets, 0.5 / pace)] if writes else []),
    ]


def _error_detail(headers: http.client.HTTPMessage, body: bytes) -> str:
    """The ID for `bulkhead logs --request`, and the start of the body. That of an HTML page says nothing."""
    parts = [f"request {request_id!r}" for request_id in headers.get_all("X-Request-ID", [])]
    if body and headers.get_content_type() != "text/html":
        parts.append(repr(body[:BODY_BYTES].decode(errors="replace")))
    return " ".join(parts)


class Load:
    """with Load(inventory, everything(addresses)) as load: ...
    assert load.lost == 0, load.told
    """

    def __init__(
        self,
        inventory: Inventory,
        clients: Sequence[Client],
        *,
        token: str = "",  # of the API, for writes
        paths: Sequence[str] = PATHS,
        port: int = 443,
        max_wait_seconds: float = REQUEST_SECONDS,
        longest_seconds: float = LONGEST_SECONDS,
    ) -> None:
        self.asked: Counter[str] = Counter()  # by kind
        self.samples: list[Sample] = []
        self._inventory = inventory
        self._context: ssl.SSLContext = client_context(inventory)
        self._headers = operator_headers(inventory)
        self._token, self._paths, self._port, self._max_wait = token, paths, port, max_wait_seconds
        self._longest_seconds = longest_seconds
        self._stop = threading.Event()
        self._lock = threading.Lock()
        self._numbers = itertools.count()
        # All times come from the monotonic clock, because the wall clock may be stepped.
        self._zero = time.time() - time.monotonic()
        self._started = self._stopped = 0.0
        self._clients = clients
        self._slots = [threading.Semaphore(MOST_AT_ONCE) for _ in clients]
        self._threads = [
            threading.Thread(
                target=self._send_on_new_connections
                if client.kind in OPENING
                else self._send_on_kept_connection,
                # Spread over time, so that the clients do not all send at the same moment.
                args=(client, slots, min(client.every, 0.2) * number / len(clients)),
                daemon=True,
            )
            for number, (client, slots) in enumerate(zip(clients, self._slots, strict=True))
        ]

    def __enter__(self) -> Load:
        self._started = self.now()
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_error: object) -> None:
        """Waits for open requests. One that gets no response counts as lost."""
        self._stop.set()
        self._stopped = self.now()
        limit = time.monotonic() + self._max_wait + STREAM_SECONDS
        for thread in self._threads:
            thread.join(max(0.0, limit - time.monotonic()))
        for slots in self._slots:
            finished = sum(
                slots.acquire(timeout=max(0.0, limit - time.monotonic())) for _ in range(MOST_AT_ONCE)
            )
            for _ in range(MOST_AT_ONCE - finished):
                self._add_sample(
                    Sample(self._stopped, self.now(), "any", "", "incomplete response", broken=True)
                )

    def wanted(self) -> set[tuple[str, str]]:
        """Each kind of request with each of its addresses, except long responses, which take a while to
        finish."""
        return {
            (client.kind, address)
            for client in self._clients
            for address in client.addresses
            if client.kind != STREAM
        }

    @property
    def requests(self) -> int:
        return sum(self.asked.values())

    @property
    def losses(self) -> list[Sample]:
        with self._lock:
            return [sample for sample in self.samples if not sample.good]

    @property
    def lost(self) -> int:
        return len(self.losses)

    @property
    def releases(self) -> Counter[tuple[str, str]]:
        """Responses by server and release."""
        with self._lock:
            return Counter((sample.server, sample.release) for sample in self.samples if not sample.broken)

    @property
    def longest_gap(self) -> float:
        """The longest time between two successful responses to any client, in seconds."""
        until = self._stopped or self.now()  # no requests are sent after the stop, so later gaps do not count
        with self._lock:
            good = sorted(
                sample.finished for sample in self.samples if sample.good and sample.finished < until
            )
        return max(later - earlier for earlier, later in pairwise([self._started, *good, until]))

    @property
    def summary(self) -> str:
        """A multi-line summary."""
        kinds = ", ".join(f"{count} {kind}" for kind, count in sorted(self.asked.items()))
        lines = [
            f"load: {self.requests} requests ({kinds}), lost {self.lost}, "
            f"longest time without a response {self.longest_gap:.2f} s"
        ]
        lines += [
            f"  {server} {release}: {n} responses" for (server, release), n in sorted(self.releases.items())
        ]
        losses = [f"  LOST {loss}" for loss in self.losses[:20]]
        more = [f"  and {self.lost - 20} more"] if self.lost > 20 else []
        return "\n".join([*lines, *losses, *more])

    # --- clients ---

    def now(self) -> float:
        """The time on the clock of the samples."""
        return self._zero + time.monotonic()

    def _is_running(self) -> bool:
        return not self._stop.is_set() and self.now() - self._started < self._longest_seconds

    def _send_on_new_connections(self, client: Client, slots: threading.Semaphore, delay: float) -> None:
        self._stop.wait(delay)
        due = time.monotonic()
        while self._is_running():
            if slots.acquire(timeout=client.every):
                threading.Thread(target=self._send_once, args=(client, slots), daemon=True).start()
            # Missed requests are skipped. Catching up would cause a burst instead of a steady rate.
            due = max(due + client.every, time.monotonic())
            self._stop.wait(due - time.monotonic())

    def _send_once(self, client: Client, slots: threading.Semaphore) -> None:
        try:
            self._send(client, None)
        finally:
            slots.release()

    def _send_on_kept_connection(self, client: Client, _slots: threading.Semaphore, delay: float) -> None:
        self._stop.wait(delay)
        kept: Connection | None = None
        until = math.inf
        while self._is_running():
            started = time.monotonic()
            if kept is not None and started > until:
                kept.close()
                kept = None
            if kept is None:
                until = started + client.lives
            kept = self._send(client, kept)
            self._stop.wait(max(0.0, started + client.every - time.monotonic()))
        if kept is not None:
            kept.close()

    def _send(self, client: Client, kept: Connection | None) -> Connection | None:
        """Sends one request. Returns the connection if the next request can use it."""
        number, started = next(self._numbers), self.now()
        # A keep-alive connection already has its address.
        address = kept.host if kept is not None else client.addresses[number % len(client.addresses)]
        connection = kept
        problem = server = release = detail = ""
        broken = False
        with self._lock:
            self.asked[client.kind] += 1
        try:
            if client.kind == DATABASE:
                self._database(address)
            else:
                connection = kept or self._connection(address)
                problem, server, release, detail = self._request(connection, client.kind, number)
                broken = problem.startswith(CUT)
        # Any error that a client can get instead of a response.
        except (OSError, http.client.HTTPException) as error:
            problem, broken = f"{type(error).__name__}: {error}", True
        self._add_sample(
            Sample(started, self.now(), client.kind, address, problem, server, release, broken, detail)
        )
        if connection is not None and (broken or client.kind not in (KEPT, WRITE)):
            connection.close()
            return None
        return connection

    def _add_sample(self, sample: Sample) -> None:
        with self._lock:
            self.samples.append(sample)

    def _connection(self, address: str) -> Connection:
        name = public_name(self._inventory, address)
        return Connection(address, name, self._context, port=self._port, timeout_seconds=self._max_wait)

    def _request(self, connection: Connection, kind: str, number: int) -> tuple[str, str, str, str]:
        """Returns the response's error ("" if none), its server and release, and the error's detail."""
        expected = 200
        headers = {**self._headers, "Host": connection.name, "User-Agent": "bulkhead-load"}
        if kind == STREAM:
            connection.request("GET", f"/stream?seconds={STREAM_SECONDS}", headers=headers)
        elif kind == WRITE:
            # Not idempotent: HAProxy must not retry it on another server.
            expected = 201
            body = json.dumps({"name": f"load-{time.time_ns()}-{number}", "kind": "git"})
            headers |= {"Authorization": f"Bearer {self._token}", "Content-Type": "application/json"}
            connection.request("POST", "/api/repositories", body=body, headers=headers)
        else:
            connection.request("GET", self._paths[number % len(self._paths)], headers=headers)
        response = connection.getresponse()
        server, release = response.headers.get("X-Served-By", ""), response.headers.get("X-Release", "")
        content = response.read()
        if response.status != expected and not (
            kind not in (STREAM, WRITE) and self._accepts(response.status)
        ):
            return f"status {response.status}", server, release, _error_detail(response.headers, content)
        if kind == STREAM and not content.endswith(b"\nend\n"):
            return f"{CUT} after {len(content)} bytes", server, release, ""
        return "", server, release, ""

    def _accepts(self, status: int) -> bool:
        """Whether the status is acceptable from an application without a health check path."""
        if status == http.HTTPStatus.TOO_MANY_REQUESTS:  # a rate limit: the page was not served
            return False
        return not has_ready_path(self._inventory) and health.is_good(status, stated=False)

    def _database(self, address: str) -> None:
        """Opens a PostgreSQL connection as far as the TLS handshake. That needs a database host with a valid
        certificate; HAProxy alone could not complete it."""
        with socket.create_connection((address, POSTGRES_PORT), timeout=self._max_wait) as plain:
            plain.sendall(POSTGRES_TLS)
            if plain.recv(1) != b"S":
                raise ConnectionError("the database does not support TLS")
            self._context.wrap_socket(plain, server_hostname=address).close()
