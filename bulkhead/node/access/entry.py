"""entry KEY COMMAND: the forced command of every restricted SSH key. It runs as root.

KEY comes from authorized_keys. COMMAND and standard input come from the caller, and reach no shell. Each
command has the name and the output of the probe or program that an admin runs, and builds that one's
arguments from validated values.
"""

from __future__ import annotations

import json
import os
import re
import resource
import shlex
import sys
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from bulkhead.node.access import deploys, previews, status
from bulkhead.node.access.caller import PREVIEWER, Application, Caller, items, number, read_request, text
from bulkhead.node.errors import Forbidden

SETTINGS = Path("/etc/bulkhead/entry.json")  # role base
CPU_SECONDS = 120  # of each process, because a regular expression can take for ever
STATISTICS = ["show info", "show stat", "show servers state"]
MONITOR_PATHS = {9090: r"/api/v1/query(_range)?\?[!-~]*", 9093: r"/api/v2/alerts"}
MONITOR_SECONDS = 30
UNIT_PATTERN = r"[\w@:.*?\[\]\\!-]{1,256}"
LATEST_MICROSECONDS = 10**17


def fence(_caller: Caller, _arguments: list[str]) -> None:
    from bulkhead.node.probes import node

    if record := node.fence({})["record"]:
        print(json.dumps(record))


def etcd(caller: Caller, _arguments: list[str]) -> None:
    from bulkhead.node.access import ledger

    ledger.calls(caller, read_request())


def release(caller: Caller, application: Application, arguments: list[str]) -> None:
    if arguments == ["list"]:
        from bulkhead.node.application import probe

        print(json.dumps(status.without_digests(probe.release({"suffix": application.suffix}))))
    else:
        deploys.release(caller, application, arguments)


def runtime_api(caller: Caller, arguments: list[str]) -> None:
    from bulkhead.node.probes import runtime_api

    if arguments != STATISTICS:
        deploys.require_holds(caller, arguments)
    runtime_api.send(arguments)


def monitor_api(caller: Caller, _arguments: list[str]) -> None:
    from bulkhead.node.probes import monitor_api

    if caller.is_limited:
        raise Forbidden(
            f"the metrics have the paths of all applications, but {caller.name} is limited to some"
        )
    request = read_request()
    port = number(request["port"], 65535)
    requests = [
        (text(method, "GET"), text(path, MONITOR_PATHS[port]), None)
        for method, path, _ in items(request["requests"], 200)
    ]
    address = caller.host["node_address"]
    monitor_api.main({"address": address, "port": port, "seconds": MONITOR_SECONDS, "requests": requests})


def journal(caller: Caller, _arguments: list[str]) -> None:
    from bulkhead.node.probes import journal

    resource.setrlimit(resource.RLIMIT_CPU, (CPU_SECONDS, CPU_SECONDS))
    request = read_request()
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
COMMANDS: dict[str, Callable[[Caller, list[str]], None]] = {
    "applied": deploys.applied,
    "etcd": etcd,
    "fence": fence,
    "journal": journal,
    "monitor_api": monitor_api,
    "node": status.report,
    "outcomes": deploys.outcomes,
    "pinned": deploys.pinned,
    "runtime_api": runtime_api,
    "true": lambda _caller, _arguments: None,
}
# The caller adds the application's suffix to these names, as in `release-blog`.
PROGRAMS: dict[str, Callable[[Caller, Application, list[str]], None]] = {
    "build-release": deploys.build,
    "haproxy-marks": deploys.marks,
    "live-release": deploys.live_release,
    "release": release,
}


def run(caller: Caller, command: str) -> None:
    arguments = shlex.split(command)
    if arguments[:1] == ["--ticket"]:
        caller, arguments = replace(caller, ticket=arguments[1]), arguments[2:]
    name, *arguments = arguments or [""]
    if name in previews.COMMANDS:
        previews.COMMANDS[name](caller, arguments)
    elif caller.role == PREVIEWER:
        raise Forbidden(f"the key of {caller.name} can only manage previews")
    elif program := re.fullmatch(rf"({'|'.join(PROGRAMS)})(-\w+)?", name):
        PROGRAMS[program[1]](caller, caller.application(program[2] or ""), arguments)
    elif name in COMMANDS:
        COMMANDS[name](caller, arguments)
    else:
        raise Forbidden(f"the key of {caller.name} has no shell, and runs only Bulkhead's commands")


def main(arguments: list[str]) -> int:
    key, command = arguments
    os.chdir("/")
    try:
        run(Caller.of(key, json.loads(SETTINGS.read_text())), command)
    except Forbidden as refusal:
        print(f"{Forbidden.PREFIX}{refusal}", file=sys.stderr)
        return refusal.code
    except (AttributeError, LookupError, OSError, RuntimeError, TypeError, ValueError) as error:
        print(f"{type(error).__name__}: {error}", file=sys.stderr)
        return 1
    return 0
