"""Runs a rendered load balancer with stand-ins for three database members, and plays one story.

    missed_restore.py DIRECTORY STORY NETWORK

Prints as JSON which members got the connections at each stage; "" stands for a refused one. Each stand-in's
Patroni passes the check of its role throughout, like one whose copy of etcd's keys is out of date.
"""

import contextlib
import http.server
import json
import re
import signal
import socket
import socketserver
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

DIRECTORY, STORY, NETWORK = Path(sys.argv[1]), *sys.argv[2:]
PRIMARY, STANDBY, PATRONI, POSTGRES, PGBOUNCER = 5432, 5433, 8008, 7432, 8432
POOLED_STANDBY = 6433
LEASE_SECONDS = 15
RUNTIME = Path("/run", STORY)


@dataclass
class Member:
    name: str
    role: str = "replica"
    timeline: int = 1
    position: int = 2**40
    is_reachable: bool = True
    clock_offset: int = 0

    def status(self) -> dict[str, object]:
        return {
            "role": self.role,
            "xlog": {"location" if self.role == "primary" else "replayed_location": self.position},
            "timeline": self.timeline,
            "dcs_last_seen": int(time.time()) + self.clock_offset,
        }


db1, db2, db3 = Member("db1", "primary"), Member("db2"), Member("db3")
MEMBERS = {f"{NETWORK}.11": db1, f"{NETWORK}.12": db2, f"{NETWORK}.13": db3}


class Patroni(http.server.BaseHTTPRequestHandler):
    def handle(self) -> None:
        self.member = MEMBERS[self.connection.getsockname()[0]]
        if self.member.is_reachable:
            with contextlib.suppress(OSError):  # a check that was abandoned
                super().handle()

    def do_GET(self) -> None:
        self.send_response(200 if (self.path == "/primary") == (self.member.role == "primary") else 503)
        self.end_headers()
        time.sleep(0.02)  # Patroni sends the body in a packet of its own
        self.wfile.write(json.dumps(self.member.status()).encode())

    def log_message(self, format: str, *arguments: object) -> None:
        pass


