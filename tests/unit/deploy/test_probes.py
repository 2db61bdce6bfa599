"""Requests to one server: the probe against a TLS server on the loopback, and how its responses are rated."""

import json
import ssl
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
from simulated_site import NEW, OLD

from bulkhead.node.load_balancers.browser import LOOP
from bulkhead.node.probes import pinned
from bulkhead.node.tls import client_context
from bulkhead.operations.tiers.application.probes import problem_in


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        is_proxied = (self.headers["Host"], self.headers["X-Forwarded-Proto"]) == ("shop.example", "https")
        location = {"/": "/login", "/loop": "/loop"}.get(self.path)
        self.send_response(400 if not is_proxied else 302 if location else 404)
        self.send_header("Location", location or "")
        self.send_header("X-Bulkhead-Release", NEW)
        self.end_headers()


def test_probe_sends_requests_and_follows_redirects_as_a_load_balancer(tmp_path, monkeypatch, capsys):
    command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=app1 -addext subjectAltName=DNS:app1"
    subprocess.run([*command.split(), "-keyout", "node.key", "-out", "node.crt"], cwd=tmp_path, check=True)
    (tmp_path / "ca.crt").symlink_to("node.crt")
    client = client_context(tmp_path / "ca.crt", (tmp_path / "node.crt", tmp_path / "node.key"))
    monkeypatch.setattr(pinned, "tls_context", lambda: client)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "node.crt", tmp_path / "node.key")

    def run(**order):
        monkeypatch.setattr(
            sys, "argv", ["", json.dumps({"server": "app1", "address": "127.0.0.1", **order})]
        )
        pinned.main({})
        return json.loads(capsys.readouterr().out)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket, port = context.wrap_socket(server.socket, server_side=True), server.server_port
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        site = "https://shop.example"
        pages = run(pages={f"{site}/": port, f"{site}/loop": port}, names=["shop.example"])
        (row,) = run(asks=[[port, "/"]], host="shop.example")
        (impostor,) = run(asks=[[port, "/"]], host="shop.example", server="app2")
        server.shutdown()
    assert list(pages.values()) == [[f"{site}/login", 404, ""], [f"{site}/loop", 302, LOOP]]
    assert (row[2], row[4], row[6]) == (302, NEW, "/login")
    assert impostor[2] is None


@pytest.mark.parametrize(
    ("row", "wrong"),
    [
        ([8001, "/readyz", 200, 5, NEW, ""], ""),
        ([8001, "/readyz", 503, 5, NEW, "no database"], "/readyz returned 503: no database"),
        ([8001, "/", 404, 5, NEW, ""], ""),
        ([8001, "/", 500, 5, NEW, "boom"], "/ returned 500: boom"),
        ([8001, "/", 500, 5, NEW, "<html>\n<title>Server Error</title>\n"], "/ returned 500: Server Error"),
        ([8001, "/", 200, 5, OLD, ""], f"/ was served by release {OLD}"),
        ([8001, "/", 200, 5, "", ""], ""),
        ([8001, "/", None, 5, "", "timed out"], "/: timed out"),
        ([8001, "/api/", 400, 5, NEW, "a field is missing"], ""),
        ([8001, "/", 200, 5, "v1.2.3", ""], ""),  # the application's own header of this name
    ],
)
def test_probe_responses_are_classified(row: list[Any], wrong: str) -> None:
    assert problem_in(row, "/readyz", NEW) == wrong


def test_a_probe_of_an_application_without_health_checks() -> None:
    def wrong(status: int, path: str = "/") -> str:
        return problem_in([8001, path, status, 5, NEW, "", None], None, NEW, "shop.example")

    assert wrong(302) == wrong(404) == wrong(400, "/api/") == ""
    assert wrong(400) == "/ returned 400 to Host shop.example: add it to ALLOWED_HOSTS"
