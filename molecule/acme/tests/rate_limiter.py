"""Runs on the CA's host: a proxy for pebble, which has neither rate limits nor profiles.

    python3 rate_limiter.py ADDRESS PORT PEBBLE_PORT

It logs each order, and refuses it as Let's Encrypt does once the number in ALLOWANCE is used up.
"""

import base64
import json
import ssl
import sys
import time
from contextlib import closing
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

ALLOWANCE = Path("/run/order-allowance")
RETRY_SECONDS = 34 * 3600
CERTIFICATE, KEY = "/etc/pebble/tls.crt", "/etc/pebble/tls.key"


class Proxy(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/order-plz":
            print("order", base64.urlsafe_b64decode(json.loads(body)["payload"] + "==").decode(), flush=True)
            allowance = int(ALLOWANCE.read_text())
            if allowance == 0:
                self.refuse()
                return
            ALLOWANCE.write_text(str(allowance - 1))
        context = ssl.create_default_context(cafile=CERTIFICATE)
        with closing(HTTPSConnection(sys.argv[1], int(sys.argv[3]), context=context)) as pebble:
            pebble.request(
                self.command, self.path, body, dict(self.headers)
            )  # its URLs follow the Host header
            response = pebble.getresponse()
            self.respond(response.status, response.getheaders(), response.read())

    do_HEAD = do_POST = do_GET

    def refuse(self) -> None:
        retry_at = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(time.time() + RETRY_SECONDS))
        detail = f"too many certificates, retry after {retry_at}: see the documentation"
        problem = {"type": "urn:ietf:params:acme:error:rateLimited", "detail": detail, "status": 429}
        self.respond(429, [("Retry-After", str(RETRY_SECONDS))], json.dumps(problem).encode())

    def respond(self, status: int, headers: list[tuple[str, str]], body: bytes) -> None:
        self.send_response_only(status)
        for name, value in headers:
            if name != "Transfer-Encoding":
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(CERTIFICATE, KEY)
    with ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Proxy) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        server.serve_forever()
