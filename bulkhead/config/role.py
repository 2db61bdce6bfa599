"""Operator roles (ADR 58). BULKHEAD_ROLE only selects how the controller works; the hosts enforce a role."""

import os

from bulkhead.errors import SettingsError

VARIABLE = "BULKHEAD_ROLE"
ADMIN, VIEWER = "admin", "viewer"
ACCOUNT = "bulkhead-entry"  # restricted keys log in to it (role base)
VIEWER_COMMANDS = ("status", "logs", "releases", "ledger", "queues", "dashboard")


def is_viewer() -> bool:
    role = os.environ.get(VARIABLE) or ADMIN
    if role not in (ADMIN, VIEWER):
        raise SettingsError(f"{VARIABLE} must be {ADMIN} or {VIEWER}, not {role!r}.", hint="Correct it.")
    return role == VIEWER
