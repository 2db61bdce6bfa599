"""Logins that a rotation has replaced, and that services may still have (docs/team.md#rotate-passwords)."""

import re
from collections.abc import Mapping
from typing import Any

from bulkhead.config.role import is_restricted
lazy from bulkhead.config.inventory import Host

# Both are also in inventories/shared/group_vars/all/logins.yml.
LOGIN_SUFFIX = "login_suffix"
PREVIOUS = "previous_passwords"  # by the secret's name with the suffix of its time


def previous_logins(previous: Mapping[str, Any] | None, secret: str, user: str) -> list[dict[str, str]]:
    """Name and password that a user had before each rotation, the latest first."""
    return [
        {"name": user + name.removeprefix(secret), "password": str(password)}
        for name, password in sorted((previous or {}).items(), key=lambda entry: (len(entry[0]), entry[0]))
        if password and re.fullmatch(rf"{secret}(_\d+)?", name)
    ][::-1]


def operator_logins(host: Host, secret: str) -> list[dict[str, str]]:
    """None for a restricted key, whose commands use the host's own logins."""
    return [] if is_restricted() else logins_of(host, secret, "operator")


def logins_of(host: Host, secret: str, user: str) -> list[dict[str, str]]:
    """The logins that operations try, in this order. The first one works only after a converge."""
    password = host.literal(secret)
    if not password:
        return []
    current = {"name": f"{user}{host.literal(LOGIN_SUFFIX) or ''}", "password": str(password)}
    return [current, *previous_logins(host.literal(PREVIOUS), secret, user)]
