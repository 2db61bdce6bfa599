"""entry KEY COMMAND: the forced command of every restricted SSH key. It runs as root.

KEY comes from authorized_keys. COMMAND and standard input come from the caller, and reach no shell. Each
command has the name and the output of the probe or program that an admin runs, and builds that one's
arguments from validated values.
"""

from __future__ import annotations

import json
import os
import resource
import shlex
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from bulkhead.node.access import ledger, status
from bulkhead.node.access.caller import Caller, items, number, text
from bulkhead.node.errors import Forbidden

SETTINGS = Path("/etc/bulkhead/entry.json")  # role base
MAX_REQUEST_BYTES = 1_000_000
CPU_SECONDS = 120  # of each process, because a regular expression can take for ever
STATISTICS = ["show info", "show stat", "show servers state"]
MONITOR_PATHS = {9090: r"/api/v1/query(_range)?\?[!-~]*", 9093: r"/api/v2/alerts"}
MONITOR_SECONDS = 30
UNIT_PATTERN = r"[\w@:.*?\[\]\\!-]{1,256}"
LATEST_MICROSECONDS = 10**17

Request = dict[str, Any]


def fence(_caller: Caller, _arguments: list[str], _request: Request) -> None:
    from bulkhead.node.probes import node

    if record := node.fence({})["record"]:
        print(json.dumps(record))


def release(caller: Caller, arguments: list[str], _request: Request) -> None:
    from bulkhead.node.application import probe

    action, suffix = arguments
    text(action, "list")
    listing = probe.release({"suffix": caller.application(suffix).suffix})
    print(json.dumps(status.without_digests(listing)))


def runtime_api(_caller: Caller, arguments: list[str], _request: Request) -> None:
    from bulkhead.node.probes import runtime_api

    if arguments != STATISTICS:
        raise Forbidden("a viewer may only read HAProxy's statistics")
    runtime_api.send(STATISTICS)


def monitor_api(caller: Caller, _arguments: list[str], request: Request) -> None:
    from bulkhead.node.probes import monitor_api

    if caller.is_limited:
        raise Forbidden(f"the metrics have the paths of applications that {caller.name} may not view")
    port = number(request["port"], 65535)
    requests = [
        (text(method, "GET"), text(path, MONITOR_PATHS[port]), None)
        for method, path, _ in items(request["requests"], 200)
    ]
    address = caller.host["node_address"]
    monitor_api.main({"address": address, "port": port, "seconds": MONITOR_SECONDS, "requests": requests})


def journal(caller: Caller, _arguments: list[str], request: Request) -> None:
    from bulkhead.node.probes import journal

    times = ("seconds", "since", "until", "resume")
    query = {
        **{name: int(number(request[name], LATEST_MICROSECONDS)) for name in times},
        "lines": int(number(request["lines"], 100_000)),
        "slower_than": int(number(request["slower_than"], 10**9)),
        "errors": bool(request["errors"]),
        "follow": bool(request["follow"]),
        "grep": text(request["grep"], r"[^\0]{0,1000}"),
        "request": text(request["request"], r"[\w-]{0,200}"),
        "pool": text(request["pool"], r"[\w.,-]{0,2000}"),
        "units": [text(unit, UNIT_PATTERN) for unit in items(request["units"], 50)],
        "copy_of": text(request["copy_of"], r"(\w[\w.-]{0,252})?"),
    }
    if caller.is_limited:
        prefixes = [f"{application.name}-" for application in caller.applications]
        # journalctl would match the pattern against the entries of others, and its speed would reveal them.
        query |= {"grep": "", "scope": {"units": prefixes, "pools": caller.pools, "grep": query["grep"]}}
    journal.main(query)


# Each imports only what it needs, because `status` waits for it.
COMMANDS: dict[str, Callable[[Caller, list[str], Request], None]] = {
    "etcd": ledger.read,
    "fence": fence,
    "journal": journal,
    "monitor_api": monitor_api,
    "node": status.report,
    "release": release,
    "runtime_api": runtime_api,
}


def run(caller: Caller, command: str) -> None:
    name, *arguments = shlex.split(command) or [""]
    if name not in COMMANDS:
        raise Forbidden(f"{caller.name} is a viewer, whose key runs only Bulkhead's read-only commands")
    request = json.loads(sys.stdin.buffer.read(MAX_REQUEST_BYTES) or "{}")
    COMMANDS[name](caller, arguments, request)


def main(arguments: list[str]) -> int:
    key, command = arguments
    os.chdir("/")
    resource.setrlimit(resource.RLIMIT_CPU, (CPU_SECONDS, CPU_SECONDS))
    try:
        run(Caller.of(key, json.loads(SETTINGS.read_text())), command)
    except Forbidden as refusal:
        print(f"{Forbidden.PREFIX}{refusal}", file=sys.stderr)
        return refusal.code
    except (AttributeError, LookupError, OSError, RuntimeError, TypeError, ValueError) as error:
        print(f"{type(error).__name__}: {error}", file=sys.stderr)
        return 1
    return 0
