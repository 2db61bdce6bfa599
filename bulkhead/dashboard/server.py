"""Serves the page on loopback.

A token in the path keeps out other users of this machine and other sites in the browser. A cookie would not:
browsers send it to every port. The browser only names a page, so it cannot send queries of its own.
"""

import contextlib
import json
import re
import secrets
from collections.abc import Sequence
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

from bulkhead.dashboard.data import View
from bulkhead.dashboard.panels import Page
from bulkhead.dashboard.source import Source
from bulkhead.errors import Error, SettingsError
from bulkhead.terminal.streams import typed_again

STATIC = Path(__file__).parent / "static"
FILES = {
    "": ("index.html", "text/html"),
    "dashboard.js": ("dashboard.js", "text/javascript"),
    "dashboard.css": ("dashboard.css", "text/css"),
    "uplot.js": ("uplot/uPlot.iife.min.js", "text/javascript"),
    "uplot.css": ("uplot/uPlot.min.css", "text/css"),
}
HEADERS = {
    # With Trusted Types, the browser refuses to turn any string into HTML.
    "Content-Security-Policy": "default-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'; require-trusted-types-for 'script'",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",  # a link to a runbook must not reveal the token
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}
# Other names mean DNS rebinding. Any port is allowed, because `ssh -L` may change it.
LOOPBACK = re.compile(r"(127\.0\.0\.1|localhost)(:\d+)?")
MIN_SECONDS, MAX_SECONDS = 60, 366 * 86400


class Server(ThreadingHTTPServer):
    def __init__(self, environment: str, pages: Sequence[Page], source: Source, port: int = 0) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.environment = environment
        self.pages = {page.name: page for page in pages}
        self.source = source
        self.token = secrets.token_urlsafe(24)
        self.url = f"http://127.0.0.1:{self.server_port}/{self.token}/"

    def view(self, query: str) -> View:
        """The selection in a URL's query. Raises SettingsError if it is invalid."""
        parameters = dict(parse_qsl(query))
        name, seconds, end = (
            parameters.get("page", ""),
            parameters.get("range", ""),
            parameters.get("end", "0"),
        )
        if name not in self.pages:
            raise SettingsError(f"There is no page {name!r}.", hint=f"Use one of: {', '.join(self.pages)}.")
        if not re.fullmatch("[0-9]{1,9}", seconds) or not MIN_SECONDS <= int(seconds) <= MAX_SECONDS:
            raise SettingsError(
                f"range must be from {MIN_SECONDS} to {MAX_SECONDS} seconds, not {seconds!r}."
            )
        if not re.fullmatch("[0-9]{1,10}", end):
            raise SettingsError(f"end must be a Unix time in seconds, not {end!r}.")
        return View(self.pages[name], int(seconds), int(end) or None, parameters.get("only", ""))


class Handler(BaseHTTPRequestHandler):
    server: Server
    timeout = 60  # an idle connection holds a thread

    def do_GET(self) -> None:
        path, _, query = self.path.partition("?")
        token, slash, name = path.removeprefix("/").partition("/")
        has_token = slash and secrets.compare_digest(token.encode(), self.server.token.encode())
        if not has_token or not LOOPBACK.fullmatch(self.headers.get("Host", "")):
            self._fail(HTTPStatus.FORBIDDEN, "Open the URL that `bulkhead dashboard` printed.")
            return
        try:
            self._route(name, query)
        except Error as error:
            status = HTTPStatus.BAD_REQUEST if isinstance(error, SettingsError) else HTTPStatus.BAD_GATEWAY
            self._fail(status, typed_again(f"{error.message} {error.hint}".strip()))

    def _route(self, name: str, query: str) -> None:
        server = self.server
        if name in FILES:
            file, content_type = FILES[name]
            self._send(HTTPStatus.OK, content_type, (STATIC / file).read_bytes())
        elif name == "api/site":
            pages = {page.name: page.label for page in server.pages.values()}
            self._json({"environment": server.environment, "pages": pages})
        elif name == "api/alerts":
            self._json(server.source.alerts())
        elif name == "api/page":
            self._json(server.source.page(server.view(query)))
        else:
            self._fail(HTTPStatus.NOT_FOUND, "Not found.")

    def _json(self, body: object) -> None:
        self._send(HTTPStatus.OK, "application/json", json.dumps(body, separators=(",", ":")).encode())

    def _fail(self, status: HTTPStatus, message: str) -> None:
        self._send(status, "text/plain", message.encode())

    def _send(self, status: HTTPStatus, content_type: str, body: bytes) -> None:
        headers = {"Content-Type": f"{content_type}; charset=utf-8", "Content-Length": str(len(body))}
        with contextlib.suppress(ConnectionError):  # the browser has moved on to another page
            self.send_response(status)
            for name, value in (headers | HEADERS).items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *_arguments: Any) -> None:
        """Logs nothing: every path has the token."""
