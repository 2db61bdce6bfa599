"""The Gunicorn worker of ASGI pools: it gates releases, and moves websockets to the new release.

HAProxy (the request queue) opens a connection for each request. A process accepts as many as it has slots
for, so that a busy process leaves requests to the others.

Websockets and event streams are open for hours and mostly idle, so their requests bypass HAProxy's queue. Any
client can send such a request, so it waits for a slot here, and keeps it until the application has accepted
the websocket or started the stream.

HAProxy aborts a request after `timeout_seconds`, and the application sees a client disconnect. After the same
time again, Gunicorn cancels the request (asgi_disconnect_grace_period). If it is still running then, its
thread is hung, and only the exit of the process stops it.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any

from gunicorn.asgi.protocol import ASGIProtocol
from gunicorn.asgi.websocket import WebSocketDisconnected
from gunicorn.workers.gasgi import ASGIWorker

from bulkhead.node.application import error_log, health, query_count, task_signals
from bulkhead.node.application.release_gate import POLL_SECONDS, Gate, divide, require_hooks, retire

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Message, Receive, Send], Awaitable[None]]

# Set by the request queue (roles/gunicorn/templates/request-queue.cfg.j2).
CONNECTION_HEADER = b"x-bulkhead-connection"
STAYS_HEADER = b"x-bulkhead-stays-open"  # with the seconds that the request may wait
CHECK_HEADER = b"x-bulkhead-check"
PROBE_HEADER = b"x-bulkhead-probe"  # from a deploy (probes/pinned.py)

QUEUE_TIMEOUT = (
    b"HTTP/1.1 503 Service Unavailable\r\nX-Bulkhead-Reason: queue_timeout\r\n"
    b"Content-Length: 0\r\nConnection: close\r\n\r\n"
)

SERVICE_RESTART = 1012  # the close code after which clients reconnect
SPREAD_SECONDS = 5.0  # so that websocket clients do not all reconnect at once
PAUSE_SECONDS = 0.01
CANCEL_SECONDS = 5.0  # for the application's cleanup
LIFESPAN_SECONDS = 3.0  # of the drain deadline, for the application's shutdown

require_hooks(ASGIWorker, "notify", "_shutdown")
require_hooks(ASGIProtocol, "connection_lost")


class Slots:
    """Limits the requests that one process works on. Those that have passed HAProxy's queue come first."""

    def __init__(self, size: int) -> None:
        self.size = size
        self.holders: set[object] = set()
        self.queued: dict[object, asyncio.Future[None]] = {}
        self.unqueued: dict[object, asyncio.Future[None]] = {}

    async def acquire(self, holder: object, seconds: float | None) -> bool:
        """`seconds`: how long a request that skipped the queue may wait."""
        turn = asyncio.get_running_loop().create_future()
        (self.queued if seconds is None else self.unqueued)[holder] = turn
        self.assign()
        if not turn.done():
            await asyncio.wait([turn], timeout=seconds)
        return holder in self.holders

    def release(self, holder: object) -> None:
        """Frees the holder's slot, or cancels its wait."""
        self.holders.discard(holder)
        for waiting in (self.queued, self.unqueued):
            if holder in waiting:
                waiting.pop(holder).set_result(None)
        self.assign()

    def assign(self) -> None:
        # HAProxy limits the pool as a whole, so one process may get one queued request beyond its share.
        for waiting, limit in ((self.queued, self.size + 1), (self.unqueued, self.size)):
            while waiting and len(self.holders) < limit:
                holder = next(iter(waiting))
                self.holders.add(holder)
                waiting.pop(holder).set_result(None)


def starts_stream(message: Message) -> bool:
    if message["type"] != "http.response.start":
        return bool(message["type"] == "websocket.accept")
    return any(
        name.lower() == b"content-type" and value.lower().startswith(b"text/event-stream")
        for name, value in message.get("headers", ())
    )


def naming_release(send: Send) -> Send:
    async def named(message: Message) -> None:
        if message["type"] == "http.response.start":
            release = (b"x-bulkhead-release", os.environ["RELEASE_ID"].encode())
            message = {**message, "headers": [*message.get("headers", ()), release]}
        await send(message)

    return named


