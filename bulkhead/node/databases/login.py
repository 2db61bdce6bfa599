"""Logs in to PostgreSQL as the application. Sources: its manual, "Message Formats", and RFC 5802."""

from __future__ import annotations

import base64
import hashlib
import hmac
import os
import ssl
import struct
import unicodedata
from typing import Any

from bulkhead.node.application.service_environment import read as read_environment
from bulkhead.node.probes.logins import connect, exactly, refusal


def database_login(settings: dict[str, Any]) -> str | None:
    return refusal(database, settings)


def require_database(environment_file: str) -> None:
    """Exits with the reason unless the login succeeds. For a restore, where a timeout is a failure too."""
    try:
        reason = database(read_environment(environment_file))
    except OSError as error:
        reason = str(error) or "the connection was closed"
    raise SystemExit(reason)


def database(own: dict[str, str]) -> str | None:
    want_tls = struct.pack("!ii", 8, 80877103)
    port = int(own["DATABASE_PORT"])
    with connect(own["DATABASE_HOST"], port, own["DATABASE_SSLROOTCERT"], want_tls) as server:
        names = ("user", own["DATABASE_USER"], "database", own["DATABASE_NAME"], "application_name", "status")
        body = struct.pack("!i", 196608) + b"".join(name.encode() + b"\0" for name in names) + b"\0"
        server.sendall(struct.pack("!i", len(body) + 4) + body)
        scram = Scram(own["DATABASE_PASSWORD"])
        while True:
            kind, size = struct.unpack("!ci", exactly(server, 5))
            body = exactly(server, size - 4)
            if kind == b"E":
                fields = {
                    field[:1]: field[1:].decode(errors="replace") for field in body.split(b"\0") if field
                }
                if fields[b"C"].startswith("57"):  # starting, stopping or recovering
                    raise ConnectionError(fields[b"M"])
                return fields[b"M"]
            if kind == b"R":
                (step,) = struct.unpack("!i", body[:4])
                if step == 10:
                    first = scram.first()
                    send(server, b"SCRAM-SHA-256\0" + struct.pack("!i", len(first)) + first)
                elif step == 11:
                    send(server, scram.proof(body[4:]))
                elif step not in (0, 12):
                    return None  # an unsupported authentication method
            elif kind == b"Z":
                server.sendall(b"X" + struct.pack("!i", 4))
                return None


def send(server: ssl.SSLSocket, body: bytes) -> None:
    server.sendall(b"p" + struct.pack("!i", len(body) + 4) + body)


class Scram:
    def __init__(self, password: str) -> None:
        self.password = unicodedata.normalize("NFKC", password).encode()
        self.bare = b"n=,r=" + base64.b64encode(os.urandom(18))

    def first(self) -> bytes:
        return b"n,," + self.bare

    def proof(self, challenge: bytes) -> bytes:
        fields = dict(part.split(b"=", 1) for part in challenge.split(b","))
        salt, rounds = base64.b64decode(fields[b"s"]), int(fields[b"i"])
        salted = hashlib.pbkdf2_hmac("sha256", self.password, salt, rounds)
        key = hmac.digest(salted, b"Client Key", "sha256")
        last = b"c=biws,r=" + fields[b"r"]
        signed = b",".join((self.bare, challenge, last))
        signature = hmac.digest(hashlib.sha256(key).digest(), signed, "sha256")
        return last + b",p=" + base64.b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True)))
