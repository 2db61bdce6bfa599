"""Checks the readiness of a pool's instance over its private socket, before it receives traffic."""

from __future__ import annotations

from typing import Any

from bulkhead.node.application.health import ANY_PAGE, host_header, is_final, problem
from bulkhead.node.errors import Refusal
from bulkhead.node.http_client import Connection


def check(role: dict[str, Any], path: str) -> tuple[bool, str]:
    """Whether it is ready, and why not. Raises Refusal if it will never be."""
    stated = role["ready_path"]  # empty if the application has none
    ready_path = stated or ANY_PAGE
    host = host_header(role.get("check_host", "localhost"))
    headers = {"Host": host, "X-Forwarded-Proto": "https"}  # as the load balancers send it
    try:
        response = Connection(path, seconds=10).fetch(ready_path, headers, max_bytes=2000)
    except OSError as error:
        return False, f"{path} does not respond: {error}"
    reason = problem(
        response.status,
        ready_path,
        host,
        stated=bool(stated),
        location=response.headers.get("Location"),
        text=response.text,
    )
    if reason and is_final(response.status):
        raise Refusal(f"the release is refused: {reason}")
    return not reason, reason
