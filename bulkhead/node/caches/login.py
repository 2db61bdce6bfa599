"""Logs in to Valkey as the application."""

from __future__ import annotations

import socket
from typing import Any
from urllib.parse import unquote, urlsplit

from bulkhead.node.caches.valkey import RefusedError, command, reply
from bulkhead.node.probes.logins import TIMEOUT_SECONDS, refusal
from bulkhead.node.tls import client_context


def cache_login(settings: dict[str, Any]) -> str | None:
    return refusal(_log_in, settings)


def _log_in(environment: dict[str, str]) -> str | None:
    url, address = urlsplit(environment.get("CACHE_URL", "")), environment["DATABASE_HOST"]
    if url.hostname != address or url.port is None:
        return None  # the application has no cache, or an external one
    context = client_context(environment["DATABASE_SSLROOTCERT"], identity=None)
    with (
        socket.create_connection((address, url.port), TIMEOUT_SECONDS) as plain,
        context.wrap_socket(plain, server_hostname=address) as server,
        server.makefile("rb") as replies,
    ):
        server.sendall(command(("AUTH", unquote(url.username or ""), unquote(url.password or ""))))
        try:
            reply(replies)
        except RefusedError as error:
            return str(error)
    return None
