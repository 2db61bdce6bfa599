"""The errors of `release` and their exit codes."""

from __future__ import annotations

BUSY = 75  # exit code: another run of this program is at work on this host


class Refusal(Exception):
    """Ends the program with one line for the operator."""

    code = 1


class Busy(Refusal):
    """The caller may try again in a moment."""

    code = BUSY
