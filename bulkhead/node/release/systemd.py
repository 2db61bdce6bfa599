"""Units of this host."""

from __future__ import annotations

import pathlib
from collections.abc import Iterable

from bulkhead.node.errors import Refusal
from bulkhead.node.processes import capture

BOOT_LINKS = pathlib.Path("/etc/systemd/system/multi-user.target.wants")
POLL_SECONDS = 0.2  # polling interval

Properties = dict[str, str]


def systemctl(*arguments: str, check: bool = True) -> str:
    result = capture(["systemctl", *arguments])
    if check and result.returncode:
        raise Refusal(f"systemctl {' '.join(arguments)} failed: {result.stderr.strip()}")
    return result.stdout


def shown(units: Iterable[str], *properties: str) -> dict[str, Properties]:
    """The properties of each unit. One call for all: on a busy host each takes long and delays starts."""
    blocks = systemctl("show", f"--property=Id,{','.join(properties)}", *units).strip().split("\n\n")
    parsed = (dict(line.split("=", 1) for line in block.splitlines()) for block in blocks)
    return {unit["Id"]: unit for unit in parsed}


def start_at_boot(units: Iterable[str]) -> None:
    """`systemctl enable` would also have systemd read every unit again. On a busy host that takes a second,
    and only a boot needs these links."""
    BOOT_LINKS.mkdir(exist_ok=True)
    for unit in units:
        template = f"{unit.partition('@')[0]}@.service"
        (BOOT_LINKS / unit).symlink_to(BOOT_LINKS.parent / template)


def not_at_boot(units: Iterable[str]) -> None:
    for unit in units:
        (BOOT_LINKS / unit).unlink(missing_ok=True)


def refresh(units: Iterable[str]) -> None:
    """systemd reads a changed unit only after `daemon-reload`."""
    if "yes" in systemctl("show", "--property=NeedDaemonReload", "--value", *units):
        systemctl("daemon-reload")
