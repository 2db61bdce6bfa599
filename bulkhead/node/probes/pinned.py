"""Runs on a load balancer: requests to one application server, as HAProxy would send them.

The argument is JSON: {"server": name, "address": ..., "host": ..., "asks": [[port, path], ...]}. The output
is a list of [port, path, status or null, milliseconds, the release that responded, the body, the redirect
target or null]. With "seconds", no request starts after that time.

With "pages": {URL: port} and the site's "names" instead of "asks", it follows redirects as a browser does,
and prints {URL: [the last URL, status, problem]}.
"""

import functools
import http.client
import json
import ssl
import sys
import time
from typing import Any

from bulkhead.node.load_balancers.browser import Browser

PKI = "/etc/bulkhead/pki/"
TIMEOUT_SECONDS = 10
# Gunicorn's workers name their release in responses to probes (application/gunicorn_worker.py).
HEADERS = {"X-Forwarded-Proto": "https", "X-Bulkhead-Probe": "1", "Connection": "close"}


@functools.cache
def client_context() -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=PKI + "ca.crt")
    # An operator's CA may lack extensions that Python's strict mode requires. HAProxy accepts it too.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.load_cert_chain(PKI + "node.crt", PKI + "node.key")
    return context


class Connection(http.client.HTTPConnection):
    def __init__(self, order: dict[str, Any], port: int) -> None:
        super().__init__(order["address"], port, timeout=TIMEOUT_SECONDS)
        self._server, self._tls = order["server"], client_context()

    def connect(self) -> None:
        super().connect()
        self.sock = self._tls.wrap_socket(self.sock, server_hostname=self._server)


def visit(order: dict[str, Any], url: str, port: int) -> list[Any]:
    page = Browser(order["names"], lambda _name: Connection(order, port), HEADERS).open(url)
    return [page.url, page.status, page.problem]


def ask(order: dict[str, Any], port: int, path: str) -> list[Any]:
    connection = Connection(order, port)
    started = time.monotonic()
    try:
        connection.request("GET", path, headers={"Host": order["host"], **HEADERS})
        response = connection.getresponse()
        text = response.read(300).decode("utf-8", "replace").strip()
        release = response.headers.get("X-Bulkhead-Release") or response.headers.get("X-Release", "")
        result = [response.status, release, response.headers.get("Location")]
    except (OSError, http.client.HTTPException) as error:
        text = str(error) or type(error).__name__
        result = [None, "", None]
    finally:
        connection.close()
    return [port, path, result[0], round((time.monotonic() - started) * 1000), result[1], text, result[2]]


def main(_request: object) -> None:
    given = json.loads(sys.argv[1])
    if "pages" in given:
        print(json.dumps({url: visit(given, url, port) for url, port in given["pages"].items()}))
        return
    deadline = time.monotonic() + given.get("seconds", float("inf"))
    print(json.dumps([ask(given, port, path) for port, path in given["asks"] if time.monotonic() < deadline]))
