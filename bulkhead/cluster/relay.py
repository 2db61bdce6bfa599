"""Pipes the output of a command on one host into a command on another, through the controller.

The hosts need no route to each other. Nothing is written to a file, and a slow reader slows the writer down.
"""

import contextlib
import socket
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import IO, Protocol

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Host
from bulkhead.errors import HostError

LIMIT_SECONDS = 7 * 86400.0
POLL_SECONDS = 1.0


class Writer(Protocol):
    def run(self, receive: Callable[[bytes], object], input: str | IO[bytes], /) -> None: ...


@dataclass(frozen=True)
class End:
    """A command that runs as the SSH user. Errors show `name` instead of it."""

    host: Host
    command: str
    name: str

    def run(self, receive: Callable[[bytes], object], input: str | IO[bytes]) -> None:
        # Its own connection: on a slow link, the lock's renewals would time out behind the data.
        with Connections() as own:
            own.follow(self.host, self.command, receive, input=input, seconds=LIMIT_SECONDS, shown=self.name)


class _ReaderExitedError(Exception):
    """Not an OSError, which would count as a lost connection to the writer."""


def relay(writer: Writer, reader: End, progress: Callable[[int], None]) -> int:
    """Returns the number of bytes once both commands have succeeded, or raises the error of the first that
    failed. `progress` is called with the bytes so far, also while only the reader still works."""
    ours, theirs = socket.socketpair()
    failures: list[Exception] = []
    total = 0

    def read() -> None:
        with theirs, theirs.makefile("rb") as stream:
            try:
                reader.run(lambda _output: None, stream)
            except Exception as error:  # the caller's thread raises it
                failures.append(error)
            finally:
                with contextlib.suppress(OSError):
                    theirs.shutdown(socket.SHUT_RDWR)  # wakes up both sides

    def send(chunk: bytes) -> None:
        nonlocal total
        try:
            ours.sendall(chunk)
        except OSError:
            raise _ReaderExitedError from None
        total += len(chunk)
        progress(total)

    # A daemon, so that Ctrl-C does not wait for the reader.
    thread = threading.Thread(target=read, daemon=True)
    thread.start()
    try:
        with ours:
            writer.run(send, "")
    except _ReaderExitedError:
        failures.append(HostError(reader.host.name, f"`{reader.name}` exited before the end of its input."))
    while thread.is_alive():
        thread.join(POLL_SECONDS)
        progress(total)
    if failures:
        raise failures[0]
    return total
