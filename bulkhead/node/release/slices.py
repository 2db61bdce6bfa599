"""Brings the application's commands, and instances that started outside it, under the memory ceiling."""

from __future__ import annotations

import contextlib
import os
import sys
from pathlib import Path

from bulkhead.node.application.memory_use import PIN, PINS, UNITS, slice_of
from bulkhead.node.release import host, systemd
from bulkhead.node.release.host import ApplicationHost


def enter(node: ApplicationHost) -> None:
    enter_slice(slice_of(node.application), f"{node.application} command")


def enter_slice(name: str, description: str) -> None:
    """Runs this program again in the slice, with the same process id and terminal.

    If a unit has started it, it stays there, so that the unit's limits apply and a stop reaches it.
    """
    if "INVOCATION_ID" in os.environ or not (UNITS / name).exists():  # systemd-run sets it too
        return
    options = ["--scope", "--quiet", "--collect", "--expand-environment=no", f"--slice={name}"]
    # The default description is the command line, which may contain a secret.
    options += [f"--description={description}", "--property=OOMPolicy=continue"]
    command = ["systemd-run", *options, "--", *sys.orig_argv]
    os.execv("/usr/bin/systemd-run", command)  # noqa: S606 - exec keeps the caller's PID and signals


def unpin(node: ApplicationHost) -> None:
    """Lets stopped instances start in the application's slice, for example in a rollback."""
    if pins := set(PINS.glob(f"{node.application}-*/{PIN}")):
        pins -= {PINS / f"{service.unit(release)}.d" / PIN for service, release in host.running(node)}
    for pin in pins:
        remove_drop_in(pin)
    if pins:
        systemd.systemctl("daemon-reload")


def remove_drop_in(file: Path) -> None:
    file.unlink(missing_ok=True)
    with contextlib.suppress(OSError):  # it is missing, or has an operator's files
        file.parent.rmdir()