def with_cookies(cookies: health.Cookies, scope: Message, send: Send) -> Send:
    async def noted(message: Message) -> None:
        if message["type"] == "http.response.start":
            headers = message["headers"] = list(message.get("headers", ()))  # it may be an iterator
            decoded = ((name.decode("latin-1"), value.decode("latin-1")) for name, value in headers)
            cookies.update(message["status"], decoded)
        await send(message)

    if cookies.header:
        scope["headers"].append((b"cookie", cookies.header.encode("latin-1")))
    return noted


class Connection(ASGIProtocol):  # type: ignore[misc]  # Gunicorn is installed only in releases
    """A connection from the request queue, with one request or websocket."""

    app: Application

    def __init__(self, worker: ReleaseWorker) -> None:
        super().__init__(worker)
        self.application, self.app = self.app, self.call
        self.opening: asyncio.Task[Any] | None = None
        self.ending: asyncio.Task[None] | None = None
        self.websocket: Send | None = None  # once it is accepted
        self.calling = ""  # the request that the application works on
        self.lost: float | None = None  # when the other side closed the connection

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self.lost = time.monotonic()
        self.worker.free_place(self)
        if not self.calling:
            self.worker.slots.release(self)
        self.finish()

    def finish(self) -> None:
        if self.lost is not None and not self.calling:
            self.worker.connections.discard(self)

    async def call(self, scope: Message, receive: Receive, send: Send) -> None:
        """Runs the application."""
        headers = dict(scope["headers"])
        if CONNECTION_HEADER in headers:
            peer, peer_port, address, port = headers[CONNECTION_HEADER].decode().split()
            scope["client"], scope["server"] = (peer, int(peer_port)), (address, int(port))
        scope["headers"] = [
            header for header in scope["headers"] if header[0] not in (CONNECTION_HEADER, STAYS_HEADER)
        ]
        if PROBE_HEADER in headers:
            send = naming_release(send)
        elif CHECK_HEADER in headers:
            send = with_cookies(self.worker.check_cookies, scope, send)
        seconds = float(headers[STAYS_HEADER]) if STAYS_HEADER in headers else None
        if seconds is not None or scope["type"] == "websocket":
            self.worker.free_place(self)
            send = self.watched(send)
        try:
            if CHECK_HEADER in headers or await self.worker.slots.acquire(self, seconds):
                self.calling = error_log.request_title(scope.get("method", scope["type"]), scope["path"])
                request_id = headers.get(b"x-request-id", b"").decode("latin-1")
                work = error_log.Work(self.calling, request_id)
                error_log.current.set(work)  # in this connection's task
                await self.application(scope, receive, query_count.asgi(send, work))
            elif self.lost is None:
                self.transport.write(QUEUE_TIMEOUT)
                self.transport.close()
        except Exception as error:
            if self.lost is None and not isinstance(error, WebSocketDisconnected):
                error_log.report(error)
            raise
        finally:
            self.calling = ""
            self.worker.slots.release(self)
            self.finish()

    def watched(self, send: Send) -> Send:
        async def passed(message: Message) -> None:
            if self.ending is not None:
                raise WebSocketDisconnected("the websocket is closed: this release is stopping")
            if message["type"] == "http.response.start":
                message["headers"] = list(message.get("headers", ()))  # it may be an iterator
            await send(message)
            if starts_stream(message):
                self.worker.slots.release(self)
            if message["type"] == "websocket.accept":
                self.websocket = send
                if not self.worker.alive:
                    self.restart()

        return passed

    def restart(self) -> None:
        """Asks the websocket's client to reconnect. The application gets `websocket.disconnect`."""
        if self.websocket is not None and self.ending is None:
            close = self.websocket({"type": "websocket.close", "code": SERVICE_RESTART, "reason": "restart"})
            self.ending = asyncio.ensure_future(close)


