"""Starts and stops what the primary has: the mounts, the NFS server and the address."""

from __future__ import annotations

import contextlib
import ctypes
import json
import os
import socket
import subprocess
import time
from pathlib import Path
from typing import Any

from bulkhead.node.errors import Refusal
from bulkhead.node.filers import state
from bulkhead.node.files import is_mounted
from bulkhead.node.load_balancers import arp
from bulkhead.node.processes import capture

DEVICE = "/dev/drbd0"
# The file system has the volume and NFS's records of its clients. Only the volume is exported.
ROOT = Path("/srv/filer-pair")
_OPTIONS = "noatime,nodev,nosuid,noexec,errors=remount-ro"
_NFS_UNITS = ("nfs-server.service", "nfs-mountd.service", "nfsdcld.service")
_BACKUP_UNITS = "volume-backup@*.service"
_COMMAND_SECONDS = 120.0
_POLL_SECONDS = 0.2
_DRAIN_SECONDS = 5.0
_IDLE_POLLS = 3  # in a row, so that the clients read the last replies before their connections close
_RB_AUTOBOOT = 0x01234567  # reboot(2)


def run(*command: str | Path, check: bool = True) -> None:
    """Gives up if DRBD freezes, and leaves the process behind: it could not be killed."""
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL)
    deadline = time.monotonic() + _COMMAND_SECONDS
    text = " ".join(map(str, command))
    while process.returncode is None:
        try:
            process.wait(_POLL_SECONDS)
        except subprocess.TimeoutExpired:
            if state.read().is_suspended or time.monotonic() > deadline:
                raise Refusal(f"`{text}` hangs") from None
    if check and process.returncode:
        raise Refusal(f"`{text}` exited with code {process.returncode}")


def reboot() -> None:
    """Resets the host. A regular reboot would wait forever for the frozen volume."""
    with contextlib.suppress(subprocess.TimeoutExpired):
        capture(["journalctl", "--sync"], timeout=5)
    ctypes.CDLL(None).reboot(_RB_AUTOBOOT)


class Server:
    def __init__(self, settings: dict[str, Any]) -> None:
        self._settings = settings
        self._export = Path(settings["export"])
        self._address = settings["address"]

    def start(self) -> None:
        """Continues wherever an earlier call has stopped. The address comes last, when NFS responds."""
        if not is_mounted(ROOT):
            self._mount()
        if not is_mounted(self._export):
            self._export.parent.mkdir(parents=True, exist_ok=True)
            self._export.mkdir(mode=0, exist_ok=True)
            run("mount", "--bind", ROOT / "volume", self._export)
        run("systemctl", "start", "nfs-server.service")
        interface = self._interface()
        # Otherwise a former primary would redirect clients to itself with its own ARP requests.
        Path(f"/proc/sys/net/ipv4/conf/{interface}/arp_announce").write_text("2")
        self.drop_address()  # after an interrupted drain, it lacks its route
        run("ip", "address", "add", f"{self._address}/32", "dev", interface)
        self.announce()
        # Its timer would show the volume without backups for some minutes.
        capture(["systemctl", "start", "--no-block", "volume-backup@due.service"])

    def _mount(self) -> None:
        uuid = capture(["blkid", "--probe", "--match-tag=UUID", "--output=value", DEVICE]).stdout.strip()
        if uuid != self._settings["uuid"]:
            raise Refusal(f"{DEVICE} does not have the volume's file system. Run: bulkhead converge filers")
        run("systemctl", "stop", *_NFS_UNITS)  # they must open the records on the volume
        ROOT.mkdir(mode=0, exist_ok=True)
        run("mount", "--types=ext4", f"--options={_OPTIONS}", DEVICE, ROOT)
        if not (ROOT / "volume").exists():
            (ROOT / "clients").mkdir(mode=0o700, exist_ok=True)
            (ROOT / "new").mkdir(mode=0o750, exist_ok=True)
            os.chown(ROOT / "new", self._settings["user_id"], self._settings["user_id"])
            (ROOT / "new").rename(ROOT / "volume")

    def stop(self) -> None:
        """Makes this host a standby."""
        self._drain()
        run("systemctl", "stop", *_NFS_UNITS)
        self.drop_address()
        run("systemctl", "stop", _BACKUP_UNITS)
        run("systemctl", "reset-failed", _BACKUP_UNITS)
        if is_mounted(ROOT):
            self._unmount()
        with contextlib.suppress(OSError):
            self._export.rmdir()  # `status` would report the root disk as the volume
        run("drbdsetup", "secondary", "0")

    def _drain(self) -> None:
        """Lets NFS reply to the requests that it has. A client would repeat a rename without a reply, and get
        an error. Without its local route, the address still sends, but receives nothing."""
        if state.read().has_address:
            run("ip", "route", "delete", "table", "local", "local", self._address)
        deadline, idle_polls = time.monotonic() + _DRAIN_SECONDS, 0
        while idle_polls < _IDLE_POLLS and time.monotonic() < deadline:
            time.sleep(_POLL_SECONDS)  # polls, because the kernel does not signal that nfsd is idle
            threads = capture(["ps", "-C", "nfsd", "-o", "state="]).stdout.split()
            idle_polls = idle_polls + 1 if {"D", "R"}.isdisjoint(threads) else 0

    def _unmount(self) -> None:
        try:
            run("umount", "--all-targets", DEVICE)
        except Refusal:  # somebody's shell, for example, which needs a moment to exit
            run("fuser", "--kill", "--mount", DEVICE, check=False)
            run("timeout", "10", "sh", "-c", f"until umount --all-targets {DEVICE}; do sleep 0.2; done")

    def drop_address(self) -> None:
        capture(["ip", "-4", "address", "flush", "to", f"{self._address}/32"], check=True)

    def announce(self) -> None:
        """Sends a gratuitous ARP request, so that the neighbours use this host."""
        interface, address = self._interface(), socket.inet_aton(self._address)
        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as wire:
            wire.bind((interface, 0))
            wire.send(arp.request(arp.hardware_address(interface), address, address))

    def _interface(self) -> str:
        own = self._settings["node_address"]
        for link in json.loads(capture(["ip", "-json", "address", "show", "to", own], check=True).stdout):
            if link.get("ifname"):
                return str(link["ifname"])
        raise Refusal(f"no interface has the address {own}")
