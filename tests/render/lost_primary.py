"""Runs a rendered load balancer with stand-ins for the application and Patroni, and loses the primary.

    lost_primary.py DIRECTORY [--holds-reads|--for-good|--progress|--sites|--pooled|--stall|--pause|--queries]

Prints the responses' statuses as JSON. A request that reaches the application without a primary gets 500.
With --progress, keeps the primary and prints the table `progress` at each stage of a slow request.
With --sites, keeps it too, and fills the share of a second site that has a login.
With --pooled, prints whether a session with PgBouncer is closed when the primary is lost.
With --stall, Patroni is silent for 6 s, and then until another member is the primary.
With --pause, keeps the primary, and pauses the second site for a migration.
With --queries, keeps it, and prints the query counts that the log and the client get.
"""

import contextlib
import http.client
import http.server
import json
import re
import select
import socket
import ssl
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

DIRECTORY = Path(sys.argv[1])
APPLICATION_PORT, PATRONI_PORT = 8101, 8008
SECOND_MEMBER = "127.0.0.2"
has_primary = threading.Event()
is_stalled, is_replaced = threading.Event(), threading.Event()
checks: list[str] = []  # the header X-Bulkhead-Check of each
released = threading.Event()  # requests for /stuck wait for it
stages = threading.Barrier(2, timeout=60)  # the request for /slow pauses between two waits


class StandIn(http.server.BaseHTTPRequestHandler):
    def handle(self) -> None:
        while is_stalled.is_set() and self.connection.getsockname() == ("127.0.0.1", PATRONI_PORT):
            time.sleep(0.05)  # poll interval
        with contextlib.suppress(OSError):  # a check that has timed out
            super().handle()

    def respond(self) -> None:
        if self.path == "/readyz":
            checks.append(self.headers["X-Bulkhead-Check"])
        if self.connection.getsockname()[0] == SECOND_MEMBER or self.path == "/primary":
            self.respond_as_patroni()
            return
        if self.path == "/slow":
            self.respond_slowly()
            return
        if self.path == "/stuck":
            released.wait(60)
        self.send_response(200 if has_primary.is_set() or self.path == "/readyz" else 500)
        self.send_header("Content-Length", "0")
        for totals in self.headers.get("Totals", "").split():
            self.send_header("X-Bulkhead-Queries", totals)
        self.end_headers()

    def respond_as_patroni(self) -> None:
        """The second member takes the lease as soon as the first has stalled, but is promoted later."""
        is_second = self.connection.getsockname()[0] == SECOND_MEMBER
        is_primary = (is_replaced if is_second else has_primary).is_set()
        self.send_response(200 if is_primary or (is_second and is_stalled.is_set()) else 503)
        self.end_headers()
        self.wfile.write(json.dumps({"role": "primary" if is_primary else "replica"}).encode())

    def respond_slowly(self) -> None:
        stages.wait()
        stages.wait()
        self.send_response(200)
        self.send_header("Content-Length", "1")
        self.end_headers()
        stages.wait()
        self.wfile.write(b".")

    do_GET = do_POST = respond


def serve(port: int, address: str = "127.0.0.1") -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(DIRECTORY / "pki/node.crt", DIRECTORY / "pki/node.key")
    server = http.server.ThreadingHTTPServer((address, port), StandIn)
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def request(method: str, path: str = "/", **headers: str) -> int:
    return response_to(method, path, **headers).status


def response_to(method: str, path: str, **headers: str) -> http.client.HTTPResponse:
    context = ssl.create_default_context(cafile=DIRECTORY / "pki/ca.crt")
    context.check_hostname = False
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    connection = http.client.HTTPSConnection("127.0.0.1", timeout=60, context=context)
    connection.request(method, path, headers=headers)
    return connection.getresponse()


def wait_for(command: str, pattern: str = "") -> str:
    """Polls the runtime API until its response matches, and returns it."""
    for _ in range(300):
        with socket.socket(socket.AF_UNIX) as api:
            if api.connect_ex("/run/haproxy/admin.sock") == 0:
                api.sendall(f"{command}\n".encode())
                if re.search(pattern, response := api.makefile().read()):
                    return response
        time.sleep(0.1)  # poll interval
    sys.exit(f"Timed out: {command}")


def logged_requests(count: int) -> list[dict[str, object]]:
    log = wait_for("show events requests", f'(?s)("queries".*){{{count}}}')
    return [json.loads(line) for line in re.findall(r'\{.*"queries".*', log)]


def set_primary(state: str) -> None:
    (has_primary.set if state == "UP" else has_primary.clear)()
    wait_for("show stat", f"(?m)^postgres_primary,BACKEND,.*,{state},")


def wait_until_held(count: int) -> None:
    wait_for("show table held", f"conn_cur={count}\n")


def observe_progress(clients: ThreadPoolExecutor) -> dict[str, object]:
    show = "show table progress"
    tables: dict[str, object] = {"idle": wait_for(show)}
    slow = clients.submit(response_to, "POST", "/slow")
    stages.wait()
    tables["running"] = wait_for(show)
    wait_for("experimental-mode on; set var proc.requests_held_until expr date(60)")
    held = clients.submit(request, "POST")
    wait_for("show stat", r"(?m)^public,FRONTEND,,,2,")
    stages.wait()
    response = slow.result()
    tables["one streaming, one held"] = wait_for(show)
    wait_for("experimental-mode on; set var proc.requests_held_until int(0)")
    stages.wait()
    response.read()
    held.result()
    tables["finished"] = wait_for(show, "forwarded .*conn_cur=0")
    return tables


