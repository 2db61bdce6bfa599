"""HTTP requests to the cluster's own services. They follow no redirect and use no proxy (ADR 57)."""

from __future__ import annotations

import http.client
import socket
import ssl
from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True)
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def text(self) -> str:
        return self.body.decode(errors="replace")


class Connection(http.client.HTTPConnection):
    """To a host and port, or to the path of a Unix socket. `name` is the one in the server's certificate."""

    def __init__(
        self,
        address: str,
        port: int | None = None,
        *,
        seconds: float,
        tls: ssl.SSLContext | None = None,
        name: str | None = None,
    ) -> None:
        self.default_port = http.client.HTTPS_PORT if tls else http.client.HTTP_PORT
        self._socket_path = address if address.startswith("/") else None
        super().__init__("localhost" if self._socket_path else address, port, timeout=seconds)
        self.name, self._tls = name or self.host, tls

    def connect(self) -> None:
        if self._socket_path:
            self.sock = socket.socket(socket.AF_UNIX)
            self.sock.settimeout(self.timeout)
            self.sock.connect(self._socket_path)
        else:
            super().connect()
        if self._tls:
            self.sock = self._tls.wrap_socket(self.sock, server_hostname=self.name)

    def fetch(
        self,
        path: str,
        headers: Mapping[str, str] | None = None,
        body: str | None = None,
        *,
        method: str | None = None,
        max_bytes: int | None = None,
        keep_alive: bool = False,
    ) -> Response:
        """Sends GET, or POST with a body. Every failure is an OSError, and closes the connection."""
        try:
            self.request(method or ("GET" if body is None else "POST"), path, body, headers or {})
            response = self.getresponse()
            is_endless = response.headers.get_content_type() == "text/event-stream"
            result = Response(
                response.status, response.headers, b"" if is_endless else response.read(max_bytes)
            )
        except (OSError, http.client.HTTPException) as error:
            self.close()
            if isinstance(error, OSError):
                raise
            raise ConnectionError(str(error) or type(error).__name__) from error
        if not keep_alive:
            self.close()
        return result
