"""Read-only requests between the instances of one service on several hosts, over mutual TLS.

A request is one line. The server accepts only its peers' addresses, with a certificate of the cluster's CA.
An empty request is a poll, after which the connection stays open: a handshake costs more than the rest.
"""

from __future__ import annotations

import contextlib
import functools
import io
import json
import os
import socket
import socketserver
import ssl
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

RESPONSE_SECONDS = 2.0
STALL_SECONDS = 30.0
LINE_BYTES = 1 << 20
IP_FREEBIND = 15  # at boot, a private interface may get its address late

Respond = Callable[[str, io.BufferedIOBase], None]


def write_json(stream: io.BufferedIOBase, value: object) -> None:
    stream.write(json.dumps(value).encode() + b"\n")


def read_json(stream: io.BufferedIOBase) -> Any:
    return json.loads(stream.readline(LINE_BYTES))


@functools.lru_cache(maxsize=2)
def _load_context(pki: str, is_server: bool, _modified: int) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(f"{pki}/ca.crt")
    context.load_cert_chain(f"{pki}/node.crt", f"{pki}/node.key")
    return context


@dataclass(frozen=True)
class PeerGroup:
    host: str  # this one
    addresses: Mapping[str, str]  # of all members, by name
    port: int
    pki: str = "/etc/bulkhead/pki"
    _kept: dict[str, ssl.SSLSocket] = field(default_factory=dict, init=False, repr=False, compare=False)

    @property
    def others(self) -> list[str]:
        return [name for name in self.addresses if name != self.host]

    def _context(self, *, is_server: bool) -> ssl.SSLContext:
        """Follows a renewal of the certificates, so that the service needs no reload."""
        modified = max(os.stat(f"{self.pki}/{name}").st_ctime_ns for name in ("ca.crt", "node.crt"))
        return _load_context(self.pki, is_server, modified)

    def serve(self, respond: Respond) -> socketserver.TCPServer:
        """Responds to requests in background threads."""
        group, address = self, self.addresses[self.host]

        class Server(socketserver.ThreadingTCPServer):
            address_family = socket.AF_INET6 if ":" in address else socket.AF_INET
            allow_reuse_address = daemon_threads = True
            request_queue_size = 64

            def server_bind(self) -> None:
                self.socket.setsockopt(socket.IPPROTO_IP, IP_FREEBIND, 1)
                super().server_bind()

            def verify_request(self, _request: Any, client_address: Any) -> bool:
                return any(group.addresses[name] == client_address[0] for name in group.others)

            def finish_request(self, request: Any, _client_address: Any) -> None:
                request.settimeout(STALL_SECONDS)
                with contextlib.suppress(OSError):
                    group._respond_on(request, respond)

        server = Server((address, self.port), socketserver.BaseRequestHandler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return server

    def _respond_on(self, plain: socket.socket, respond: Respond) -> None:
        context = self._context(is_server=True)
        with context.wrap_socket(plain, server_side=True) as connection, connection.makefile("rwb") as stream:
            while line := stream.readline(LINE_BYTES):
                respond(request := line.decode(errors="replace").strip(), stream)
                stream.flush()
                # After a change of the certificates, the peer must authenticate again.
                if request or context is not self._context(is_server=True):
                    return

    def _connect(self, peer: str) -> ssl.SSLSocket:
        source = (self.addresses[self.host], 0)
        with socket.create_connection((self.addresses[peer], self.port), RESPONSE_SECONDS, source) as plain:
            return self._context(is_server=False).wrap_socket(plain, server_hostname=peer)

    @contextlib.contextmanager
    def request(self, peer: str, line: str, seconds: float = RESPONSE_SECONDS) -> Iterator[io.BufferedIOBase]:
        """Yields the response. `seconds` limits each read. Raises OSError."""
        with self._connect(peer) as connection, connection.makefile("rb") as stream:
            connection.settimeout(seconds)
            connection.sendall(f"{line}\n".encode())
            yield stream

    def poll(self, peers: Iterable[str]) -> dict[str, Any]:
        """Sends an empty request to the peers in parallel, and returns the JSON of those that respond."""
        responses, names = {}, list(peers)
        for peer in self._kept.keys() - names:
            self._kept.pop(peer).close()

        def read(peer: str) -> None:
            with contextlib.suppress(OSError, ValueError):
                responses[peer] = self._poll(peer)

        with ThreadPoolExecutor(16) as pool:
            list(pool.map(read, names))
        return responses

    def _poll(self, peer: str) -> Any:
        if kept := self._kept.pop(peer, None):
            if kept.context is self._context(is_server=False):
                # The peer may have closed it. A timeout is final, or a dead host would take two.
                with contextlib.suppress(ConnectionError, ssl.SSLError, ValueError):
                    return self._poll_on(peer, kept)
            kept.close()
        return self._poll_on(peer, self._connect(peer))

    def _poll_on(self, peer: str, connection: ssl.SSLSocket) -> Any:
        with contextlib.ExitStack() as on_failure, connection.makefile("rb") as stream:
            on_failure.enter_context(connection)
            connection.sendall(b"\n")
            response = read_json(stream)
            on_failure.pop_all()
        self._kept[peer] = connection
        return response
