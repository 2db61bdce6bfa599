"""Runs on a load balancer: requests to one application server, as HAProxy would send them.

The argument is JSON: {"server": name, "address": ..., "host": ..., "asks": [[port, path], ...]}. The output
is a list of [port, path, status or null, milliseconds, the release that responded, the body, the redirect
target or null]. With "seconds", no request starts after that time.
"""

import functools
import http.client
import json
import socket
import ssl
import sys
import time
from typing import Any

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


def ask(order: dict[str, Any], port: int, path: str) -> list[Any]:
    context = client_context()
    started = time.monotonic()
    connection = http.client.HTTPSConnection(order["server"], timeout=TIMEOUT_SECONDS, context=context)
    try:
        raw = socket.create_connection((order["address"], port), timeout=TIMEOUT_SECONDS)
        raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.sock = context.wrap_socket(raw, server_hostname=order["server"])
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
    deadline = time.monotonic() + given.get("seconds", float("inf"))
    print(json.dumps([ask(given, port, path) for port, path in given["asks"] if time.monotonic() < deadline]))
