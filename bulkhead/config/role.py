"""Operator roles (ADR 58). BULKHEAD_ROLE only selects how the controller works; the hosts enforce a role."""

import os

from bulkhead.errors import SettingsError

VARIABLE = "BULKHEAD_ROLE"
ADMIN, DEPLOYER, PREVIEWER, VIEWER = "admin", "deployer", "previewer", "viewer"
ACCOUNT = "bulkhead-entry"  # restricted keys log in to it (role base)
_READING = ("status", "logs", "releases", "ledger", "queues", "dashboard")
_PREVIEWS = ("previews", "preview.up", "preview.down")
COMMANDS = {
    VIEWER: (*_READING, "previews"),
    PREVIEWER: _PREVIEWS,
    DEPLOYER: (*_READING, "deploy", "rollback", *_PREVIEWS),
}


def current() -> str:
    role = os.environ.get(VARIABLE) or ADMIN
    if role not in (ADMIN, *COMMANDS):
        raise SettingsError(
            f"{VARIABLE} is {role!r}.", hint=f"Set it to {ADMIN}, {DEPLOYER}, {PREVIEWER} or {VIEWER}."
        )
    return role


def is_restricted() -> bool:
    """Whether the operator has no vault and no shell on the hosts."""
    return current() != ADMIN


def is_deployer() -> bool:
    return current() == DEPLOYER
