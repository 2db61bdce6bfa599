"""garage-watch: makes up for Garage's slow failure detection, and for its handling of full disks (ADR 46)."""

from __future__ import annotations

import contextlib
import shutil
import socket
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from bulkhead.node.object_stores.garage import BUCKET, DATA, RPC_PORT, Garage, is_full
from bulkhead.node.processes import capture

PROXY_SOCKET = "/run/garage-proxy/admin.sock"
SILENT_SECONDS = 3  # with the interval, less than rpc_timeout_msec: a request then waits only once
GOSSIP_SECONDS = 25  # until this member knows the free space of the others
VALID_SECONDS = 30  # the proxy refuses writes after this long without a check
DAY_SECONDS = 86400


class Watch:
    def __init__(self, garage: Garage) -> None:
        self._garage = garage
        self._responded: dict[str, float] = {}
        self._low_since: float | None = None

    def check_peer(self, name: str) -> None:
        """Garage itself keeps asking a dead member for over a minute, and reconnects only every 30 s."""
        garage = self._garage
        peer = next((peer for peer in garage.peers() if peer.name == name), None)
        if peer is None:
            return
        if not peer.is_up:
            garage.connect(name, peer.id)
            garage.repair("tables")  # otherwise, files that it missed have two copies for 10 minutes
            print(f"connected to {name}", flush=True)
        started = time.monotonic()
        try:
            garage.on_node("GetWorkerVariable", {}, node=peer.id)
            self._responded[name] = time.monotonic()
        except TimeoutError:
            # If no other member responds either, this host is the slow one.
            if max(self._responded.values(), default=0) > started + 1:
                print(f"{name} is silent: disconnecting it", flush=True)
                capture(["ss", "--kill", "--tcp", "dst", f"{garage.members[name]}:{RPC_PORT}"])

    def check_disks(self) -> None:
        garage, free, now = self._garage, shutil.disk_usage(DATA).free, time.monotonic()
        if free < garage.reserved_bytes:
            self._low_since = self._low_since or now
        elif self._low_since:
            garage.repair({"scrub": "start"})  # replaces blocks that were truncated meanwhile
            self._low_since = None
        peers = [
            replace(peer, free_bytes=free) if peer.name == garage.name else peer for peer in garage.peers()
        ]
        # Whatever has filled this disk may have filled the others too.
        is_uncertain = self._low_since is not None and now < self._low_since + GOSSIP_SECONDS
        variables = {
            "full": int(is_full(peers, garage.reserved_bytes)),
            "uncertain": int(is_uncertain),
            "checked_until": int(time.time()) + VALID_SECONDS,
        }
        commands = ";".join(f"set var proc.{name} int({value})" for name, value in variables.items())
        with socket.socket(socket.AF_UNIX) as proxy:
            proxy.settimeout(SILENT_SECONDS)
            proxy.connect(PROXY_SOCKET)
            proxy.sendall(f"experimental-mode on;{commands}\n".encode())
            proxy.makefile().read()

    def remove_abandoned_uploads(self) -> None:
        garage = Garage(seconds=3600)  # it scans the bucket
        bucket = garage.call("GetBucketInfo", globalAlias=BUCKET)
        if bucket["unfinishedUploads"]:
            garage.call("CleanupIncompleteUploads", {"bucketId": bucket["id"], "olderThanSecs": DAY_SECONDS})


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