class Postgres(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        with contextlib.suppress(OSError):
            self.request.sendall(MEMBERS[self.request.getsockname()[0]].name.encode())
            self.request.recv(1)


def serve(address: str) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(DIRECTORY / "pki/node.crt", DIRECTORY / "pki/node.key")
    for port, handler in ((PATRONI, Patroni), (POSTGRES, Postgres), (PGBOUNCER, Postgres)):
        server = http.server.ThreadingHTTPServer((address, port), handler)
        if port == PATRONI:
            server.socket = context.wrap_socket(server.socket, True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, daemon=True).start()


def wait_for(command: str, pattern: str = "") -> str:
    """Polls the runtime API until its response matches, and returns it."""
    for _ in range(300):
        with socket.socket(socket.AF_UNIX) as api, contextlib.suppress(OSError):
            api.connect(str(RUNTIME / "admin.sock"))
            api.sendall(f"{command}\n".encode())
            if re.search(pattern, response := api.makefile().read()):
                return response
        time.sleep(0.1)  # poll interval
    sys.exit(f"Timed out: {command} {pattern}")


def wait_until(state: str, *members: Member, backend: str = "postgres_replica") -> None:
    for member in members:
        wait_for("show stat", f"(?m)^{backend},{member.name},.*,{state},")


class LoadBalancer:
    def start(self) -> None:
        files = ["-f", str(DIRECTORY / "haproxy.cfg"), "-f", str(DIRECTORY / "users.cfg")]
        self.process = subprocess.Popen(["haproxy", "-db", *files], stdout=sys.stderr)
        wait_for("show info", f"Pid: {self.process.pid}\n")

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def restart(self, *, keeps_state: bool) -> None:
        state = wait_for("show servers state", "db3") if keeps_state else "1\n"
        (RUNTIME / "server-state").write_text(state)
        self.stop()
        self.start()

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        self.process.send_signal(signal.SIGSTOP)
        time.sleep(LEASE_SECONDS + 1)  # the fault under test
        yield
        self.process.send_signal(signal.SIGCONT)


def connect(port: int = STANDBY) -> socket.socket:
    return socket.create_connection((f"{NETWORK}.1", port), timeout=30)


def name_of(session: socket.socket) -> str:
    try:
        return session.recv(10).decode()
    except ConnectionResetError:
        return ""


def readers(seconds: float = 3) -> list[str]:
    """The members that serve reads during that time, directly or through PgBouncer."""
    names, end = set(), time.monotonic() + seconds
    while time.monotonic() < end:
        for port in (STANDBY, POOLED_STANDBY):
            with connect(port) as first, connect(port) as second:
                names |= {name_of(first), name_of(second)}
        time.sleep(0.05)  # the rate of the reads
    return sorted(names)


def lose(*members: Member) -> None:
    for member in members:
        member.is_reachable = False
    time.sleep(LEASE_SECONDS + 1)  # a restore waits longer, until Patroni has dropped them


def restore(primary: Member, standby: Member) -> None:
    primary.role, standby.role = "primary", "replica"
    primary.timeline = standby.timeline = 2
    primary.position = standby.position = 2**39


def absent_standby() -> Iterator[tuple[str, object]]:
    lose(db3)
    restore(db2, db1)
    wait_until("UP", db1)
    wait_until("DOWN", db2)
    db3.is_reachable = True
    yield "returned", readers()
    haproxy.restart(keeps_state=True)
    yield "reloaded", readers()
    haproxy.restart(keeps_state=False)
    yield "rebuilt", "db3" in readers()
    db3.timeline, db3.position = db2.timeline, db2.position
    wait_until("UP", db3)
    yield "cloned", readers(1)


def frozen_with_standby() -> Iterator[tuple[str, object]]:
    session = next(session for session in (connect(), connect()) if name_of(session) == "db3")
    with haproxy.frozen():
        restore(db1, db2)
        waiting = [connect() for _ in range(4)]
    yield "waiting", sorted(set(map(name_of, waiting)) - {"", "db2"})
    yield "closed", name_of(session) == ""
    wait_until("UP", db2)
    yield "resumed", readers()


def frozen_with_primary() -> Iterator[tuple[str, object]]:
    with haproxy.frozen():
        restore(db2, db3)
        db1.role = "replica"  # Patroni's own lease has expired
        waiting = [connect(PRIMARY), connect(STANDBY)]
    yield "waiting", "db1" in list(map(name_of, waiting))
    yield "resumed", "db1" in readers()


def paused_clock() -> Iterator[tuple[str, object]]:
    db1.clock_offset = db2.clock_offset = 60
    restore(db1, db2)
    deadline = time.monotonic() + LEASE_SECONDS - 5  # before the lease would expire by itself
    wait_for("show map " + str(DIRECTORY / "maps/failover.map"), "postgres_replica/db3")
    yield "in time", time.monotonic() < deadline
    yield "resumed", "db3" in readers()


def partitioned_with_standby() -> Iterator[tuple[str, object]]:
    lose(db1, db2)
    wait_until("DOWN", db3)
    restore(db1, db2)
    db1.is_reachable = db2.is_reachable = True
    yield "healed", "db3" in readers()


def replaced_database() -> Iterator[tuple[str, object]]:
    db1.position = db2.position = db3.position + 1000  # early, so that both report it before db3 returns
    lose(db3)
    db3.is_reachable = True
    yield "returned", readers(4)
    db3.position, db1.position = db1.position, db1.position + 1000
    wait_until("UP", db3)
    yield "caught up", readers(1)


def failover() -> Iterator[tuple[str, object]]:
    db1.position += 1000
    db2.position += 500
    session = next(session for session in (connect(), connect()) if name_of(session) == "db3")
    db1.is_reachable = False
    yield "no primary", readers(LEASE_SECONDS + 6)
    db2.role, db2.timeline = "primary", 2
    wait_until("DOWN", db2)
    yield "promoted", readers(5)
    db3.timeline = 2
    yield "following", readers(LEASE_SECONDS - 3)
    session.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        yield "closed", session.recv(1) == b""


def reload() -> Iterator[tuple[str, object]]:
    db1.position += 1000
    haproxy.restart(keeps_state=True)
    yield "reloaded", readers(LEASE_SECONDS + 2)


RUNTIME.mkdir()
for address in MEMBERS:
    serve(address)
haproxy = LoadBalancer()
haproxy.start()
try:
    wait_until("DOWN", db1)
    wait_until("DOWN", db2, db3, backend="postgres_primary")
    wait_for("show stat", "(?s)(postgres_replica,db[23],[^\n]*,UP,[^\n]*L7OK.*){2}")
    print(json.dumps(dict(globals()[STORY]())))
finally:
    haproxy.stop()
