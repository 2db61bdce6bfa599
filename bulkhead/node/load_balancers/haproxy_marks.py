"""Drain marks of this load balancer: servers that an operator or an operation has taken out of a pool.

Marks are HAProxy's administrative states. HAProxy reads them from a file when it starts or reloads, so this
program rewrites the file with each change. A load balancer that starts copies the marks of its peer, which
kept running meanwhile. If the peer does not respond, it uses its own file.
"""

from __future__ import annotations

import argparse
import json
import re
import socket
import sys
import time
from collections.abc import Callable, Collection, Iterable
from functools import partial
from pathlib import Path
from typing import Any

from bulkhead.node.errors import Refusal
from bulkhead.node.files import replace
from bulkhead.node.instance import SUFFIX
from bulkhead.node.load_balancers.haproxy_socket import (
    ADMIN_SOCKET,
    MASTER_SOCKET,
    LateError,
    NotRunningError,
    Server,
    State,
    locked,
    parse,
    read_all,
    send_command,
)
from bulkhead.node.processes import capture
from bulkhead.node.tls import client_context
from bulkhead.node.waiting import retry

SETTINGS = Path("/etc/haproxy/bulkhead.json")
CONFIGURATION = Path("/etc/haproxy/haproxy.cfg")
STATE_FILE = Path("/var/lib/haproxy/server-state")

# The administrative states that operators set (srv_admin_state in HAProxy's management guide). The other bits
# come from the configuration or from a name that does not resolve, and every start sets them again.
MARKS = {"ready": 0, "maint": 0x01, "drain": 0x08}
MARK_BITS = 0x09

# A line of the state file, version 1, of HAProxy 3.0.
COLUMNS = [
    "be_id",
    "be_name",
    "srv_id",
    "srv_name",
    "srv_addr",
    "srv_op_state",
    "srv_admin_state",
    "srv_uweight",
    "srv_iweight",
    "srv_time_since_last_change",
    "srv_check_status",
    "srv_check_result",
    "srv_check_health",
    "srv_check_state",
    "srv_agent_state",
    "bk_f_forced_id",
    "srv_f_forced_id",
    "srv_fqdn",
    "srv_port",
    "srvrecord",
    "srv_use_ssl",
    "srv_check_port",
    "srv_check_addr",
    "srv_agent_addr",
    "srv_agent_port",
]
DASHES = dict.fromkeys(["srv_addr", "srv_fqdn", "srvrecord", "srv_check_addr", "srv_agent_addr"], "-")
NOT_CHECKED = {
    "srv_time_since_last_change": "0",
    "srv_check_status": "1",
    "srv_check_result": "0",
    "srv_check_health": "0",
}

# If the other load balancer is dead, a start waits this long.
PEER_CONNECT_SECONDS = 1.0
PEER_TIMEOUT_SECONDS = 2.0


def render(state: State) -> str:
    """Return the state in the format that `parse` reads."""
    if not state:
        return "1\n"
    columns = list(next(iter(state.values())))
    lines = [" ".join(server[column] for column in columns) for server in state.values()]
    return "\n".join(["1", "# " + " ".join(columns), *lines]) + "\n"


def mark_of(server: Server) -> str:
    """Return ready, drain or maint."""
    bits = int(server["srv_admin_state"]) & MARK_BITS
    return "maint" if bits & MARKS["maint"] else "drain" if bits else "ready"


def with_mark(server: Server, mark: str) -> Server:
    """Return the server with this mark."""
    others = int(server["srv_admin_state"]) & ~MARK_BITS
    return {**server, "srv_admin_state": str(others | MARKS[mark])}


def for_start(own: State, peer: State, ports: dict[str, str], start_down: Iterable[str]) -> State:
    """Return the state for a HAProxy that starts: marks, with the peer's before its own, and no old health.

    A server without a mark is left out and starts as configured: in service until a check fails. Servers of
    `start_down` pools start out of service until a check passes, because a database member in the wrong role
    must not get a session even for a second.
    """
    down_pools = set(start_down)
    state = {}
    for name, server in {**own, **peer}.items():
        down = server["be_name"] in down_pools
        mark = mark_of(server)
        if mark == "ready" and not down and server["srv_uweight"] == server["srv_iweight"]:
            continue
        state[name] = {
            **server,
            "srv_op_state": "0" if down or mark == "maint" else "2",
            "srv_admin_state": str(MARKS[mark]),
            **NOT_CHECKED,
        }
    return for_reload(state, ports)


def with_new_servers(state: State, configured: Collection[str]) -> State:
    """Return the state with servers that join a pool, out of service until their checks pass.

    HAProxy would use them at once, before they listen or have their role. It still does in a pool without
    other servers, where waiting would fail requests, and in one without checks.
    """
    members = {
        server["be_name"]: server
        for name, server in state.items()
        if name in configured and mark_of(server) != "maint" and server["srv_check_state"] != "0"
    }
    joining = {}
    for name in configured:
        pool, _, server_name = name.partition("/")
        if name not in state and (member := members.get(pool)):
            joining[name] = {
                **member,
                **NOT_CHECKED,
                "srv_name": server_name,
                "srv_op_state": "0",
                "srv_admin_state": "0",
                "srv_uweight": member["srv_iweight"],
            }
    return {**state, **joining}


