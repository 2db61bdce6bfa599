"""This host's Valkey, through its Unix socket."""

from __future__ import annotations

import socket
from collections.abc import Mapping
from dataclasses import dataclass
from typing import IO, Any

from bulkhead.node.instance import SUFFIX

SOCKET = "/run/valkey{suffix}/valkey.sock"
RESPONSE_SECONDS = 1.0
# A primary and its replicas exchange a message every second.
ALIVE_SECONDS = 3


class RefusedError(Exception):
    """Valkey returned an error. The text is its message."""


class SilentError(Exception):
    """Valkey does not respond."""


class StoppedError(SilentError):
    """Valkey is not running."""


@dataclass(frozen=True)
class Info:
    """Valkey's reply to INFO."""

    facts: Mapping[str, str]

    @property
    def is_primary(self) -> bool:
        return self.facts["role"] == "master"

    @property
    def is_persistent(self) -> bool:
        """Not `aof_enabled`, which is 0 while a replica loads a copy."""
        return self.facts.get("maxmemory_policy") == "noeviction"

    @property
    def follows(self) -> str:
        return self.facts.get("master_host", "")

    @property
    def hears_primary(self) -> bool:
        """Whether it is replicating from a live primary."""
        last = int(self.facts.get("master_last_io_seconds_ago", -1))
        return self.facts.get("master_link_status") == "up" and 0 <= last <= ALIVE_SECONDS

    @property
    def in_sync(self) -> bool:
        return self.is_primary or self.hears_primary

    @property
    def replicas(self) -> list[str]:
        """Addresses of the replicas that are in sync and alive."""
        replicas = [
            dict(field.split("=", 1) for field in value.split(","))
            for name, value in self.facts.items()
            if name.startswith("slave") and name[5:].isdigit()
        ]
        alive = [
            replica
            for replica in replicas
            if replica["state"] == "online" and int(replica["lag"]) <= ALIVE_SECONDS
        ]
        return [replica["ip"] for replica in alive]

    def report(self) -> dict[str, Any]:
        """The facts for `bulkhead status` and the metrics."""
        return {
            "leads": self.is_primary,
            "follows": self.follows,
            "in_sync": self.in_sync,
            "replicas": self.replicas,
            "memory_bytes": int(self.facts["used_memory"]),
            "memory_limit_bytes": int(self.facts["maxmemory"]),
        }


class Valkey:
    def __init__(self, user: str, password: str, suffix: str = SUFFIX) -> None:
        self._login = ("AUTH", user, password)
        self._path = SOCKET.format(suffix=suffix)

    def call(self, *arguments: str) -> Any:
        """Valkey's reply. Raises SilentError if there is none, and RefusedError for an error reply."""
        try:
            with socket.socket(socket.AF_UNIX) as connection:
                connection.settimeout(RESPONSE_SECONDS)
                connection.connect(self._path)
                connection.sendall(command(self._login) + command(arguments))
                with connection.makefile("rb") as stream:
                    reply(stream)
                    return reply(stream)
        except (ConnectionRefusedError, FileNotFoundError):
            raise StoppedError("Valkey is not running") from None
        except OSError as error:
            raise SilentError(f"Valkey does not respond: {error}") from None

    def inspect(self) -> Info:
        text = self.call("INFO", "server", "replication", "memory", "keyspace")
        return Info(dict(line.split(":", 1) for line in text.splitlines() if ":" in line))


def command(arguments: tuple[str, ...]) -> bytes:
    """A command in Valkey's protocol, RESP."""
    parts = [argument.encode() for argument in arguments]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts)


def reply(stream: IO[bytes]) -> Any:
    line = stream.readline()
    if not line.endswith(b"\r\n"):
        raise ConnectionError("it closed the connection")
    kind, text = line[:1], line[1:-2].decode()
    if kind == b"-":
        raise RefusedError(text)
    if kind == b"$":
        return stream.read(int(text) + 2)[:-2].decode(errors="replace") if text != "-1" else None
    if kind == b"*":
        return [reply(stream) for _ in range(int(text))]
    return text
