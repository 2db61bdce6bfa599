"""Prints the outcomes of requests or tasks from this host's journal, in compact form.

The argument is JSON: {"identifier": of the entries, "cursor": a cursor or "", "ago": seconds, used without a
cursor, "limit": lines}. With "history": seconds, it reads that far back instead, newest first, and adds the
"failures" of requests between `ago` and "covered", the time from which the lines are complete.

The output is JSON: {"cursor": ..., "truncated": ..., "now": seconds, "lines": [...]}, all by this host's
clock: the caller's may differ. A line is [unix seconds, pool, server, status, milliseconds, termination]
(docs/haproxy-log.md), or [unix seconds, task, release, failed, seconds].
"""

import json
import subprocess
import sys
import time
from collections.abc import Generator
from contextlib import closing, suppress
from typing import Any

from bulkhead.node.load_balancers import request_log

READ_SECONDS = 8.0  # then it returns what it has, and the next reading continues
HISTORY_SECONDS = 2.0  # a deploy waits for this
MIN_ENTRIES = 100
LIMIT_SECONDS = 20  # of a journalctl that hangs

Line = list[Any]


def journal(identifier: str, *options: str) -> Generator[dict[str, Any], None, None]:
    """Entries as they come. Closing the generator stops journalctl."""
    # Low priority: this runs during a deploy, and must not slow down requests.
    command = ["nice", "-n", "10", "timeout", str(LIMIT_SECONDS), "journalctl", "--quiet", "--all"]
    command += [f"--identifier={identifier}", "--output=json", "--output-fields=MESSAGE", *options]
    if identifier == request_log.IDENTIFIER:
        command.append(f"--namespace={request_log.NAMESPACE}")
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
        # With --grep, exit code 1 without a message means that nothing matched.
        errors = process.stderr.read().strip().splitlines()
        if process.wait() and (errors or process.returncode != 1):
            sys.exit(f"journalctl: {errors[-1] if errors else f'code {process.returncode}'}")


def request_of(message: Any) -> Line | None:
    event = request_log.parse(message)
    if event is None or not (pool := request_log.pool_of(event)):
        return None
    server, status = request_log.server_of(event), event.get("status", -1)
    return [pool, server, status, request_log.server_latency(event), event["termination"]]


def task_of(message: Any) -> Line | None:
    """Any program of the host can write such an entry, so it may be malformed."""
    with suppress(TypeError, ValueError, KeyError):
        task = json.loads(message)
        return [str(task["task"]), str(task["release"]), bool(task["failed"]), float(task["seconds"])]
    return None


def collect(identifier: str, options: list[str], limit: int, seconds: float) -> dict[str, Any]:
    """The time of a line is the journal's, which is its end. The cursor is that of the newest entry."""
    parse = request_of if identifier == request_log.IDENTIFIER else task_of
    lines: list[Line] = []
    cursor, deadline = "", time.monotonic() + seconds
    with closing(journal(identifier, *options)) as entries:
        for number, entry in enumerate(entries, start=1):
            if number == 1 or "--reverse" not in options:
                cursor = entry["__CURSOR"]
            if line := parse(entry.get("MESSAGE")):
                lines.append([int(entry["__REALTIME_TIMESTAMP"]) / 1e6, *line])
            # On a busy host, journalctl may need all the time to start. Its first entries then cost nothing.
            if number >= limit or (number >= MIN_ENTRIES and time.monotonic() > deadline):
                return {"cursor": cursor, "truncated": True, "lines": lines}
    return {"cursor": cursor, "truncated": False, "lines": lines}


def read(identifier: str, cursor: str, ago: float, limit: int) -> dict[str, Any]:
    start = f"--after-cursor={cursor}" if cursor else f"--since=@{time.time() - ago:.6f}"
    result = collect(identifier, [start], limit, READ_SECONDS)
    return result | {"cursor": result["cursor"] or cursor}


def read_back(identifier: str, history: float, ago: float, limit: int) -> dict[str, Any]:
    now = time.time()
    since, covered = now - ago, now - history
    result = collect(identifier, ["--reverse", f"--since=@{covered:.6f}"], limit, HISTORY_SECONDS)
    if result["truncated"] and result["lines"]:
        covered = result["lines"][-1][0]
    failures = []
    if since < covered and identifier == request_log.IDENTIFIER:
        period = [f"--since=@{since:.6f}", f"--until=@{covered - 1e-6:.6f}"]
        failures = collect(identifier, [*period, f"--grep={request_log.FAILED}"], limit, READ_SECONDS)[
            "lines"
        ]
    return result | {"truncated": False, "covered": covered, "failures": failures}


def main(_request: object) -> None:
    send(json.loads(sys.argv[1]))


def send(query: dict[str, Any]) -> None:
    result = read_back(**query) if "history" in query else read(**query)
    print(json.dumps({**result, "now": time.time()}, separators=(",", ":")))
