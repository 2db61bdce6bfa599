"""Runs on a load balancer: prints HAProxy's log of the pools since a journal cursor, in compact form.

The argument is JSON: {"cursor": a cursor or "", "ago": seconds, used without a cursor, "limit": lines}. With
"limit" 0 it only returns the cursor. The output is JSON: {"cursor": ..., "truncated": ..., "now": seconds,
"lines": [[unix seconds, pool, server, status, milliseconds, termination], ...]}, all by this host's clock:
the caller's may differ. docs/haproxy-log.md describes the fields.
"""

import json
import subprocess
import sys
import time
from collections.abc import Generator
from typing import Any

from bulkhead.node.load_balancers import request_log
from bulkhead.node.load_balancers.request_log import milliseconds

READ_SECONDS = 8.0  # then it returns what it has, and the next reading continues
LIMIT_SECONDS = 20  # of a journalctl that hangs


def journal(*options: str) -> Generator[dict[str, Any], None, None]:
    """Entries as they come. Closing the generator stops journalctl."""
    # Low priority: this runs during a deploy, and must not slow down requests.
    command = ["nice", "-n", "10", "timeout", str(LIMIT_SECONDS), "journalctl", "--quiet", "--all"]
    # With the plus, it also reads the main journal, where versions before 0.3 log requests.
    command += [f"--namespace=+{request_log.NAMESPACE}", "--output=json", "--output-fields=MESSAGE", *options]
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
            errors = process.stderr.read().strip().splitlines() or [f"code {process.returncode}"]
            sys.exit(f"journalctl: {errors[-1]}")


def line_of(entry: dict[str, Any]) -> list[Any] | None:
    """The line of a request to a pool. The time is the journal's, which is its end: HAProxy's own is when
    the connection was accepted."""
    event = request_log.parse(entry.get("MESSAGE"))
    if event is None or not (pool := request_log.pool_of(event)):
        return None
    return [
        int(entry["__REALTIME_TIMESTAMP"]) / 1e6,
        pool,
        request_log.server_of(event),
        event.get("status", -1),
        milliseconds(event),
        event["termination"],
    ]


def read(cursor: str, ago: float, limit: int) -> dict[str, Any]:
    if not limit:
        # Use the journal's last entry, so that there is a cursor even before the first request.
        last = next(journal("--lines=1"), {"__CURSOR": ""})
        return {"cursor": last["__CURSOR"], "truncated": False, "lines": []}
    start = f"--after-cursor={cursor}" if cursor else f"--since=@{time.time() - ago:.6f}"
    lines: list[list[Any]] = []
    deadline = time.monotonic() + READ_SECONDS
    entries = journal(f"--identifier={request_log.IDENTIFIER}", start)
    for number, entry in enumerate(entries, start=1):
        cursor = entry["__CURSOR"]
        line = line_of(entry)
        if line:
            lines.append(line)
        if number >= limit or time.monotonic() > deadline:
            entries.close()
            return {"cursor": cursor, "truncated": True, "lines": lines}
    return {"cursor": cursor, "truncated": False, "lines": lines}


def main(_request: object) -> None:
    result = read(**json.loads(sys.argv[1]))
    print(json.dumps({**result, "now": time.time()}, separators=(",", ":")))