def for_reload(state: State, ports: dict[str, str]) -> State:
    """Return the state for a HAProxy that reloads: the live state of servers that are still configured.

    HAProxy would prefer the port in this file to the configured one, so it is set to that. It does not take
    an address from here; "-" stands for none.
    """
    return {
        name: {**server, "srv_addr": "-", "srv_port": ports[name]}
        for name, server in state.items()
        if name in ports
    }


def configured_ports(text: str) -> dict[str, str]:
    """Return the port of each pool/server of a configuration as the haproxy role writes it."""
    ports = {}
    pool = None
    for fields in (line.split() for line in text.splitlines()):
        if len(fields) == 2 and fields[0] in ("backend", "frontend", "peers", "userlist"):
            pool = fields[1] if fields[0] == "backend" else None
        elif pool and len(fields) > 2 and fields[0] == "server" and "track" not in fields[3:]:
            port = fields[2].rpartition(":")[2]
            ports[f"{pool}/{fields[1]}"] = port if port.isdecimal() else "0"
    return ports


def on_disk() -> State:
    """Return every configured server as HAProxy will load it at the next start."""
    saved = parse(STATE_FILE.read_text()) if STATE_FILE.exists() else {}
    state = {}
    for name, port in configured_ports(CONFIGURATION.read_text()).items():
        pool, server = name.split("/")
        blank = {**dict.fromkeys(COLUMNS, "0"), "be_name": pool, "srv_name": server, "srv_port": port}
        state[name] = saved.get(name) or {**blank, **DASHES, "srv_op_state": "2"}
    return state


def chosen(state: State, names: Iterable[str]) -> list[str]:
    """Resolve arguments such as `app1` or `pool_web/app1` to the names of existing servers."""
    resolved: list[str] = []
    for name in names:
        matches = [known for known in state if known == name or known.split("/")[1] == name]
        if not matches:
            known = ", ".join(sorted(state)) or "none"
            raise Refusal(f"{name}: this load balancer has no such server. It has: {known}.")
        resolved += matches
    return list(dict.fromkeys(resolved))


def query_peer(peer: dict[str, Any], settings: dict[str, Any]) -> State:
    """Query the other load balancer's read-only runtime API."""
    context = client_context(settings["authority"], (settings["certificate"], settings["key"]))
    address = (peer["address"], peer["port"])
    deadline = time.monotonic() + PEER_TIMEOUT_SECONDS
    with (
        socket.create_connection(address, timeout=PEER_CONNECT_SECONDS) as plain,
        context.wrap_socket(plain, server_hostname=peer["name"]) as connection,
    ):
        connection.settimeout(max(0.1, deadline - time.monotonic()))
        connection.sendall(b"show servers state\n")
        return parse(read_all(connection))


def first_response(settings: dict[str, Any], query: Callable[..., State] = query_peer) -> tuple[State, str]:
    """Return the state and the name of the first peer that responds."""
    for peer in settings["peers"]:
        try:
            if state := query(peer, settings):
                return state, peer["name"]
        except (OSError, ValueError) as error:
            print(f"cannot read the marks of {peer['name']}: {error}", file=sys.stderr)
    return {}, ""


def start() -> None:
    """Write the state file for a HAProxy that is about to start. Never delays the start for long."""
    settings = json.loads(SETTINGS.read_text())
    with locked():
        try:
            own = parse(STATE_FILE.read_text())
        except (OSError, ValueError, KeyError) as error:
            print(f"{STATE_FILE} cannot be read, so it counts as empty: {error}", file=sys.stderr)
            own = {}
        peer, name = first_response(settings)
        state = for_start(own, peer, configured_ports(CONFIGURATION.read_text()), settings["start_down"])
        replace(STATE_FILE, render(state))
    marks = [f"{server} {mark_of(state[server])}" for server in state if mark_of(state[server]) != "ready"]
    print(f"Drain marks from {name or 'this host'}: {', '.join(marks) or 'none'}.")


def save(state: State) -> None:
    """Rewrite the state file from the running HAProxy's state."""
    replace(STATE_FILE, render(for_reload(state, configured_ports(CONFIGURATION.read_text()))))


def reload() -> None:
    """Save the state and have the master start a new worker; return once it is serving."""
    with locked():
        try:
            live = parse(send_command(ADMIN_SOCKET, "show servers state"))
            save(with_new_servers(live, configured_ports(CONFIGURATION.read_text())))
        except (LateError, NotRunningError) as error:
            print(f"{error}. It keeps the marks on disk.", file=sys.stderr)
        response = send_command(MASTER_SOCKET, "reload", seconds=60)
    if "Success=1" not in response:
        raise Refusal(f"HAProxy did not load the new configuration and keeps the old one.\n{response}")


