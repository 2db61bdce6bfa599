"""Runs on a host for `bulkhead logs`: prints the journal's entries that match a query, as JSON lines.

The lines are {"now": microseconds}, the entries, {"searched_since": microseconds} if the search timed out,
and {"complete": true}. With "follow", new entries come after that. {"heartbeat": true} can be anywhere.
"""

import fnmatch
import glob
import json
import os
import queue
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any

from bulkhead.node.application.error_log import OUTCOMES
from bulkhead.node.load_balancers import request_log

Entry = dict[str, Any]

SEARCH_SECONDS = 20.0
HEARTBEAT_SECONDS = 2.0
BURST_SECONDS = 0.2  # the lines of one traceback are closer together
BURST_LINES = 500
ERROR = 3  # syslog's priority
FIELDS = (
    "MESSAGE,PRIORITY,SYSLOG_IDENTIFIER,UNIT,REQUEST_ID,TASK_ID,RELEASE_ID,"
    "_SYSTEMD_UNIT,_COMM,_STREAM_ID,_TRANSPORT"
)
# Most services write their level as text, and the journal records all of their lines as "info".
ERROR_TEXT = re.compile(
    r"\b(?:ERROR|CRITICAL|FATAL|PANIC|ALERT)\b|\[(?:error|crit|critical|alert|emerg)\]"
    r"|\blevel\W{1,4}(?:error|critical|fatal|panic)\b|^Traceback \(most recent"
)
TRACEBACK = "Traceback (most recent call last):"
# Every command of Bulkhead logs in and uses sudo, which would be most of the output.
LOGINS = re.compile(
    r"ssh\.service|systemd-logind\.service|session-.*\.scope|user(-runtime-dir)?[@-].*|run-user-.*"
)
_COPIES = "/var/log/journal-copy"  # role journal_upload
PRINT_LOCK = threading.Lock()


def emit(line: Entry) -> None:
    with PRINT_LOCK:
        try:
            print(json.dumps(line), flush=True)
        except BrokenPipeError:
            os.killpg(
                0, signal.SIGTERM
            )  # the controller has disconnected; journalctl would wait for its next entry


def entry_of(record: dict[str, Any]) -> Entry:
    def text(name: str) -> str:
        value = record.get(name) or ""
        if isinstance(value, list):  # the bytes of a value that is not printable, or several values
            return bytes(value).decode(errors="replace") if isinstance(value[0], int) else str(value[0])
        return str(value)

    # systemd's messages about a unit belong to that unit.
    unit = (text("_SYSTEMD_UNIT") == "init.scope" and text("UNIT")) or text("_SYSTEMD_UNIT")
    if text("SYSLOG_IDENTIFIER").startswith(OUTCOMES):
        unit = OUTCOMES
    message, priority = text("MESSAGE"), text("PRIORITY")
    entry: Entry = {
        "at": int(record["__REALTIME_TIMESTAMP"]),
        "unit": unit or text("SYSLOG_IDENTIFIER") or text("_COMM"),
        "priority": int(priority) if priority in tuple("01234567") else 6,
        "message": message,
        "request_id": text("REQUEST_ID"),
        "task_id": text("TASK_ID"),
        "release": text("RELEASE_ID"),
        "stream": text("_STREAM_ID"),
    }
    # The application's own level is known if the entry has its fields.
    has_level = bool(entry["release"])
    entry["error"] = entry["priority"] <= ERROR or (not has_level and bool(ERROR_TEXT.search(message)))
    if text("SYSLOG_IDENTIFIER") == request_log.IDENTIFIER:
        entry["unit"] = request_log.IDENTIFIER
        if event := request_log.parse(message):
            entry.update(request=event, request_id=event.get("request_id") or "")
            entry["error"] = request_log.has_failed(event)
        elif " is DOWN" in message or "no server available" in message:
            entry["error"] = True
    return entry


