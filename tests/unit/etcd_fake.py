"""A fake etcd member for real clients: keys, transactions, and leases that expire."""

from __future__ import annotations

import base64
import itertools
import json
import ssl
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any


class Store:
    """The state that all members share."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.revision = itertools.count(1)
        self.keys: dict[str, tuple[str, int, str]] = {}  # value, revision, lease
        self.leases: dict[str, tuple[float, float]] = {}  # length, end

    def value(self, key: str) -> Any:
        with self.lock:
            self.expire()
            found = self.keys.get(base64.b64encode(key.encode()).decode())
        return json.loads(base64.b64decode(found[0])) if found else None

    def expire(self) -> None:
        over = {lease for lease, (_, end) in self.leases.items() if end < time.monotonic()}
        for lease in over:
            self.revoke(lease)

    def revoke(self, lease: str) -> None:
        self.leases.pop(lease, None)
        self.keys = {key: each for key, each in self.keys.items() if each[2] != lease}

    def answer(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        self.expire()
        if path == "auth/authenticate":
            return {"token": "t"}
        if path == "lease/grant":
            lease = str(next(self.revision))
            self.leases[lease] = (body["TTL"], time.monotonic() + body["TTL"])
            return {"ID": lease}
        if path == "lease/keepalive":
            length, _ = self.leases.get(body["ID"], (0, 0))
            if length:
                self.leases[body["ID"]] = (length, time.monotonic() + length)
            return {"result": {"TTL": str(length)} if length else {}}
        if path == "lease/revoke":
            self.revoke(body["ID"])
            return {}
        if path == "kv/put":
            self.put(body)
            return {}
        if path == "kv/deleterange":
            self.keys.pop(body["key"], None)
            return {}
        if path == "kv/range":
            first, end = (base64.b64decode(body[name]) for name in ("key", "range_end"))
            return {
                "kvs": [
                    {"key": key, "value": value, "mod_revision": str(revision)}
                    for key, (value, revision, _) in self.keys.items()
                    if first <= base64.b64decode(key) < end
                ]
            }
        assert path == "kv/txn", path
        if all(
            self.keys.get(each["key"], ("", 0, ""))[1] == int(each["mod_revision"])
            for each in body["compare"]
        ):
            for each in body["success"]:
                self.put(each["requestPut"])
            return {"succeeded": True}
        return {}

    def put(self, words: dict[str, str]) -> None:
        assert words["lease"] == "0" or words["lease"] in self.leases
        self.keys[words["key"]] = (words["value"], next(self.revision), words["lease"])


@contextmanager
def member(store: Store, certificate: Path) -> Iterator[ThreadingHTTPServer]:
    class Member(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            if cut_off.is_set():
                self.close_connection = True
                return
            with store.lock:
                text = json.dumps(store.answer(self.path.removeprefix("/v3/"), body)).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

        def log_message(self, format: str, *args: Any) -> None:
            pass

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    cut_off = threading.Event()
    with ThreadingHTTPServer(("127.0.0.1", 0), Member) as server:
        server.daemon_threads = True
        server.socket = context.wrap_socket(server.socket, server_side=True)
        server.cut_off = cut_off.set  # type: ignore[attr-defined]
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()
