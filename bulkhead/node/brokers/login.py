"""Logs in to RabbitMQ as the application. Source: AMQP 0-9-1, class "connection"."""

from __future__ import annotations

import ssl
import struct
from typing import Any

from bulkhead.node.probes.logins import connect, exactly, refusal

START_OK, TUNE, TUNE_OK, OPEN, OPEN_OK, CLOSE, CLOSE_OK = 11, 30, 31, 40, 41, 50, 51


def broker_login(settings: dict[str, Any]) -> str | None:
    return refusal(broker, settings)


def broker(own: dict[str, str]) -> str | None:
    address, _, port = own["BROKER_ADDRESSES"].split(",")[0].rpartition(":")
    with connect(address.strip("[]"), int(port), own["BROKER_CA_FILE"]) as server:
        server.sendall(b"AMQP\0\0\x09\x01")
        method(server)
        # With this it reports a refused login, instead of only closing the connection.
        wants = short("authentication_failure_close") + b"t\x01"
        capabilities = short("capabilities") + b"F" + long(wants)
        login = f"\0{own['BROKER_USER']}\0{own['BROKER_PASSWORD']}".encode()
        call(server, START_OK, long(capabilities) + short("PLAIN") + long(login) + short("en_US"))
        number, body = method(server)
        if number == TUNE:
            call(server, TUNE_OK, body)
            call(server, OPEN, short(own["BROKER_VHOST"]) + b"\0\0")
            number, body = method(server)
        if number == CLOSE:
            call(server, CLOSE_OK, b"")
            return body[3 : 3 + body[2]].decode(errors="replace").partition(". ")[0]
        call(server, CLOSE, struct.pack("!H", 200) + short("") + b"\0\0\0\0")
        method(server)
        return None


def short(text: str) -> bytes:
    return bytes([len(text.encode())]) + text.encode()


def long(data: bytes) -> bytes:
    return struct.pack("!I", len(data)) + data


def call(server: ssl.SSLSocket, number: int, body: bytes) -> None:
    payload = struct.pack("!HH", 10, number) + body
    server.sendall(struct.pack("!BHI", 1, 0, len(payload)) + payload + b"\xce")


def method(server: ssl.SSLSocket) -> tuple[int, bytes]:
    _kind, _channel, size = struct.unpack("!BHI", exactly(server, 7))
    payload = exactly(server, size + 1)[:-1]
    return struct.unpack("!HH", payload[:4])[1], payload[4:]