def change(mark: str, names: list[str]) -> None:
    """Mark servers, in the running HAProxy and on disk."""
    with locked():
        try:
            state = wait_while_starting()
        except NotRunningError as error:
            state = on_disk()
            for name in chosen(state, names):
                state[name] = with_mark(state[name], mark)
            replace(STATE_FILE, render(state))
            print(f"{error}. The marks are on disk and apply when HAProxy starts.", file=sys.stderr)
        else:
            selected = chosen(state, names)
            # HAProxy would use a preferred server even while it is drained.
            for suffix, server in {(_suffix(name) or "", state[name]["srv_name"]) for name in selected}:
                if f"<{server}>" in send_command(ADMIN_SOCKET, f"get var {_variable('preferred', suffix)}"):
                    _set_variable("preferred_until", suffix, "int(0)")
            for name in selected:
                if response := send_command(ADMIN_SOCKET, f"set server {name} state {mark}").strip():
                    raise Refusal(f"{name}: HAProxy refused {mark}: {response}")
            state = parse(send_command(ADMIN_SOCKET, "show servers state"))
            save(state)
            if missed := [name for name in selected if mark_of(state[name]) != mark]:
                raise Refusal(f"{', '.join(missed)}: HAProxy did not apply the mark {mark}.")
    show(state)


def prefer(server: str, seconds: int) -> None:
    """Steer requests to a server (templates/haproxy/pools.cfg.j2). A reload forgets this."""
    with locked():
        state = parse(send_command(ADMIN_SOCKET, "show servers state"))
        pools = [state[name] for name in chosen(state, [server]) if _suffix(name) == SUFFIX]
        if not pools or any(mark_of(member) != "ready" for member in pools):
            raise Refusal(f"{server} is drained, or is in no pool. See: haproxy-marks show")
        _set_variable("preferred", SUFFIX, f"str({pools[0]['srv_name']})")
        _set_variable("preferred_until", SUFFIX, f"date({seconds})")


def _suffix(server: str) -> str | None:
    """That of the application, from `pool_web/host1` or `pool_blog.web/host1`. None for other back ends."""
    match = re.match(r"pool_(?:(\w+)\.)?", server)
    return (f"-{match[1]}" if match[1] else "") if match else None


def _variable(name: str, suffix: str) -> str:
    return f"proc.{name}{suffix.replace('-', '.')}"


def _set_variable(name: str, suffix: str, expression: str) -> None:
    name = _variable(name, suffix)
    if response := send_command(
        ADMIN_SOCKET, f"experimental-mode on; set var {name} expr {expression}"
    ).strip():
        raise Refusal(f"HAProxy refused to set {name}: {response}")


def wait_while_starting(seconds: float = 10) -> State:
    """Return the live state; wait if HAProxy is still starting."""

    def is_starting(_error: Exception) -> bool:
        return capture(["systemctl", "is-active", "haproxy"]).stdout.strip() not in ("inactive", "failed")

    show_state = partial(send_command, ADMIN_SOCKET, "show servers state")
    return parse(retry(show_state, NotRunningError, seconds=seconds, poll_seconds=0.1, only_if=is_starting))


def show(state: State) -> None:
    """Print each server and its mark."""
    for name, server in state.items():
        if server["be_name"] != "runtime":
            print(f"{name} {mark_of(server)}")


def show_live() -> None:
    """Print the running HAProxy's marks, or what is on disk for its start."""
    try:
        show(parse(send_command(ADMIN_SOCKET, "show servers state")))
    except NotRunningError as error:
        print(f"{error}. From disk:", file=sys.stderr)
        show(on_disk())


def main(arguments: list[str]) -> int:
    """Run one command; on an error, print a message and return 2."""
    parser = argparse.ArgumentParser(prog="haproxy-marks", description="Drain marks of this load balancer.")
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("show", help="list each server and its mark")
    commands.add_parser(
        "start", help="copy the other load balancer's marks (systemd runs this before a start)"
    )
    commands.add_parser("reload", help="save the marks and reload HAProxy (systemd runs this)")
    for mark, help_text in (
        ("drain", "let a server finish its sessions and send it no new ones"),
        ("maint", "take a server out of service immediately and stop checking it"),
        ("ready", "return a server to service"),
    ):
        command = commands.add_parser(mark, help=help_text)
        command.add_argument(
            "servers", nargs="+", metavar="SERVER", help="app1, or pool_web/app1 for one pool"
        )
    command = commands.add_parser("prefer", help="steer light traffic to a server (deploys run this)")
    command.add_argument("server", metavar="SERVER")
    command.add_argument("seconds", type=int, metavar="SECONDS")
    options = parser.parse_args(arguments)
    try:
        if options.command in MARKS:
            change(options.command, options.servers)
        elif options.command == "prefer":
            prefer(options.server, options.seconds)
        else:
            {"show": show_live, "start": start, "reload": reload}[options.command]()
    except (Refusal, LateError, NotRunningError) as error:
        print(f"haproxy-marks: {error}", file=sys.stderr)
        return 2
    except PermissionError as error:
        print(f"haproxy-marks: {error}. Run it with sudo.", file=sys.stderr)
        return 2
    return 0
