"""The errors of programs on hosts, and their exit codes."""

from __future__ import annotations

REFUSED = 3  # exit code: the program changed nothing, or undid its changes
BUSY = 75  # exit code: another run of this program is active on this host


class Refusal(Exception):
    """Exits the program with a message that gives the reason and a hint."""

    code = 1


class Busy(Refusal):
    """The caller may try again in a moment."""

    code = BUSY


class Forbidden(Refusal):
    """The role of the caller's key does not allow the command."""

    code = 76
    PREFIX = "bulkhead-entry: "
