"""The cluster tests' load generator must detect lost requests. Here a server loses them on purpose."""

import http.server
import socketserver
import ssl
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import inventory as make_inventory

from bulkhead.operations.commands.drills.load import Load, Sample, everything
from tests.scenario import wait_until

KINDS = {"new", "kept", "stream", "write"}


class Server(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wrong = ""  # the path that fails, and how
    how = ""

    def do_GET(self) -> None:
        path = self.path.partition("?")[0]
        body = b"chunk\nend\n" if path == "/stream" else b"well"
        status = 200
        if path == self.wrong:
            if self.how == "nothing":
                self.close_connection = True
                return
            status = int(self.how) if self.how.isdigit() else 200
            if self.how == "short":
                body = b"chunk\n"
        self.send_response(status)
        self.send_header("Content-Length", str(len(body) + (100 if self._cuts(path) else 0)))
        self.send_header("X-Served-By", "app1")
        self.send_header("X-Release", "0123456789ab")
        self.end_headers()
        self.wfile.write(body)
        if self._cuts(path):
            self.close_connection = True

    def _cuts(self, path: str) -> bool:
        return path == self.wrong and self.how == "cut"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(500 if self.wrong == "POST" else 201)
        self.send_header("X-Request-ID", "0199-abcd")
        self.send_header("Content-Length", "11")
        self.end_headers()
        self.wfile.write(b"no database")

    def log_message(self, *_arguments: Any) -> None:
        pass


@pytest.fixture(scope="module")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("tls")
    arguments = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=load"
    arguments += " -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out certificate.pem"
    subprocess.run(["openssl", *arguments.split()], cwd=directory, check=True, capture_output=True)
    return directory


@pytest.fixture
def port(certificate: Path) -> Iterator[int]:
    Server.wrong = Server.how = ""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Server) as server:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate / "certificate.pem", certificate / "key.pem")
        server.socket = context.wrap_socket(server.socket, server_side=True)
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield server.server_port
        server.shutdown()


def loaded(port: int, certificate: Path, **variables: Any) -> Load:
    """A load that has made every kind of request, however busy the machine is."""
    authority = (certificate / "certificate.pem").read_text()
    clients = everything(["127.0.0.1"], writes=True)
    inventory = make_inventory(pki_ca_certificate=authority, **variables)
    load = Load(inventory, clients, token="t", paths=["/"], port=port)
    with load:
        wait_until(lambda: {sample.kind for sample in load.samples} >= KINDS, 30, "every kind of request")
    return load


def test_healthy_server_loses_nothing(port: int, certificate: Path) -> None:
    load = loaded(port, certificate)
    assert load.lost == 0, load.summary
    assert set(load.asked) == KINDS
    assert load.requests == sum(load.releases.values())


def test_redirect_is_accepted_without_a_health_check_path(port: int, certificate: Path) -> None:
    Server.wrong, Server.how = "/", "302"
    assert loaded(port, certificate).lost > 0
    assert loaded(port, certificate, application={"name": "shop"}).lost == 0


def test_rate_limited_request_is_lost(port: int, certificate: Path) -> None:
    Server.wrong, Server.how = "/", "429"
    assert loaded(port, certificate, application={"name": "shop"}).lost > 0


@pytest.mark.parametrize(
    ("wrong", "how", "kinds", "error"),
    [
        ("/", "503", {"new", "kept"}, "status 503"),
        ("/", "cut", {"new", "kept"}, "IncompleteRead"),
        ("/", "nothing", {"new", "kept"}, "RemoteDisconnected"),
        ("/stream", "short", {"stream"}, "cut after 6 bytes"),
        ("/stream", "cut", {"stream"}, "IncompleteRead"),
        ("POST", "", {"write"}, "status 500"),
    ],
)
def test_losses_are_counted_by_kind(
    wrong: str, how: str, kinds: set[str], error: str, port: int, certificate: Path
) -> None:
    Server.wrong, Server.how = wrong, how
    load = loaded(port, certificate)
    assert load.lost > 0
    assert {loss.kind for loss in load.losses} == kinds, load.summary
    assert all(error in loss.error for loss in load.losses), load.summary
    assert f"lost {load.lost}" in load.summary


def test_summary_has_the_request_id_and_body_of_an_error(port: int, certificate: Path) -> None:
    Server.wrong = "POST"
    summary = loaded(port, certificate).summary
    assert "0199-abcd" in summary
    assert "no database" in summary


def test_a_server_that_closes_every_connection_loses_everything(certificate: Path) -> None:
    with socketserver.TCPServer(("127.0.0.1", 0), socketserver.BaseRequestHandler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        load = loaded(server.server_address[1], certificate)
        server.shutdown()
    assert load.lost == load.requests > 0


def test_longest_gap_is_between_successful_responses() -> None:
    with Load(make_inventory(), []) as load:
        now = time.time()
        for ago, error in [(100, ""), (70, "status 503"), (40, "")]:
            load.samples.append(Sample(now - ago, now - ago, "new", "127.0.0.1", error))
    assert load.longest_gap == pytest.approx(60)
