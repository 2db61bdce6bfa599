"""Installs security updates of HAProxy and nginx, and switches their services over without a restart.

The packages' scripts are kept from touching services. They know only Debian's own units, and nginx's would
start its default site on port 80.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from bulkhead.node import updates
from bulkhead.node.processes import capture
from bulkhead.node.waiting import poll_until

PACKAGES = ("haproxy", "nginx")  # nginx brings nginx-common along
INSTALL = ("/usr/local/lib/bulkhead/apt-install.sh", "101")
UNITS = ("haproxy.service", "garage-proxy.service", "request-*.service")
START_SECONDS = 30


def main(_arguments: Sequence[str]) -> int:
    packages = [update.name for update in updates.pending() if update.security and update.name in PACKAGES]
    if packages:
        subprocess.run([*INSTALL, *packages], env={**os.environ, "BULKHEAD_UPGRADE": "1"}, check=True)
    outdated = updates.outdated_units()  # also after an update of a library, or an interrupted run
    exit_code = 0
    for unit in _running_units():
        start = _property(unit, "ExecStart")
        package = next((name for name in PACKAGES if f"path=/usr/sbin/{name} " in start), None)
        if package is None or (package not in packages and unit not in outdated):
            continue
        if _replace_nginx(unit) if package == "nginx" else _reload(unit):
            print(f"{unit} runs the installed {package}", flush=True)
        else:
            print(f"{unit} still runs the previous {package}; run: bulkhead patch", file=sys.stderr)
            exit_code = 1
    return exit_code


def _running_units() -> list[str]:
    command = ["systemctl", "list-units", "--state=running", "--plain", "--no-legend", *UNITS]
    return [line.split()[0] for line in capture(command, check=True).stdout.splitlines()]


def _property(unit: str, name: str) -> str:
    return capture(["systemctl", "show", "--value", f"--property={name}", unit], check=True).stdout.strip()


def _reload(unit: str) -> bool:
    """Checks the configuration with the new binary first. HAProxy's master then executes that binary."""
    return subprocess.run(["systemctl", "reload", unit], check=False).returncode == 0


def _replace_nginx(unit: str) -> bool:
    """A second master inherits the sockets. The first finishes its requests, or stays if that fails."""
    old, pid_file = _property(unit, "MainPID"), Path(_property(unit, "PIDFile"))

    def has_new_master() -> bool:
        with contextlib.suppress(OSError):  # nginx renames the file first
            return pid_file.read_text().strip() not in ("", old)
        return False

    if old == "0":  # it has just stopped, and 0 would signal this process's group
        return True
    os.kill(int(old), signal.SIGUSR2)
    if poll_until(has_new_master, seconds=START_SECONDS, poll_seconds=0.2):
        _reload(unit)  # systemd then reads the file again
    if _property(unit, "MainPID") == old:
        return False
    os.kill(int(old), signal.SIGQUIT)
    return True
