"""garage-watch: makes up for Garage's slow failure detection, and for its handling of full disks (ADR 46)."""

from __future__ import annotations

import contextlib
import errno
import shutil
import socket
import threading
import time
from collections.abc import Callable
from functools import partial
from http.client import OK

from bulkhead.node.http_client import Connection
from bulkhead.node.object_stores.garage import ALONE, BUCKET, DATA, RPC_PORT, Garage, is_full
from bulkhead.node.processes import capture
from bulkhead.node.tls import client_context

PROXY_PORT = 3902
PROXY_SOCKET = "/run/garage-proxy/admin.sock"
SILENT_SECONDS = 3  # with the interval, less than rpc_timeout_msec: a request then waits only once
RECONNECT_SECONDS = 10
VALID_SECONDS = 30  # the proxy refuses writes after this long without a check
DAY_SECONDS = 86400
# Garage also keeps writing to a connection that the other side closed before it went silent.
DISCONNECT = "ss --kill --no-header --tcp state established state close-wait dst"
DISCONNECT_CLOSED = "ss --kill --no-header --tcp state close-wait dst"


def set_proxy_variables(**variables: int) -> None:
    commands = ";".join(f"set var proc.{name} int({value})" for name, value in variables.items())
    with socket.socket(socket.AF_UNIX) as proxy:
        proxy.settimeout(SILENT_SECONDS)
        proxy.connect(PROXY_SOCKET)
        proxy.sendall(f"experimental-mode on;{commands}\n".encode())
        proxy.makefile().read()


class Link:
    """Polls another member's health through its proxy."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.status = 0  # without a response
        self.free_bytes: int | None = None
        self.responded_at = self.next_reconnect = 0.0
        self._connection: Connection | None = None

    def poll(self) -> bool:
        """Returns False if the host is silent. One that refuses the connection is alive."""
        if self._connection is None:
            # With a new context, because the certificate may have been renewed.
            self._connection = Connection(
                self.address, PROXY_PORT, seconds=SILENT_SECONDS, tls=client_context()
            )
        try:
            response = self._connection.fetch("/health", keep_alive=True)
        except OSError as error:
            self.status, self.free_bytes, self._connection = 0, None, None
            return not isinstance(error, TimeoutError) and error.errno != errno.EHOSTUNREACH
        free = response.headers["X-Free-Bytes"]
        self.status, self.free_bytes = response.status, int(free) if free else None
        self.responded_at = time.monotonic()
        return True


class Watch:
    def __init__(self, garage: Garage) -> None:
        self._garage = garage
        self._links = {name: Link(address) for name, address in garage.members.items() if name != garage.name}
        self._was_low = False

    def check_peer(self, name: str) -> None:
        """Garage itself keeps asking a dead member for over a minute, and reconnects only every 30 s."""
        garage, link = self._garage, self._links[name]
        started, before = time.monotonic(), link.status
        if not link.poll():
            # If no other member responds either, this host is the slow one.
            if any(other.responded_at > started + 1 for other in self._links.values()):
                close = [*DISCONNECT.split(), f"{link.address}:{RPC_PORT}"]
                if capture(close).stdout:
                    print(f"disconnected {name}, which is silent", flush=True)
            return
        if link.status != before:
            self._drop_closed_connection(name)
        is_due = link.status != before or started > link.next_reconnect
        if is_due and not garage.is_fully_connected():
            for peer in garage.peers():
                if peer.name == name and not peer.is_up:
                    link.next_reconnect = started + 2  # if this fails: it may be starting
                    garage.connect(name, peer.id)
                    garage.repair("tables")  # otherwise, files that it missed have two copies for 10 minutes
                    print(f"connected to {name}", flush=True)
            link.next_reconnect = started + RECONNECT_SECONDS

    def _drop_closed_connection(self, name: str) -> None:
        """Garage learns that a member has restarted only when a request to it fails."""
        if capture([*DISCONNECT_CLOSED.split(), f"{self._links[name].address}:{RPC_PORT}"]).stdout:
            for peer in self._garage.peers():
                if peer.name == name:
                    self._garage.call("GetNodeInfo", node=peer.id)

    def check_disks(self) -> None:
        garage, free = self._garage, shutil.disk_usage(DATA).free
        if self._was_low and free >= garage.reserved_bytes:
            garage.repair({"scrub": "start"})  # replaces blocks that were truncated meanwhile
        self._was_low = free < garage.reserved_bytes
        others = (link.free_bytes if link.status == OK else None for link in self._links.values())
        set_proxy_variables(
            free_bytes=free,
            full=int(is_full([free, *others], garage.reserved_bytes)),
            alone=int(ALONE.exists()),
            checked_until=int(time.time()) + VALID_SECONDS,
        )

    def remove_abandoned_uploads(self) -> None:
        garage = Garage(seconds=3600)  # it scans the bucket
        for bucket in garage.call("ListBuckets"):
            is_own = any(alias.startswith(BUCKET) for alias in bucket["globalAliases"])
            if is_own and garage.call("GetBucketInfo", id=bucket["id"])["unfinishedUploads"]:
                garage.call(
                    "CleanupIncompleteUploads", {"bucketId": bucket["id"], "olderThanSecs": DAY_SECONDS}
                )


def run() -> None:
    """Returns only if a check has crashed, so that systemd restarts the service."""
    garage, crashed = Garage(SILENT_SECONDS), threading.Event()
    watch = Watch(garage)

    def repeat(check: Callable[[], None], seconds: float) -> None:
        try:
            while True:
                with contextlib.suppress(OSError):  # `status` reports services and members that are down
                    check()
                time.sleep(seconds)  # poll interval
        finally:
            crashed.set()

    checks = [(partial(watch.check_peer, name), 1.0) for name in garage.members if name != garage.name]
    for arguments in (*checks, (watch.check_disks, 0.5), (watch.remove_abandoned_uploads, DAY_SECONDS / 4)):
        threading.Thread(target=repeat, args=arguments, daemon=True).start()
    crashed.wait()
