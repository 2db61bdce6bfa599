"""Stands in for an application and database host: reports its name, and fails on demand.

Files in /run/sample control it: `unready` makes /readyz return 503, `role` contains primary or replica, and
`released` ends the responses of /stream.
"""

import http.server
import json
import pathlib
import socket
import socketserver
import ssl
import sys
import threading
import time
import urllib.parse

NAME, ADDRESS = sys.argv[1:3]
PKI = pathlib.Path("/etc/bulkhead/pki")
SWITCHES = pathlib.Path("/run/sample")
PATRONI_PORT = 8008
# The path for which Patroni returns 200, by role.
PATRONI = {"primary": "/primary", "replica": "/quorum?lag=2GB"}


class Web(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        url = urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(url.query))
        if self.server.server_address[1] == PATRONI_PORT:
            self.respond_as_patroni()
        elif url.path == "/readyz":
            self.say(503 if (SWITCHES / "unready").exists() else 200)
        elif query.get("crash") == NAME:
            self.close_connection = True
        elif url.path == "/stream":
            self.stream()
        else:
            self.say(int(query.get("status", 200)))

    def do_POST(self) -> None:
        self.do_GET()

    def do_OPTIONS(self) -> None:
        self.respond_as_patroni()

    def respond_as_patroni(self) -> None:
        if (SWITCHES / "busy").exists():
            time.sleep(2)  # the delay is the fault under test: Patroni waits this long for a busy PostgreSQL
        role = (SWITCHES / "role").read_text().strip() if (SWITCHES / "role").exists() else ""
        self.send_response(200 if self.path == PATRONI.get(role) else 503)
        self.end_headers()
        if self.command == "GET":
            xlog = {"location" if role == "primary" else "replayed_location": 1}
            status = {"role": role, "timeline": 1, "xlog": xlog, "dcs_last_seen": int(time.time())}
            self.wfile.write(json.dumps(status).encode())
            self.close_connection = True

    def say(self, status: int) -> None:
        port = self.server.server_address[1]
        headers = [[name, value] for name, value in self.headers.items()]
        body = json.dumps({"server": NAME, "port": port, "path": self.path, "headers": headers}).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        # As the request queue of an application server does.
        for name, value in urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query):
            if name.startswith("X-Bulkhead-"):
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def stream(self) -> None:
        self.send_response(200)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        while not (SWITCHES / "released").exists():
            self.wfile.write(b"5\r\ntick\n\r\n")
            time.sleep(0.1)
        self.wfile.write(b"0\r\n\r\n")

    def log_message(self, format: str, *arguments: object) -> None:
        """Logs nothing: the tests read HAProxy's log."""


class Secured(http.server.ThreadingHTTPServer):
    daemon_threads = True

    def __init__(self, port: int) -> None:
        super().__init__((ADDRESS, port), Web)
        self.context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=PKI / "ca.crt")
        self.context.verify_mode = ssl.CERT_REQUIRED
        self.context.load_cert_chain(PKI / "node.crt", PKI / "node.key")

    def finish_request(self, request: socket.socket, client_address: object) -> None:
        # Handshake in the connection's thread, so that a stalled client blocks no others.
        with self.context.wrap_socket(request, server_side=True) as secured:
            super().finish_request(secured, client_address)

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignores errors: refusing a client without a certificate is expected."""


class Echo(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        self.wfile.write(f"{NAME}\n".encode())
        for line in self.rfile:
            self.wfile.write(line)


class Plain(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True


servers = [Secured(port) for port in (8001, 8002, PATRONI_PORT)] + [
    Plain((ADDRESS, port), Echo) for port in (8003, 5432)
]
threads = [threading.Thread(target=server.serve_forever) for server in servers]
for thread in threads:
    thread.start()
