"""Counts each request's database queries in Django, for the load balancers' log (docs/haproxy-log.md).

The totals travel in a response header, which the load balancers read and delete. Every response has it, after
the application's headers, so an application that repeats a client's text in a header cannot replace it.
"""

from __future__ import annotations

import functools
import sys
from time import perf_counter
from typing import Any

from bulkhead.node.application import error_log

HEADER = "X-Bulkhead-Queries"

_is_counting = False


def install() -> None:
    """Call it once in each worker, after the application is loaded."""
    global _is_counting
    if "django.db" not in sys.modules:
        return
    from django.db.backends.utils import CursorWrapper

    # Not connection.execute_wrapper(), which covers only one database in one thread.
    for name in ("execute", "executemany", "callproc"):
        setattr(CursorWrapper, name, _counted(getattr(CursorWrapper, name)))
    _is_counting = True


def _counted(execute: Any) -> Any:
    @functools.wraps(execute)
    def counted(*args: Any, **kwargs: Any) -> Any:
        started = perf_counter()
        try:
            return execute(*args, **kwargs)
        finally:
            seconds = perf_counter() - started
            if work := error_log.current.get():
                work.queries += 1
                work.query_seconds += seconds

    return counted


def _totals(work: error_log.Work) -> str:
    return f"{work.queries},{work.query_seconds * 1000:.0f}" if _is_counting else "-1,-1"


def wsgi(start_response: Any, work: error_log.Work) -> Any:
    """Returns a `start_response` that adds the header."""

    def start(status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Any:
        return start_response(status, [*headers, (HEADER, _totals(work))], exc_info)

    return start


def asgi(send: Any, work: error_log.Work) -> Any:
    """Returns a `send` that adds the header."""

    async def send_with_totals(message: dict[str, Any]) -> None:
        if message["type"] == "http.response.start":
            header = (HEADER.lower().encode(), _totals(work).encode())
            message = {**message, "headers": [*message.get("headers", ()), header]}
        await send(message)

    return send_with_totals
