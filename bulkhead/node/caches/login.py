"""Logs in to Valkey as the application, in its protocol RESP."""

from __future__ import annotations

import urllib.parse
from typing import Any

from bulkhead.node.probes.logins import connect, refusal


def cache_login(settings: dict[str, Any]) -> str | None:
    return refusal(cache_of_application, settings)


def cache_of_application(own: dict[str, str]) -> str | None:
    url, address = urllib.parse.urlsplit(own.get("CACHE_URL", "")), own["DATABASE_HOST"]
    if url.hostname != address or url.port is None:
        return None  # the application has no cache, or an external one
    with connect(address, url.port, own["DATABASE_SSLROOTCERT"]) as server:
        arguments = [
            urllib.parse.unquote(argument or "").encode() for argument in ("AUTH", url.username, url.password)
        ]
        server.sendall(
            b"*3\r\n" + b"".join(b"$%d\r\n%s\r\n" % (len(argument), argument) for argument in arguments)
        )
        reply = server.recv(1000).decode(errors="replace").strip()
        return reply[1:] if reply.startswith("-") else None
