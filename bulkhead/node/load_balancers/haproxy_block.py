"""Kill switches of this load balancer: return 503 or 429 for a client, a path or a repository.

The switches are maps. A change is written to the map's file, so that it survives a restart, and loaded into
the running HAProxy atomically, so that no reload is needed. Run it on every load balancer.
"""

from __future__ import annotations

import argparse
import ipaddress
import sys
from pathlib import Path

from bulkhead.node.errors import Refusal
from bulkhead.node.files import replace
from bulkhead.node.load_balancers.haproxy_socket import (
    ADMIN_SOCKET,
    LateError,
    NotRunningError,
    locked,
    send_command,
)

MAPS = Path("/etc/haproxy/maps")
EXAMPLES = {"client": "203.0.113.0/24", "path": "/search/", "repository": "alice/huge"}


def checked(kind: str, key: str) -> str:
    """Return the key as it is written in the map, or raise Refusal."""
    if kind == "client":
        try:
            return str(ipaddress.ip_network(key, strict=False))
        except ValueError as error:
            raise Refusal(f"{key!r} is not an address or network. Example: {EXAMPLES[kind]}") from error
    fields = key.split()
    is_valid = key.startswith("/") if kind == "path" else key.count("/") == 1 and not key.startswith("/")
    if fields != [key] or not key.isprintable() or key.startswith("#") or not is_valid:
        raise Refusal(f"{key!r} is not a {kind}. Example: {EXAMPLES[kind]}")
    return key


def parse(text: str) -> dict[str, str]:
    """Read a map's file: a key and a status per line."""
    lines = (line.split() for line in text.splitlines())
    return {fields[0]: fields[1] for fields in lines if len(fields) == 2 and not fields[0].startswith("#")}


def command(text: str) -> str:
    """Run a command. Its response is empty or names the map's new version; anything else is an error."""
    response = send_command(ADMIN_SOCKET, text).strip()
    if response and not response.startswith("New version created:"):
        raise Refusal(f"HAProxy refused `{text}`: {response}")
    return response


def escaped(key: str) -> str:
    """Return the key as one word of a command; in a map's file it is not escaped."""
    return key.replace("\\", r"\\").replace(";", r"\;")


def put(kind: str, entries: dict[str, str]) -> None:
    """Replace the map's entries on disk and in memory. One that HAProxy refuses does not stop the others."""
    file = MAPS / f"{kind}.map"
    replace(file, "".join(f"{key} {status}\n" for key, status in sorted(entries.items())))
    refused = []
    try:
        version = command(f"prepare map {file}").rsplit(maxsplit=1)[-1]
        for key, status in entries.items():
            try:
                command(f"add map @{version} {file} {escaped(key)} {status}")
            except Refusal as error:
                refused.append(str(error))
        command(f"commit map @{version} {file}")
    except NotRunningError as error:
        print(f"{error}. The switch is on disk and applies when HAProxy starts.", file=sys.stderr)
    if refused:
        raise Refusal(f"{'; '.join(refused)}. All other switches are active.")


def show() -> None:
    """Print every switch that is set."""
    for kind in EXAMPLES:
        for key, status in parse((MAPS / f"{kind}.map").read_text()).items():
            print(f"{kind} {key} {status}")


def main(arguments: list[str]) -> int:
    """Run one command; on an error, print a message and return 2."""
    parser = argparse.ArgumentParser(prog="haproxy-block", description="Kill switches of this load balancer.")
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("list", help="list the active kill switches")
    for name, help_text in (("add", "block matching requests with 503 or 429"), ("remove", "unblock them")):
        subparser = commands.add_parser(name, help=help_text)
        subparser.add_argument("kind", choices=EXAMPLES)
        subparser.add_argument("key", help=", ".join(EXAMPLES.values()))
        if name == "add":
            subparser.add_argument("status", choices=["503", "429"])
    options = parser.parse_args(arguments)
    try:
        if options.command != "list":
            key = checked(options.kind, options.key)
            with locked():
                entries = parse((MAPS / f"{options.kind}.map").read_text())
                if options.command == "add":
                    entries[key] = options.status
                elif key not in entries:
                    raise Refusal(f"{options.kind} {key} is not blocked; see `haproxy-block list`.")
                else:
                    del entries[key]
                put(options.kind, entries)
        show()
    except Refusal as error:
        print(f"haproxy-block: {error}", file=sys.stderr)
        return 2
    except LateError as error:
        print(f"haproxy-block: {error}. Load the file: systemctl reload haproxy", file=sys.stderr)
        return 2
    except PermissionError as error:
        print(f"haproxy-block: {error}. Run it with sudo.", file=sys.stderr)
        return 2
    return 0
