"""Runs on a load balancer: prints HAProxy's log of the pools since a journal cursor, in compact form.

The argument is JSON: {"cursor": a cursor or "", "ago": seconds, used without a cursor, "limit": lines}. With
"limit" 0 it only returns the cursor. The answer is JSON: {"cursor": ..., "truncated": ..., "now": seconds,
"lines": [[unix seconds, pool, server, status, milliseconds, termination], ...]}, all by this node's clock:
the caller's may differ. docs/haproxy-log.md describes the fields.
"""

import json
import subprocess
import sys
import time
from collections.abc import Generator
from typing import Any

POOL = "pool_"
READ_SECONDS = 8.0  # then it returns what it has, and the next reading continues
LIMIT_SECONDS = 20  # of a journalctl that hangs


def journal(*options: str) -> Generator[dict[str, Any], None, None]:
    """Entries as they come. Closing the generator ends journalctl."""
    # Low priority: this runs during a deploy, and must not slow down requests.
    command = ["nice", "-n", "10", "timeout", str(LIMIT_SECONDS), "journalctl", "--quiet", "--all"]
    command += ["--output=json", "--output-fields=MESSAGE", *options]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        # Both are pipes, which mypy cannot know.
        assert process.stdout is not None
        assert process.stderr is not None
        stopped = True
        try:
            for line in process.stdout:
                yield json.loads(line)
            stopped = False
        finally:
            if stopped:
                process.terminate()
        if process.wait():
            words = process.stderr.read().strip().splitlines() or [f"code {process.returncode}"]
            sys.exit(f"journalctl: {words[-1]}")


def milliseconds(event: dict[str, Any]) -> float:
    """How long the client waited for the server: for the first byte of an answer, or of a connection for
    its start. How long a clone takes says nothing about a release."""
    last = "milliseconds_connect" if event["event"] == "connection" else "milliseconds_response"
    if event[last] < 0:
        return float(max(0, event["milliseconds_total"]))
    steps = ("milliseconds_queue", "milliseconds_connect", "milliseconds_response")
    return float(sum(max(0, event.get(step, 0)) for step in steps))


def line_of(entry: dict[str, Any]) -> list[Any] | None:
    """The line of a request to a pool. The time is the journal's, which is its end: HAProxy's own is when
    the connection was accepted."""
    message = entry.get("MESSAGE")
    if not isinstance(message, str) or not message.startswith("{"):
        return None  # one of HAProxy's plain-text messages
    try:
        event = json.loads(message)
    except ValueError:
        return None  # cut in two when HAProxy's worker ended
    if event.get("event") not in ("request", "connection") or not event["backend"].startswith(POOL):
        return None
    server = "" if event["server"].startswith("<") else event["server"]
    return [
        int(entry["__REALTIME_TIMESTAMP"]) / 1e6,
        event["backend"].removeprefix(POOL),
        server,
        event.get("status", -1),
        milliseconds(event),
        event["termination"],
    ]


def main(cursor: str, ago: float, limit: int) -> dict[str, Any]:
    if not limit:
        # Use the journal's last entry, so that there is a cursor even before the first request.
        last = next(journal("--lines=1"), {"__CURSOR": ""})
        return {"cursor": last["__CURSOR"], "truncated": False, "lines": []}
    place = f"--after-cursor={cursor}" if cursor else f"--since=@{time.time() - ago:.6f}"
    lines: list[list[Any]] = []
    deadline = time.monotonic() + READ_SECONDS
    entries = journal("--identifier=haproxy-log", place)
    for number, entry in enumerate(entries, start=1):
        cursor = entry["__CURSOR"]
        line = line_of(entry)
        if line:
            lines.append(line)
        if number >= limit or time.monotonic() > deadline:
            entries.close()
            return {"cursor": cursor, "truncated": True, "lines": lines}
    return {"cursor": cursor, "truncated": False, "lines": lines}


if __name__ == "__main__":
    answer = main(**json.loads(sys.argv[1]))
    print(json.dumps({**answer, "now": time.time()}, separators=(",", ":")))
