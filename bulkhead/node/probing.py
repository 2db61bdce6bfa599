"""What the probes of all tiers share. Each part of a probe is a function that takes the settings.

Parts import HTTP and TLS themselves: that takes a third of the startup time, and many hosts need neither.
"""

from __future__ import annotations

import functools
import json
import threading
from types import SimpleNamespace
from typing import Any

from bulkhead.node.processes import capture

Settings = dict[str, Any]
LIMIT_SECONDS = 2.5  # for screens
LIMIT = SimpleNamespace(seconds=LIMIT_SECONDS)  # an operation that acts on the result raises it
TLS_LOCK = threading.Lock()  # so that parts share one context


class LoginError(RuntimeError):
    """A service rejects the password."""


def output(*command: str) -> str:
    """Returns a command's output. Raises its last error line if it fails."""
    result = capture(command, timeout=LIMIT.seconds)
    if result.returncode:
        errors = result.stderr.strip().splitlines() or [f"exited with code {result.returncode}"]
        raise RuntimeError(f"{command[0]}: {errors[-1]}")
    return result.stdout


@functools.cache
def tls_context() -> Any:
    from bulkhead.node.tls import client_context

    return client_context()


def fetch(
    settings: Settings,
    port: int,
    path: str,
    body: str | None = None,
    headers: dict[str, str] | None = None,
    share: float = 1.0,
) -> bytes:
    """The response of a service on this host. The request uses the host's own certificate."""
    from bulkhead.node.http_client import Connection

    with TLS_LOCK:
        context = tls_context()
    limit = LIMIT.seconds * share
    connection = Connection(settings["node_address"], port, seconds=limit, tls=context)
    try:
        response = connection.fetch(path, headers, body)
    except TimeoutError:
        raise RuntimeError(f"no response within {limit:g} s") from None
    if response.status == 401:
        raise LoginError(f"port {port} rejects this user's password")
    return response.body


def fetch_json(settings: Settings, port: int, path: str, body: str | None = None) -> Any:
    return json.loads(fetch(settings, port, path, body))
