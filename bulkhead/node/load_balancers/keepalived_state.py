"""Prints the name and state of each virtual IP (VIP) in this host's keepalived, one per line.

keepalived-state           states: backup, master, fault (HAProxy does not respond, or held) or init
keepalived-state --ready   waits until the host could take every address that is not held by a file in
                           /run/keepalived/hold, for 10 s at most
"""

from __future__ import annotations

import json
import os
import signal
import time
from pathlib import Path

from bulkhead.node.processes import capture

KEEPALIVED = "/usr/sbin/keepalived"  # not every user has its directory on PATH
RUNTIME = Path("/run/keepalived")
HOLD = RUNTIME / "hold"
STATES = ("init", "backup", "master", "fault")
DEADLINE_SECONDS = 10.0
PAUSE_SECONDS = 0.1


def states(deadline: float) -> dict[str, str]:
    """Signals keepalived, which dumps its state to a file."""
    dump = RUNTIME / "keepalived.json"
    dump.unlink(missing_ok=True)
    number = capture([KEEPALIVED, "--signum=JSON"], check=True)
    os.kill(int(Path("/run/keepalived.pid").read_text()), int(number.stdout))
    while time.monotonic() < deadline:
        try:
            instances = json.loads(dump.read_text())
        except (FileNotFoundError, json.JSONDecodeError):
            time.sleep(PAUSE_SECONDS / 10)  # the file is missing or incomplete
            continue
        return {entry["data"]["iname"]: STATES[entry["data"]["state"]] for entry in instances}
    raise SystemExit("keepalived does not respond: see journalctl -u keepalived")


def held(name: str) -> bool:
    try:
        return int((HOLD / name).read_text() or 0) != 0
    except (FileNotFoundError, ValueError):
        return False


def main(arguments: list[str]) -> int:
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    deadline = time.monotonic() + DEADLINE_SECONDS
    while True:
        try:
            current = states(deadline)
        except PermissionError as error:
            raise SystemExit(f"keepalived-state: {error}. Run it with sudo.") from None
        except (FileNotFoundError, ProcessLookupError):
            raise SystemExit("keepalived is not running: see journalctl -u keepalived") from None
        waiting = [name for name, state in current.items() if state in ("init", "fault") and not held(name)]
        if arguments != ["--ready"] or not waiting:
            print("\n".join(f"{name} {state}" for name, state in current.items()))
            return 0
        if time.monotonic() > deadline - PAUSE_SECONDS:
            raise SystemExit(
                f"this host cannot take {', '.join(waiting)}: its HAProxy does not respond, the interface is "
                "down, or its address guard reaches too few hosts. See systemctl status haproxy, journalctl "
                "-u keepalived -u bulkhead-address-guard"
            )
        time.sleep(PAUSE_SECONDS)  # polling interval