class ReleaseWorker(ASGIWorker):  # type: ignore[misc]
    sockets: list[Any]
    alive: bool

    def run(self) -> None:
        self.sockets, self.shared = divide(self.sockets)
        for listener in self.shared:
            listener.setblocking(False)
        self.gate = Gate(self.log)
        self.next_poll: asyncio.TimerHandle | None = None
        self.accepting = False
        self.check_cookies = health.Cookies()
        self.connections: set[Connection] = set()
        self.requests: set[Connection] = set()  # new connections, and requests from the queue
        self.slots = Slots(self.worker_connections - 1)  # the other one is for health checks
        error_log.install()
        query_count.install()
        task_signals.label_messages()
        super().run()

    # --- requests ---

    def notify(self) -> None:
        """Called once a second, also while the worker is draining."""
        super().notify()
        self.poll_gate()
        self.abort_hung_requests()

    def poll_gate(self) -> None:
        self.follow_gate()
        if self.next_poll:
            self.next_poll.cancel()
        if self.gate.is_switching:
            self.next_poll = self.loop.call_later(POLL_SECONDS, self.poll_gate)

    def follow_gate(self) -> None:
        if self.alive:
            self.gate.update()
            self.listen()

    def listen(self) -> None:
        """Accepts connections while the gate is open and a request slot is free."""
        should_accept = self.alive and self.gate.is_open and len(self.requests) < self.worker_connections
        if should_accept == self.accepting:
            return
        self.accepting = should_accept
        for listener in self.shared:
            if should_accept:
                self.loop.add_reader(listener.fileno(), self.accept, listener)
            else:
                self.loop.remove_reader(listener.fileno())

    def accept(self, listener: Any) -> None:
        self.follow_gate()  # it may have closed while this process waited
        if not self.gate.is_open:
            return
        try:
            client_socket, _ = listener.accept()
        except (BlockingIOError, ConnectionAbortedError):
            return  # another process was faster
        except OSError as error:
            self.log.error("Cannot accept connections: %s. Exiting after the current requests", error)
            self.alive = False
            self.listen()
            return
        connection = Connection(self)
        self.connections.add(connection)
        self.requests.add(connection)
        self.listen()
        connection.opening = self.loop.create_task(
            self.loop.connect_accepted_socket(lambda: connection, client_socket)
        )

    def free_place(self, connection: Connection) -> None:
        self.requests.discard(connection)
        self.listen()

    def abort_hung_requests(self) -> None:
        hung = self.hung_requests()
        if not hung or not self.alive:
            return
        others = len(self.connections) > len(hung)
        self.log.error(
            "Requests hung for %s s after the client disconnected; exiting%s: %s",
            self.cfg.timeout,
            " after the other requests finish" if others else "",
            ", ".join(connection.calling for connection in hung),
        )
        if not others:
            os._exit(0)
        self.alive = False
        retire(self)

    def hung_requests(self) -> list[Connection]:
        limit = time.monotonic() - self.cfg.timeout - CANCEL_SECONDS
        return [
            connection
            for connection in self.connections
            if connection.lost is not None and connection.lost < limit
        ]

    # --- shutdown ---

    async def restart_websockets(self) -> None:
        websockets = [connection for connection in self.connections if connection.websocket is not None]
        for connection in websockets:
            connection.restart()
            await asyncio.sleep(min(PAUSE_SECONDS, SPREAD_SECONDS / len(websockets)))

    async def _shutdown(self) -> None:
        self.alive = False
        self.listen()
        self.restarting = self.loop.create_task(self.restart_websockets())
        deadline = self.loop.time() + max(1.0, self.cfg.graceful_timeout - LIFESPAN_SECONDS)
        while len(self.connections) > len(self.hung_requests()) and self.loop.time() < deadline:
            if self._quick_shutdown:
                break
            self.notify()
            await asyncio.sleep(POLL_SECONDS)
        for connection in self.connections:
            if connection.lost is None and connection.transport is not None:
                connection.transport.abort()
        await asyncio.sleep(0)  # the connections close in the event loop's next iteration
        await super()._shutdown()
        if self.connections:
            os._exit(0)  # an orderly exit would wait for hung threads
