"""Runs on a load balancer: requests to one application server, as HAProxy would send them.

The argument is JSON: {"server": name, "address": ..., "host": ..., "asks": [[port, path], ...]}. The output
is a list of [port, path, status or null, milliseconds, the release that responded, the body, the redirect
target or null]. With "seconds", no request starts after that time.

With "pages": {URL: port} and the site's "names" instead of "asks", it follows redirects as a browser does,
and prints {URL: [the last URL, status, problem]}.
"""

import json
import sys
import time
from typing import Any

from bulkhead.node.http_client import Connection
from bulkhead.node.load_balancers.browser import Browser
from bulkhead.node.probing import tls_context

TIMEOUT_SECONDS = 10
# Gunicorn's workers name their release in responses to probes (application/gunicorn_worker.py).
HEADERS = {"X-Forwarded-Proto": "https", "X-Bulkhead-Probe": "1", "Connection": "close"}


def connect(order: dict[str, Any], port: int) -> Connection:
    return Connection(
        order["address"], port, seconds=TIMEOUT_SECONDS, tls=tls_context(), name=order["server"]
    )


def visit(order: dict[str, Any], url: str, port: int) -> list[Any]:
    page = Browser(order["names"], lambda _name: connect(order, port), HEADERS).open(url)
    return [page.url, page.status, page.problem]


def probe(order: dict[str, Any], port: int, path: str) -> list[Any]:
    connection = connect(order, port)
    started = time.monotonic()
    try:
        response = connection.fetch(path, {"Host": order["host"], **HEADERS}, max_bytes=300)
        text = response.text.strip()
        release = response.headers["X-Bulkhead-Release"] or response.headers.get("X-Release", "")
        result = [response.status, release, response.headers["Location"]]
    except OSError as error:
        text = str(error) or type(error).__name__
        result = [None, "", None]
    return [port, path, result[0], round((time.monotonic() - started) * 1000), result[1], text, result[2]]


def main(_request: object) -> None:
    given = json.loads(sys.argv[1])
    if "pages" in given:
        print(json.dumps({url: visit(given, url, port) for url, port in given["pages"].items()}))
        return
    deadline = time.monotonic() + given.get("seconds", float("inf"))
    print(
        json.dumps([probe(given, port, path) for port, path in given["asks"] if time.monotonic() < deadline])
    )