def read(options: list[str], deadline: float | None) -> Iterator[Entry | None]:
    """Entries as journalctl prints them, and None whenever it pauses. Raises TimeoutError at the deadline."""
    command = ["nice", "journalctl", "--quiet", "--all", "--output=json", f"--output-fields={FIELDS}"]
    process = subprocess.Popen([*command, *options], stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    lines: queue.Queue[bytes] = queue.Queue(maxsize=1000)

    def pump() -> None:
        for line in process.stdout or ():
            lines.put(line)
        lines.put(b"")

    threading.Thread(target=pump, daemon=True).start()
    try:
        while deadline is None or time.monotonic() < deadline:
            try:
                line = lines.get(timeout=BURST_SECONDS)
            except queue.Empty:
                yield None
                continue
            if not line:
                # With --grep, exit code 1 without a message means that nothing matched.
                reason = process.stderr.read().decode(errors="replace").strip() if process.stderr else ""
                if process.wait() and reason:
                    raise RuntimeError(f"journalctl: {reason.splitlines()[-1]}")
                return
            yield entry_of(json.loads(line))
        raise TimeoutError
    finally:
        process.kill()


def bursts(entries: Iterator[Entry | None]) -> Iterator[list[Entry]]:
    """Groups the entries that were written in quick succession. A group may be empty."""
    burst: list[Entry] = []
    try:
        for entry in entries:
            is_apart = entry is None or (burst and abs(entry["at"] - burst[-1]["at"]) > BURST_SECONDS * 1e6)
            if is_apart or len(burst) >= BURST_LINES:
                yield burst
                burst = []
            if entry is not None:
                burst.append(entry)
    except TimeoutError:
        yield burst
        raise
    yield burst


def join_tracebacks(burst: list[Entry]) -> list[Entry]:
    """Joins the lines of a traceback into one entry."""
    joined: list[Entry] = []
    unfinished: dict[str, Entry] = {}  # by stream
    for entry in burst:
        stream, message = entry.pop("stream"), entry["message"]
        if stream in unfinished:
            unfinished[stream]["message"] += f"\n{message}"
            if not message.startswith(" "):
                del unfinished[stream]  # the exception itself is the last line
            continue
        if stream and message == TRACEBACK:
            unfinished[stream] = entry
        joined.append(entry)
    return joined


def is_in_scope(entry: Entry, scope: dict[str, Any]) -> bool:
    """Whether the entry is of a limited viewer's applications, and matches their pattern."""
    if request := entry.get("request"):
        is_own = request_log.pool_of(request) in scope["pools"]
    else:
        is_own = entry["unit"].startswith(tuple(scope["units"]))
    flags = re.IGNORECASE if scope["grep"] == scope["grep"].lower() else 0  # as in journalctl
    return is_own and bool(re.search(scope["grep"], entry["message"], flags))


def matches(entry: Entry, query: dict[str, Any]) -> bool:
    unit, request = entry["unit"], entry.get("request")
    if "scope" in query and not is_in_scope(entry, query["scope"]):
        return False
    if unit == OUTCOMES or (query["errors"] and not entry["error"]):
        return False
    if query["slower_than"] and not (request and request_log.is_slower(request, query["slower_than"])):
        return False
    if query["request"]:
        return query["request"] in (entry["request_id"], entry["task_id"])
    if query["pool"] and unit == request_log.IDENTIFIER:
        pools = query["pool"].split(",")
        if request:
            return request_log.pool_of(request) in pools
        return bool(
            re.search(rf"\b{request_log.POOL}({'|'.join(map(re.escape, pools))})[/ ]", entry["message"])
        )
    if query["units"]:
        names = (unit, unit.rpartition(".")[0], unit.partition("@")[0])
        return any(fnmatch.filter(names, pattern) for pattern in query["units"])
    return bool(query["grep"] or entry["error"] or not LOGINS.fullmatch(unit))


def journals(query: dict[str, Any]) -> list[list[str]]:
    """journalctl's options for the main journal and the request log. They only make matches() faster."""
    grep = [f"--grep={query['grep']}"] if query["grep"] else []
    main = requests = grep
    if request := query["request"]:
        main, requests = [*grep, f"REQUEST_ID={request}", "+", f"TASK_ID={request}"], [f"--grep={request}"]
    elif query["slower_than"]:
        main = requests = grep or [f"--grep={request_log.slower_pattern(query['slower_than'])}"]
    elif query["errors"]:
        requests = grep or [f"--grep={request_log.FAILED}"]
    if query["units"] and not request and "kernel" not in query["units"]:
        # The first name has no wildcard, because journalctl fails if no pattern matches a unit.
        names = [request_log.IDENTIFIER if query["pool"] else "none", *query["units"]]
        main = [*main, *(f"--unit={name}{instance}" for name in names for instance in ("", "@*"))]
    if sender := query.get("copy_of"):
        copy = f"{_COPIES}/{glob.escape(sender)}"
        files = [*glob.glob(f"{copy}.journal"), *glob.glob(f"{copy}@*")]  # the current one, and rotated ones
        if not files:
            sys.exit("it has no copy")
        return [[*(f"--file={file}" for file in files), *main]]
    wants_requests = query["pool"] or not query["units"]
    wants_requests = wants_requests or any(
        fnmatch.filter((request_log.IDENTIFIER, "request-queue"), pattern) for pattern in query["units"]
    )
    if wants_requests and glob.glob(f"/var/log/journal/*.{request_log.NAMESPACE}"):
        return [main, [f"--namespace={request_log.NAMESPACE}", *requests]]
    return [main]


def seconds(microseconds: int) -> str:
    return f"@{microseconds // 10**6}.{microseconds % 10**6:06}"


def search(options: list[str], query: dict[str, Any], since: int, until: int) -> None:
    """Prints the last matching entries."""
    period = ["--reverse", f"--since={seconds(since)}", f"--until={seconds(until)}"]
    remaining, oldest = query["lines"], until
    try:
        for burst in bursts(read([*period, *options], time.monotonic() + SEARCH_SECONDS)):
            oldest = burst[-1]["at"] if burst else oldest
            for entry in reversed(join_tracebacks(burst[::-1])):
                if remaining and matches(entry, query):
                    emit(entry)
                    remaining -= 1
            if not remaining:
                return
    except TimeoutError:
        emit({"searched_since": oldest})


def follow(options: list[str], query: dict[str, Any], since: int) -> None:
    for burst in bursts(
        read(["--follow", "--no-tail", "--boot=all", f"--since={seconds(since)}", *options], None)
    ):
        for entry in join_tracebacks(burst):
            if matches(entry, query):
                emit(entry)


def run_all(function: Any, query: dict[str, Any], *times: int) -> None:
    """Runs the function for each journal in parallel, and prints heartbeats meanwhile."""

    def run(options: list[str]) -> None:
        try:
            function(options, query, *times)
        except (OSError, RuntimeError, ValueError, re.error) as error:
            print(error, file=sys.stderr, flush=True)
            os.killpg(0, signal.SIGTERM)

    threads = [threading.Thread(target=run, args=(options,)) for options in journals(query)]
    for thread in threads:
        thread.start()
    for thread in threads:
        while thread.is_alive():
            thread.join(HEARTBEAT_SECONDS)
            emit({"heartbeat": True})


def main(query: dict[str, Any]) -> None:
    if os.getpgid(0) != os.getpid():
        os.setpgid(0, 0)  # so that one signal stops this program and its journalctl, and nothing else
    now = time.time_ns() // 1000
    emit({"now": now})
    # "resume" is a time by this host's clock, from an earlier connection.
    if not query["resume"]:
        since = query["since"] or now - query["seconds"] * 10**6
        run_all(search, query, min(max(1, since), now), min(query["until"] or now, now))
    emit({"complete": True})
    if query["follow"]:
        run_all(follow, query, (query["resume"] or now) + 1)
