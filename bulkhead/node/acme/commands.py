"""Public certificates of this load balancer (docs/certificates.md)."""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import time
from typing import Any

from bulkhead.node.acme import attempts, install, lego
from bulkhead.node.acme.settings import REPORT, REQUEST, SETTINGS, Settings, served_file
from bulkhead.node.errors import Refusal
from bulkhead.node.processes import capture

UNIT = "bulkhead-acme.service"
WAIT_SECONDS = 120


def renew() -> None:
    """Run the service now, and print the results. Problems with DNS or the CA are not errors."""
    before = _served()
    REQUEST.touch()
    # A run that is already in progress has missed the request.
    is_running = _systemctl("is-active").stdout.strip() in ("activating", "deactivating")
    try:
        results = [_systemctl("start") for _ in range(1 + is_running)]
    except subprocess.TimeoutExpired:
        print(f"{UNIT} is still running; `bulkhead status` will show the result", file=sys.stderr)
        return
    if results[-1].returncode:
        raise Refusal(f"{UNIT} failed. See: journalctl --unit {UNIT}")
    after = _served()
    report: dict[str, Any] = json.loads(REPORT.read_text())["names"]
    for name, state in report.items():
        if name in after:
            expiry = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(state["not_after"]))
            print(
                f"{name}: {'unchanged' if after[name] == before.get(name) else 'installed'}, expires {expiry}"
            )
        if state["error"]:
            print(f"{name}: {state['error']}", file=sys.stderr)


def obtain() -> None:
    """Contact the CA for the names that are due. The service passes the settings on standard input."""
    attempts.attempt_due(Settings.parse(sys.stdin.read()))


def install_issued() -> None:
    """Load new certificates into HAProxy. The service runs this as root."""
    install.install(_settings())


def export() -> None:
    """Print the certificates and their keys, for another load balancer."""
    print(json.dumps(_served()))


def list_missing() -> None:
    """Print the names that have no valid certificate on this host."""
    for name in install.missing(_settings()):
        print(name)


def import_missing() -> None:
    """Read the output of `export`, and serve the certificates that this host lacks."""
    install.borrow(_settings(), json.load(sys.stdin))


def account() -> None:
    """Print the account's URL, for the parameter accounturi of a CAA record."""
    url = lego.account_url(_settings())
    if not url:
        raise Refusal("this host has not registered the account yet. `bulkhead status` shows why")
    print(url)


COMMANDS = {
    "renew": renew,
    "obtain": obtain,
    "install": install_issued,
    "export": export,
    "missing": list_missing,
    "import": import_missing,
    "account": account,
}


def _settings() -> Settings:
    return Settings.parse(SETTINGS.read_text())


def _served() -> dict[str, str]:
    names = (name for name in _settings().names if served_file(name).exists())
    return {name: served_file(name).read_text(errors="replace") for name in names}


def _systemctl(action: str) -> subprocess.CompletedProcess[str]:
    command = ["systemctl", action, UNIT]
    return capture(command, timeout=WAIT_SECONDS)


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="acme", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    for name, function in COMMANDS.items():
        commands.add_parser(name, help=function.__doc__)
    try:
        COMMANDS[parser.parse_args(arguments).command]()
    except (Refusal, OSError) as error:
        print(f"acme: {error}", file=sys.stderr)
        return 1
    return 0
