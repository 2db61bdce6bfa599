"""Interprets HAProxy's log (docs/haproxy-log.md), so that deploys, `status`, alerts and `logs` agree."""

from __future__ import annotations

import json
from typing import Any

IDENTIFIER = "haproxy-log"
NAMESPACE = "requests"  # of the journal
POOL = "pool_"
# For journalctl's --grep: a fast filter before has_failed(). It also passes HAProxy's own messages.
FAILED = r'^[^{]|"status": ?5|"termination": ?"[SsPRIDUK]'


def parse(message: object) -> dict[str, Any] | None:
    """The event in a log line. None for a plain-text message, or a line truncated when HAProxy's worker
    exited."""
    if not isinstance(message, str) or not message.startswith("{"):
        return None
    try:
        event: dict[str, Any] = json.loads(message)
    except ValueError:
        return None
    return event if "event" in event else None


def pool_of(event: dict[str, Any]) -> str:
    """The pool that the event's request or connection was routed to, or ""."""
    backend: str = event.get("backend") or ""
    return backend.removeprefix(POOL) if backend.startswith(POOL) else ""


def server_of(event: dict[str, Any]) -> str:
    server: str = event.get("server") or ""
    return "" if server.startswith("<") else server


def latency(event: dict[str, Any]) -> float:
    """How many milliseconds the client waited for the first byte of a response, or for a connection's start.

    Not until the last byte: how long a clone takes says nothing about the cluster.
    """
    last = "milliseconds_connect" if event["event"] == "connection" else "milliseconds_response"
    if event[last] < 0:
        return float(max(0, event["milliseconds_total"]))
    steps = ("milliseconds_held", "milliseconds_queue", "milliseconds_connect", "milliseconds_response")
    return float(sum(max(0, event.get(step, 0)) for step in steps))


def server_latency(event: dict[str, Any]) -> float:
    """Without the hold for a failover or a pause, which no release or path is to blame for."""
    held: int = max(0, event.get("milliseconds_held", 0))
    return max(0.0, latency(event) - held)


def is_slower(event: dict[str, Any], limit: int) -> bool:
    return event["event"] == "request" and latency(event) >= limit


def slower_pattern(limit: int) -> str:
    """For journalctl's --grep: a fast filter before is_slower(), by the first digit and the length."""
    digits = str(limit)
    return rf'"milliseconds_total": ?([{digits[0]}-9]|\d\d)\d{{{len(digits) - 1}}}'


def is_loss(termination: str) -> bool:
    """Whether HAProxy's termination state means a loss on the server side: by the server or its timeout (S,
    s), by HAProxy (P, R, I), or by an operator or a failed check (D, U, K). PR is a deliberate response of
    HAProxy."""
    return termination[:1] in ("S", "s", "P", "R", "I", "D", "U", "K") and termination != "PR"


def has_failed(event: dict[str, Any]) -> bool:
    """A TCP connection has failed only if it reached no server: servers also reset finished ones."""
    termination = event.get("termination", "")
    if event["event"] == "connection" and termination[1:] in ("D", "L", "-"):
        return False
    return event.get("status", -1) >= 500 or is_loss(termination)