def observe_sites() -> dict[str, object]:
    blog = {"Host": "BLOG.example:443", "Authorization": "Basic dGVhbTpzZWNyZXQ="}  # team:secret
    results: dict[str, object] = {"no login": [request("GET"), request("GET", Host="blog.example")]}
    names = ("a.b.Blog.example.:443", "www.blog.example", "myblog.example", "a.blog.example.org")
    results["subdomains"] = [request("GET", Host=name) for name in names]
    share = int(sys.argv[-1])
    with ThreadPoolExecutor(share) as clients:
        stuck = [clients.submit(request, "GET", "/stuck", **blog) for _ in range(share)]
        wait_for("show stat", rf"(?m)^pool_blog.web,BACKEND,\d+,\d+,{share},")
        results["full"] = [request("GET"), request("GET", **blog)]
        released.set()
    return results | {"stuck": sorted({response.result() for response in stuck})}


def observe_pause(clients: ThreadPoolExecutor) -> dict[str, object]:
    def set_times(**seconds: int) -> None:
        for name, value in seconds.items():
            wait_for(f"experimental-mode on; set var proc.{name}_until.blog expr date({value})", r"^\s*$")

    def get() -> int:
        return request("GET", Host="blog.example")

    set_times(held=60, paused=60)
    held = [clients.submit(get), clients.submit(get)]
    wait_until_held(2)
    results: dict[str, object] = {"beyond the number": get(), "other site": request("GET")}
    checks.clear()
    while len(checks) < 4:
        time.sleep(0.1)  # poll interval
    results["checks"] = sorted(set(checks))
    set_times(paused=0, held=0)
    results["held"] = [response.result() for response in held]
    set_times(held=2, paused=60)
    return results | {"beyond the time": get()}


def observe_queries() -> dict[str, object]:
    sent = [{"Totals": "7,7 876,1500"}, {"Totals": "-1,-1"}, {"X-Bulkhead-Queries": "7,7"}]
    received = [response_to("GET", "/", **headers).getheader("X-Bulkhead-Queries") for headers in sent]
    return {
        "log": [[event["queries"], event["milliseconds_queries"]] for event in logged_requests(3)],
        "client": received,
    }


def observe_pooled_session() -> dict[str, object]:
    with (
        socket.create_server(("127.0.0.1", int(sys.argv[-1]))) as pgbouncer,
        socket.create_connection(("127.0.0.1", 6432), timeout=60) as client,
    ):
        pgbouncer.settimeout(60)
        with pgbouncer.accept()[0]:
            set_primary("DOWN")
            return {"closed": client.recv(1) == b""}


def is_readable(connection: socket.socket, seconds: float) -> bool:
    return bool(select.select([connection], [], [], seconds)[0])


def observe_stall(clients: ThreadPoolExecutor) -> dict[str, object]:
    wait_for("show stat", "(?m)^postgres_primary,second,.*,DOWN,")
    postgres = socket.create_server(("127.0.0.1", int(sys.argv[-1])))
    sessions = [socket.create_connection(("127.0.0.1", 5432)), postgres.accept()[0]]
    wait_for("show stat", "(?m)^postgres_primary,node,.*,UP,")
    wait_for("show stalled")
    checks.clear()
    is_stalled.set()
    end = time.monotonic() + 6
    wait_for("show stalled", "postgres_primary/node")
    held = clients.submit(request, "POST")
    sessions.append(socket.create_connection(("127.0.0.1", 5432)))
    results: dict[str, object] = {"connects early": is_readable(postgres, max(0, end - time.monotonic()))}
    is_stalled.clear()
    results |= {"held": held.result(), "connects later": is_readable(postgres, 30)}
    results |= {"closed": is_readable(sessions[0], 0), "check": checks[-1]}
    is_stalled.set()
    wait_for("show stalled", "postgres_primary/node")
    is_replaced.set()
    return results | {"closed when replaced": is_readable(sessions[0], 10)}


def observe(clients: ThreadPoolExecutor) -> dict[str, object]:
    set_primary("UP")
    if "--stall" in sys.argv:
        return observe_stall(clients)
    if "--pause" in sys.argv:
        return observe_pause(clients)
    if "--queries" in sys.argv:
        return observe_queries()
    if "--sites" in sys.argv:
        return observe_sites()
    if "--pooled" in sys.argv:
        return observe_pooled_session()
    if "--progress" in sys.argv:
        return observe_progress(clients)
    results: dict[str, object] = {"before": request("POST")}
    set_primary("DOWN")
    if "--for-good" in sys.argv:
        return results | {
            "after the time limit": [request("POST"), request("POST")],
            "log": logged_requests(3),
        }
    held = [clients.submit(request, "POST")]
    wait_until_held(1)
    results["health check"] = request("GET", "/readyz")
    results["static file"] = request("GET", "/static/site.css")
    results["prefers no wait"] = request("POST", Prefer="wait=0")
    held.append(clients.submit(request, "GET"))
    if "--holds-reads" not in sys.argv:
        results["read"] = held.pop().result()
        results["fetch"] = request("POST", "/alice/shop.git/git-upload-pack")
        held.append(clients.submit(request, "POST"))
    wait_until_held(2)
    results["beyond the limit"] = request("POST")
    set_primary("UP")
    results["held"] = [response.result() for response in held]
    return results


for directory in ("/run/haproxy", "/var/lib/haproxy"):
    Path(directory).mkdir(exist_ok=True)
serve(APPLICATION_PORT)
serve(PATRONI_PORT)
serve(PATRONI_PORT, SECOND_MEMBER)
command = ["haproxy", "-db", "-f", str(DIRECTORY / "haproxy.cfg"), "-f", str(DIRECTORY / "users.cfg")]
with subprocess.Popen(command, stdout=sys.stderr) as haproxy, ThreadPoolExecutor() as pool:
    try:
        print(json.dumps(observe(pool)))
    finally:
        haproxy.terminate()
