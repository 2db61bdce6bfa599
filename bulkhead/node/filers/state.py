"""The state of this host's half of a pair, as the kernel reports it."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, replace
from pathlib import Path

from bulkhead.node.files import is_mounted

SETTINGS = Path("/etc/bulkhead/filer-pair.json")
PRIMARY, UNKNOWN = "Primary", "Unknown"
UP_TO_DATE, CONSISTENT, OUTDATED, INCONSISTENT = "UpToDate", "Consistent", "Outdated", "Inconsistent"
DETACHED = ("Diskless", "Failed")
_DEVICE = re.compile(r"^ *0: cs:(\w+) ro:(\w+)/(\w+) ds:(\w+)/(\w+) . (.)", re.MULTILINE)
_PROGRESS = re.compile(r"sync'ed: *(\d+)")


@dataclass(frozen=True)
class FilerState:
    """With DRBD's own names for states. The defaults are those of a host on which DRBD is down."""

    connection: str = "Unconfigured"
    role: str = UNKNOWN
    peer_role: str = UNKNOWN
    disk: str = UNKNOWN
    peer_disk: str = UNKNOWN
    is_suspended: bool = False  # writes wait
    synced_percent: int | None = None  # only during a resync
    has_address: bool = False
    runs_nfs: bool = False
    in_grace: bool = False  # NFS waits for its clients to reclaim their locks

    @property
    def is_primary(self) -> bool:
        return self.role == PRIMARY

    @property
    def is_connected(self) -> bool:
        return self.peer_role != UNKNOWN

    @property
    def in_sync(self) -> bool:
        return self.is_connected and self.disk == self.peer_disk == UP_TO_DATE

    @property
    def is_serving(self) -> bool:
        return self.is_primary and not self.is_suspended and self.has_address and self.runs_nfs

    @property
    def has_usable_disk(self) -> bool:
        """Whether DRBD knows no reason against this copy. After a boot, only etcd knows if it is stale."""
        return self.disk in (UP_TO_DATE, CONSISTENT)


def parse(text: str) -> FilerState:
    """From the content of /proc/drbd."""
    device, progress = _DEVICE.search(text), _PROGRESS.search(text)
    if not device:
        return FilerState()
    connection, role, peer_role, disk, peer_disk, flag = device.groups()
    percent = int(progress[1]) if progress else None
    return FilerState(connection, role, peer_role, disk, peer_disk, flag == "s", percent)


def read() -> FilerState:
    """Never touches the volume, which may be frozen."""
    settings = json.loads(SETTINGS.read_text())
    address, export = re.escape(settings["address"]), Path(settings["export"])
    return replace(
        parse(_text("/proc/drbd")),
        has_address=bool(re.search(rf"-- {address}\s+/32 host LOCAL", _text("/proc/net/fib_trie"))),
        runs_nfs=_text("/proc/fs/nfsd/threads").strip() not in ("", "0") and is_mounted(export),
        in_grace=_text("/proc/fs/nfsd/v4_end_grace").strip() == "N",
    )


def _text(path: str) -> str:
    try:
        return Path(path).read_text()
    except FileNotFoundError:  # the module is not loaded
        return ""
