"""Shared by the probes that log in to a tier with the application's settings: only that verifies them.

Each returns the server's message for a refused login. Other parts report a server that does not respond.
"""

import socket
import ssl
from typing import Any

from bulkhead.node.application.service_environment import read as read_environment

ANSWER_SECONDS = 2.0


def environment(settings: dict[str, Any]) -> dict[str, str]:
    return read_environment(settings["environment_file"])


def connect(address: str, port: int, authority: str, hello: bytes = b"") -> ssl.SSLSocket:
    context = ssl.create_default_context(cafile=authority)
    # An operator's CA may lack extensions that Python's strict mode requires.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    plain = socket.create_connection((address, port), timeout=ANSWER_SECONDS)
    if hello:
        plain.sendall(hello)
        if plain.recv(1) != b"S":
            raise ConnectionError
    return context.wrap_socket(plain, server_hostname=address)


def exactly(server: ssl.SSLSocket, size: int) -> bytes:
    data = b""
    while len(data) < size:
        chunk = server.recv(size - len(data))
        if not chunk:
            raise ConnectionError
        data += chunk
    return data


def refusal(login: Any, settings: dict[str, Any]) -> str | None:
    """Why the server refuses this login; None if it accepts it or does not respond."""
    try:
        reason: str | None = login(environment(settings))
    except ssl.SSLCertVerificationError as error:
        return f"certificate: {error.verify_message}"
    except OSError:
        return None
    return reason
