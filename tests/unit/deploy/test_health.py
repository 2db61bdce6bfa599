"""Health checks send browser-like requests, and accept any page if the application has no health path."""

import http.server
import socketserver
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from bulkhead.node.application.health import host_header, is_good, problem
from bulkhead.node.application.readiness import check
from bulkhead.node.errors import Refusal

HOST = "shop.example"


@pytest.mark.parametrize(
    ("status", "location", "stated", "expected"),
    [
        (200, None, True, ""),
        (204, None, True, ""),
        (404, None, False, ""),
        (302, "/login/", False, ""),
        (301, "https://www.shop.example/", False, ""),
        (503, None, False, "/ returned 503: database: gone"),
        (503, None, True, "/ returned 503: database: gone"),
        (404, None, True, "/ returned 404: correct health.ready, or remove it"),
        (
            302,
            "/up/",
            True,
            "/ returned 302, a redirect to /up/: set health.ready to a path that returns 200",
        ),
        (400, None, False, "/ returned 400 to Host shop.example: add it to ALLOWED_HOSTS"),
        (400, None, True, "/ returned 400 to Host shop.example: add it to ALLOWED_HOSTS"),
    ],
)
def test_unhealthy_responses_come_with_a_hint(
    status: int, location: str | None, stated: bool, expected: str
) -> None:
    message = problem(status, "/", HOST, stated=stated, location=location, text="database:\n  gone")
    assert message == expected
    assert is_good(status, stated=stated) is (not expected)


@pytest.mark.parametrize("stated", [True, False])
@pytest.mark.parametrize("location", ["https://shop.example/", "https://shop.example", "/"])
def test_a_redirect_to_itself_is_never_good(location: str, stated: bool) -> None:
    assert "SECURE_PROXY_SSL_HEADER" in problem(301, "/", HOST, stated=stated, location=location)


def test_an_ipv6_address_is_in_brackets() -> None:
    assert [host_header(name) for name in (HOST, "192.0.2.1", "2001:db8::1", "[2001:db8::1]")] == [
        HOST,
        "192.0.2.1",
        "[2001:db8::1]",
        "[2001:db8::1]",
    ]


class Site(http.server.BaseHTTPRequestHandler):
    """Responds as Django does, with a page at `/shop/` only."""

    def address_string(self) -> str:
        return "unix"

    def log_message(self, *_: object) -> None:
        pass

    def do_GET(self) -> None:
        secure = self.headers["X-Forwarded-Proto"] == "https"
        status = 400 if self.headers["Host"] != HOST else 200 if self.path == "/shop/" else 404
        self.send_response(status if secure else 301)
        if not secure:
            self.send_header("Location", f"https://{HOST}{self.path}")
        self.end_headers()


@pytest.fixture
def site() -> Iterator[str]:
    """The socket of a running site."""
    with (
        tempfile.TemporaryDirectory() as place,  # a socket's path must be short
        socketserver.ThreadingUnixStreamServer(f"{place}/socket", Site) as server,
    ):
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield f"{place}/socket"
        server.shutdown()


def test_readiness_check_sends_browser_headers(site: str) -> None:
    assert check({"ready_path": "/shop/", "check_host": HOST}, site) == (True, "")
    assert check({"ready_path": "", "check_host": HOST}, site) == (True, "")


def test_a_release_that_will_never_be_ready_is_refused_at_once(site: str) -> None:
    with pytest.raises(Refusal, match=r"returned 400 to Host other\.example: add it to ALLOWED"):
        check({"ready_path": "", "check_host": "other.example"}, site)
    with pytest.raises(Refusal, match="/up returned 404"):
        check({"ready_path": "/up", "check_host": HOST}, site)


def test_release_that_is_not_listening_yet_is_retried(tmp_path: Path) -> None:
    ready, reason = check({"ready_path": "", "check_host": HOST}, str(tmp_path / "none"))
    assert not ready
    assert "does not respond" in reason
