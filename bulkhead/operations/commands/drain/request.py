"""The arguments of `bulkhead drain` and `bulkhead undrain`."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class DrainRequest:
    host: str
    pool: str | None = None
    last: bool = False
    without_lock: str | None = None
    yes: bool = False
    dry_run: bool = False


def command_line(operation: str, request: DrainRequest) -> str:
    """Returns the command line for this host and pool. `operation` is drain or undrain."""
    return f"bulkhead {operation} {request.host}" + (f" --pool {request.pool}" if request.pool else "")
