"""Tries the HTTP-01 challenge before the CA does. A failure here counts against no rate limit."""

from __future__ import annotations

import secrets
import socket
import ssl
from collections.abc import Mapping

from bulkhead.node.acme.settings import Settings
from bulkhead.node.http_client import Connection, Response
from bulkhead.node.load_balancers.dns_lookup import resolve

HTTP_PORT, HTTPS_PORT = 80, 443
TIMEOUT_SECONDS = 5
MAX_ADDRESSES = 8
ENVIRONMENT_HEADER = "X-Bulkhead-Environment"  # templates/haproxy/acme.cfg.j2


def problem(settings: Settings, name: str) -> str:
    """Why the CA's request for the name would not reach this cluster, or nothing."""
    try:
        return verdict(_responses(settings, name))
    except socket.gaierror as error:
        return f"the name has no address in DNS ({error.strerror})"


def silent_addresses(settings: Settings, name: str) -> list[str]:
    """The name's addresses that do not respond, among those on which a validation depends."""
    try:
        responses = _responses(settings, name)
    except socket.gaierror:
        return []
    # Let's Encrypt falls back from IPv6 to IPv4, but never to a second address of the same family.
    decisive = [address for address in responses if ":" not in address] or list(responses)
    return [address for address in decisive if responses[address] is None]


def _responses(settings: Settings, name: str) -> dict[str, str | None]:
    return {address: request(settings, name, address) for address in sorted(resolve(name))[:MAX_ADDRESSES]}


def verdict(responses: Mapping[str, str | None]) -> str:
    """Evaluates the results of request(). A dead load balancer must not stop the others' renewals."""
    for address, error in responses.items():
        if error:
            return f"DNS points to {address}, which {error}"
    if responses and all(response is None for response in responses.values()):
        return f"DNS points to {', '.join(responses)}, where port {HTTP_PORT} does not respond"
    return ""


def request(settings: Settings, name: str, address: str) -> str | None:
    """What is wrong with an address's response to a challenge. Empty: nothing. None: there is no response."""
    token = secrets.token_urlsafe()
    path = f"/.well-known/acme-challenge/{token}"
    try:
        response = _get(address, name, path, tls=False)
        if response.headers["Location"] == f"https://{name}{path}":
            response = _get(address, name, path, tls=True)
    except OSError:
        return None
    if response.text.strip() != f"{token}.{settings.thumbprint}":
        if response.headers[ENVIRONMENT_HEADER]:
            return "is a load balancer with another acme_account_key"
        return f"is not this cluster (HTTP {response.status})"
    # A copy of production with the same secrets would pass the challenge, and use up production's limits.
    if response.headers.get(ENVIRONMENT_HEADER, settings.environment) != settings.environment:
        return "is another environment"
    return ""


def _get(address: str, name: str, path: str, *, tls: bool) -> Response:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # Like the CA, which follows such a redirect before there is a certificate.
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    port = HTTPS_PORT if tls else HTTP_PORT
    connection = Connection(address, port, seconds=TIMEOUT_SECONDS, tls=context if tls else None, name=name)
    return connection.fetch(path, {"Host": name, "User-Agent": "bulkhead-acme"}, max_bytes=1024)
