"""HAProxy's runtime API on this host's sockets."""

from __future__ import annotations

import contextlib
import fcntl
import socket
from collections.abc import Iterator

ADMIN_SOCKET = "/run/haproxy/admin.sock"
MASTER_SOCKET = "/run/haproxy/master.sock"
LOCK_FILE = "/run/lock/bulkhead-haproxy"
TRACKING = ":long"  # suffix of a pool's second backend, whose servers track those of the first

Server = dict[str, str]
State = dict[str, Server]


class NotRunningError(ConnectionError):
    """No HAProxy listens on the socket."""


class LateError(TimeoutError):
    """HAProxy is running but did not respond in time."""


def send_command(path: str, command: str, seconds: float = 10) -> str:
    """Send one command to an HAProxy socket and return the full response."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.settimeout(seconds)
        try:
            connection.connect(path)
            connection.sendall(command.encode() + b"\n")
            connection.shutdown(socket.SHUT_WR)  # the master keeps the connection open otherwise
            return read_all(connection)
        except (TimeoutError, BlockingIOError) as error:  # the latter: its backlog is full
            raise LateError(
                f"HAProxy is running but did not respond on {path} within {seconds:g} s"
            ) from error
        except OSError as error:
            raise NotRunningError(f"HAProxy does not respond on {path}: {error}") from error


def read_all(connection: socket.socket) -> str:
    """Read until the other side closes."""
    parts = []
    while part := connection.recv(65536):
        parts.append(part)
    return b"".join(parts).decode(errors="replace")


def parse(text: str) -> State:
    """Read `show servers state`: one entry per server, by pool/server, without those that track another."""
    lines = [line for line in text.splitlines() if line.strip()]
    if len(lines) < 2 or lines[0].strip() != "1" or not lines[1].startswith("# "):
        return {}
    columns = lines[1][2:].split()
    servers = [dict(zip(columns, line.split(), strict=True)) for line in lines[2:]]
    return {
        f"{server['be_name']}/{server['srv_name']}": server
        for server in servers
        if not server["be_name"].endswith(TRACKING)
    }


@contextlib.contextmanager
def locked() -> Iterator[None]:
    """Hold the lock that serializes changes to marks, kill switches and processes."""
    with open(LOCK_FILE, "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
