"""A deployer's commands. Each needs the lock, and works on one of the caller's applications."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from typing import Any

from bulkhead.node import build_unit, instance, launch
from bulkhead.node.access import tickets
from bulkhead.node.access.caller import HOST, RELEASE, Application, Caller, items, number, read_request, text
from bulkhead.node.errors import Forbidden
from bulkhead.node.relay import LAUNCHERS, MAX_ORDER_BYTES, read_order, relay, relay_build

ACTIONS = (
    *("receive", "configure", "check", "analyse", "migrate", "gate", "clean-up", "after", "mark", "lease"),
    *("start", "flip", "pause", "close", "reopen", "stop-old", "finish", "revert"),
)
HOLD = r"experimental-mode on; set var proc\.(?:held|paused)_until(\.\w+)? expr date\(\d\d?\)"
PATH = r"/[^\0-\x1f]{0,2000}"
NAME = r"[\w.:\[\]-]{1,255}"


def release(caller: Caller, application: Application, arguments: list[str]) -> None:
    tickets.require(caller)
    if not arguments or arguments[0] not in ACTIONS:
        raise Forbidden(f"a deployer may not run `release {' '.join(arguments[:1]):.80}`")
    instance.SUFFIX = application.suffix  # before the program's modules are imported
    from bulkhead.node.release.commands import parse_args

    args, own = parse_args(arguments), caller.host["deploys"]["applications"][application.name]
    if getattr(args, "entry", None) not in (None, *own["entries"]):
        raise Forbidden(
            "application.wsgi or application.asgi differs from the host's; an admin must converge"
        )
    if args.action == "after" and (not own["after"] or args.command != own["after"]):
        raise Forbidden("application.after differs from the host's; an admin must converge")
    command = [*launch.command(f"{LAUNCHERS}/release{application.suffix}"), *arguments]
    sys.exit(relay(command, _release_input(args.action), with_rest=args.action == "receive"))


def _release_input(action: str) -> Any:
    """The settings are always the host's own."""
    from bulkhead.node.release import host, settings

    match action:
        case "receive":
            order = read_order()
            if not order["layers"]:
                raise Forbidden("a deployer may only send a release that has layers")
            return order
        case "configure":  # a rollback has no `values`, because the release keeps its own
            return settings.last_applied(host.load()) if "values" in read_request() else {"secrets": {}}
        case "analyse":
            return settings.last_applied(host.load()) if read_request() else None
        case "check":
            return {"cluster": read_request()["cluster"], "settings": settings.last_applied(host.load())}
        case "mark":
            mark = read_request()
            return {
                "serial": int(number(mark["serial"], 2**40)),
                "paused": bool(mark["paused"]),
                "release": text(mark["release"], RELEASE),
                "missed": {text(name, HOST): {} for name in mark["missed"]},
            }
    return None


def build(caller: Caller, application: Application, arguments: list[str]) -> None:
    tickets.require(caller)
    (action,) = arguments
    builder = caller.host["deploys"]["applications"][application.name]["builder"]
    if not builder:
        raise Forbidden("this host is no builder")
    properties = build_unit.hiding_releases(application.name) if builder["shares_host"] else []
    sys.exit(relay_build(action, builder, application.suffix, properties))


def marks(caller: Caller, application: Application, arguments: list[str]) -> None:
    tickets.require(caller)
    action, server, seconds = arguments
    checked = [text(action, "prefer"), text(server, HOST), text(seconds, r"\d{1,5}")]
    sys.exit(relay([*launch.command(f"{LAUNCHERS}/haproxy-marks{application.suffix}"), *checked], None))


def require_holds(caller: Caller, commands: list[str]) -> None:
    """Allows the commands that hold the requests of the caller's applications during a migration."""
    tickets.require(caller)
    for command in items(commands, 2):
        if not (hold := re.fullmatch(HOLD, command, re.ASCII)):
            raise Forbidden("a deployer may not send this command to HAProxy")
        caller.application((hold[1] or "").replace(".", "-"))


def pinned(caller: Caller, arguments: list[str]) -> None:
    """Requests carry the host's certificate, so they may go only to the caller's own pools."""
    from bulkhead.node.probes import pinned

    tickets.require(caller)
    deploys, given = caller.host["deploys"], json.loads(arguments[0])
    ports = [port for own in caller.applications for port in deploys["applications"][own.name]["ports"]]

    def own_port(port: Any) -> Any:
        if port not in ports:
            raise Forbidden(f"no pool of {caller.name}'s applications has the port {port!r:.20}")
        return port

    if (server := given["server"]) not in deploys["servers"]:
        raise Forbidden(f"{server!r:.80} is no application server")
    order = {"server": server, "address": deploys["servers"][server]}
    if "pages" in given:
        order["names"] = [text(name, NAME) for name in items(given["names"], 1000)]
        order["pages"] = {text(url, f"https:{PATH}"): own_port(port) for url, port in given["pages"].items()}
    else:
        order["host"] = text(given["host"], NAME)
        order["asks"] = [(own_port(port), text(path, PATH)) for port, path in items(given["asks"], 1000)]
        order["seconds"] = number(given.get("seconds", 600), 600)
    pinned.send(order)


def outcomes(caller: Caller, arguments: list[str]) -> None:
    """The requests of all pools, which have no paths, or the tasks of one application."""
    from bulkhead.node.application.error_log import OUTCOMES
    from bulkhead.node.load_balancers.request_log import IDENTIFIER
    from bulkhead.node.probes import outcomes

    tickets.require(caller)
    given = json.loads(arguments[0])
    identifier = given["identifier"]
    if identifier not in (IDENTIFIER, *(OUTCOMES + own.suffix for own in caller.applications)):
        raise Forbidden(f"{caller.name} may not read the outcomes of {identifier!r:.80}")
    query = {
        "identifier": identifier,
        "ago": number(given["ago"], 10**6),
        "limit": number(given["limit"], 10**6),
    }
    if "history" in given:
        outcomes.send(query | {"history": number(given["history"], 10**6)})
    else:
        outcomes.send(query | {"cursor": text(given["cursor"], r"[a-z0-9=;]{0,500}")})


def live_release(caller: Caller, application: Application, _arguments: list[str]) -> None:
    from bulkhead.node.databases import live_release

    tickets.require(caller)
    given = json.loads(sys.stdin.buffer.read(MAX_ORDER_BYTES))
    row = {
        "id": text(given["id"], RELEASE),
        "commit": text(given["commit"], r"[0-9a-f]{0,64}(-dirty)?"),
        # A recovery writes a file of this name on an admin's machine.
        "lock_name": text(given["lock_name"], rf"({application.name}-\w{{1,64}}\.txt)?"),
        "lock": str(given["lock"]),
    }
    script = live_release.recording(row, "bulkhead.releases" + application.suffix.replace("-", "_"))
    psql = ["runuser", "-u", "postgres", "--", "psql", "--no-psqlrc", "-qtA", "--set=ON_ERROR_STOP=1"]
    sys.exit(subprocess.run([*psql, "--dbname=postgres"], input=script.encode(), check=False).returncode)


def applied(caller: Caller, _arguments: list[str]) -> None:
    """The record of operations/releases/checkout.py. Only admins change it."""
    caller.require_deployer()
    record = "/var/lib/bulkhead/applied.json"
    if os.path.exists(record) and os.path.getsize(record):
        with open(record, encoding="utf-8") as file:
            print(file.read())
    else:
        print("{}")
