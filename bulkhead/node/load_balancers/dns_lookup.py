"""Finds out whether DNS still sends clients to a load balancer."""

from __future__ import annotations

import ipaddress
import socket


def may_resolve_to(name: str, address: str) -> bool:
    """False only if the name resolves, and to other addresses."""
    try:
        published, own = resolve(name), resolve(address)
    except (OSError, UnicodeError):
        return True
    return not published or not published.isdisjoint(own)


def resolve(name: str) -> set[str]:
    addresses = {str(record[4][0]) for record in socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)}
    # /etc/hosts often maps the host's own name to loopback, which says nothing about DNS.
    return {address for address in addresses if not ipaddress.ip_address(address).is_loopback}
