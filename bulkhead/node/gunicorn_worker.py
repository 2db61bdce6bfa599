"""The Gunicorn worker of WSGI pools: it gates releases, and ends requests that no client waits for.

Only a process can be killed, not a thread. If a request still runs when the request queue has given it up
after `timeout_seconds`, its process accepts nothing new and another one starts in its place. The old process
exits when its other requests have finished.
"""

from __future__ import annotations

import os
import selectors
import time
from select import POLLHUP, poll
from typing import Any

from gunicorn.workers.gthread import ThreadWorker

from bulkhead.node.release_gate import (
    divide,
    is_current,
    replace_retired,
    report_accepting,
    require_hooks,
    retire,
)

__all__ = ["ReleaseWorker", "replace_retired"]

CONNECTION_HEADER = "X-BULKHEAD-CONNECTION"

require_hooks(ThreadWorker, "set_accept_enabled", "accept", "notify", "handle_request", "_cap_keepalive")


def given_up(conn: Any) -> bool:
    """Whether the request queue has closed the connection."""
    look = poll()
    look.register(conn.sock, 0)
    return any(event & POLLHUP for _, event in look.poll(0))


class ReleaseWorker(ThreadWorker):  # type: ignore[misc]  # Gunicorn is in releases only
    sockets: list[Any]
    alive: bool

    def run(self) -> None:
        self.requests: dict[Any, tuple[float, str]] = {}  # by connection: when it began, and its path
        self.sockets, self.waiting = divide(self.sockets)
        super().run()

    def notify(self) -> None:
        """Called at least once a second by the worker's loop, also while it is draining."""
        super().notify()
        if self.waiting and self.alive and self._accepting and is_current():
            self.open_gate()
        self.end_hung_requests()

    def open_gate(self) -> None:
        opened, self.waiting = self.waiting, []
        for listener in opened:
            listener.setblocking(False)
            self.poller.register(listener, selectors.EVENT_READ, self.accept)
        self.sockets = self.sockets + opened
        report_accepting(self.log)

    def handle_request(self, req: Any, conn: Any) -> Any:
        # The request came by a local socket: HAProxy says which connection it arrived on.
        for header in [each for each in req.headers if each[0] == CONNECTION_HEADER]:
            req.headers.remove(header)
            peer, peer_port, address, port = header[1].split()
            conn.client, conn.server = (peer, peer_port), (address, port)
        self.requests[conn] = (time.monotonic(), f"{req.method} {req.path}")
        try:
            return super().handle_request(req, conn)
        finally:
            del self.requests[conn]

    def end_hung_requests(self) -> None:
        limit = time.monotonic() - self.cfg.timeout
        running = self.requests.copy()
        hung = [what for conn, (began, what) in running.items() if began < limit and given_up(conn)]
        if not hung:
            return
        alone = len(hung) == self.nr_conns
        if self.alive:
            self.log.error(
                "No answer after %s s, so this process ends%s: %s",
                self.cfg.timeout,
                "" if alone else " when its other requests have finished",
                ", ".join(hung),
            )
            self.alive = False
            if not alone:
                retire(self)
                return
        if alone:
            os._exit(0)  # an orderly exit would wait for the threads
