"""The Gunicorn worker of WSGI pools: it gates releases, and stops hung requests.

Only a process can be killed, not a thread. If a request is still running when the request queue aborts it
after `timeout_seconds`, its process stops accepting connections and a replacement starts. The old process
exits when its other requests have finished.
"""

from __future__ import annotations

import os
import time
from dataclasses import dataclass
from select import POLLHUP, poll
from typing import Any

from gunicorn.workers.gthread import ThreadWorker

from bulkhead.node.application import error_log, health, query_count, task_signals
from bulkhead.node.application.release_gate import POLL_SECONDS, Gate, divide, require_hooks, retire

CONNECTION_HEADER = "X-BULKHEAD-CONNECTION"
CHECK_VARIABLE = "HTTP_X_BULKHEAD_CHECK"
PROBE_VARIABLE = "HTTP_X_BULKHEAD_PROBE"  # from a deploy (probes/pinned.py)

require_hooks(ThreadWorker, "set_accept_enabled", "wait_for_and_dispatch_events", "accept", "notify")
require_hooks(ThreadWorker, "handle", "handle_request", "_cap_keepalive")


def given_up(conn: Any) -> bool:
    """Whether the request queue has closed the connection."""
    poller = poll()
    try:
        poller.register(conn.sock, 0)
    except ValueError:  # its thread has just closed it
        return False
    return any(event & POLLHUP for _, event in poller.poll(0))


def naming_release(start_response: Any) -> Any:
    def start(status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Any:
        return start_response(status, [*headers, ("X-Bulkhead-Release", os.environ["RELEASE_ID"])], exc_info)

    return start


def with_cookies(cookies: health.Cookies, environ: dict[str, Any], start_response: Any) -> Any:
    def start(status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Any:
        cookies.update(int(status[:3]), headers)
        return start_response(status, headers, exc_info)

    if cookies.header:
        environ["HTTP_COOKIE"] = cookies.header
    return start


@dataclass
class Request:
    conn: Any
    # The timeout starts with the view. For a stream it restarts when the client disconnects, because the
    # stream notices that only at its next write.
    since: float
    work: error_log.Work
    is_streaming: bool = False


class ReleaseWorker(ThreadWorker):  # type: ignore[misc]  # Gunicorn is installed only in releases
    sockets: list[Any]
    wsgi: Any
    alive: bool

    def run(self) -> None:
        self.requests: dict[Any, Request] = {}  # by socket
        self.check_cookies = health.Cookies()
        self.application, self.wsgi = self.wsgi, self.call
        self.private, self.shared = divide(self.sockets)
        self.sockets, self.gate = self.private, Gate(self.log)
        error_log.install()
        query_count.install()
        task_signals.label_messages()
        super().run()

    def call(self, environ: dict[str, Any], start_response: Any) -> Any:
        request = self.requests[environ["gunicorn.socket"]]
        if environ.pop(PROBE_VARIABLE, None):
            start_response = naming_release(start_response)
        elif CHECK_VARIABLE in environ:
            start_response = with_cookies(self.check_cookies, environ, start_response)
        try:
            body = self.application(environ, query_count.wsgi(start_response, request.work))
        except Exception as error:
            error_log.report(error)
            raise
        request.since, request.is_streaming = time.monotonic(), True
        return body

    def notify(self) -> None:
        """Called at least once a second by the worker's loop, also while it is draining."""
        super().notify()
        if self.alive:
            self.follow_gate()
        self.abort_hung_requests()

    def follow_gate(self) -> None:
        sockets = self.private + self.shared if self.gate.update() else self.private
        if sockets != self.sockets:
            was_accepting = self._accepting
            self.set_accept_enabled(False)
            self.sockets = sockets
            self.set_accept_enabled(was_accepting)

    def wait_for_and_dispatch_events(self, timeout: float) -> None:
        super().wait_for_and_dispatch_events(POLL_SECONDS if self.gate.is_switching else timeout)

    def accept(self, listener: Any) -> None:
        self.follow_gate()  # it may have closed while this process waited
        if listener in self.sockets:
            super().accept(listener)

    def handle(self, conn: Any) -> Any:
        try:
            return super().handle(conn)
        finally:
            error_log.current.set(None)  # not earlier, because Gunicorn logs exceptions in handle()

    def handle_request(self, req: Any, conn: Any) -> Any:
        # The request arrived on a Unix socket, so HAProxy passes the client and server addresses.
        for header in [field for field in req.headers if field[0] == CONNECTION_HEADER]:
            req.headers.remove(header)
            peer, peer_port, address, port = header[1].split()
            conn.client, conn.server = (peer, peer_port), (address, port)
        title = error_log.request_title(req.method, req.path)
        request_id = next((value for name, value in req.headers if name == "X-REQUEST-ID"), "")
        work = error_log.Work(title, request_id)
        self.requests[conn.sock] = Request(conn, time.monotonic(), work)
        error_log.current.set(work)
        try:
            return super().handle_request(req, conn)
        except Exception as error:
            # From a streaming response. Gunicorn raises StopIteration for it after it has sent the headers.
            cause = error.__context__ if isinstance(error, StopIteration) else error
            if not isinstance(cause, ConnectionError):  # the client disconnected
                error_log.report(cause)
            raise
        finally:
            del self.requests[conn.sock]

    def abort_hung_requests(self) -> None:
        now, hung = time.monotonic(), []
        for request in list(self.requests.values()):
            if given_up(request.conn):
                if request.since < now - self.cfg.timeout:
                    hung.append(request.work.title)
            elif request.is_streaming:
                request.since = now
        if not hung:
            return
        only_hung = len(hung) == self.nr_conns
        if self.alive:
            self.log.error(
                "No response after %s s; exiting%s: %s",
                self.cfg.timeout,
                "" if only_hung else " after the other requests finish",
                ", ".join(hung),
            )
            self.alive = False
            if not only_hung:
                retire(self)
                return
        if only_hung:
            os._exit(0)  # an orderly exit would wait for the threads
