"""Moves floating IPs of any provider with the operator's script (docs/load-balancers.md#floating-ips)."""

from __future__ import annotations

import json
from pathlib import Path

from bulkhead.node.load_balancers.cloud import CloudAddress, CloudError
from bulkhead.node.load_balancers.hooks import run_hook

SCRIPT = Path("/etc/keepalived/floating-ip")
SECRETS = Path("/etc/keepalived/floating-ip.json")
TIMEOUT_SECONDS = {"check": 15, "move": 120}  # providers of dedicated servers take a minute for a move
ELSEWHERE = 1  # the exit code of `check` if the address is not routed to this host


class Script:
    def __init__(self, host: str) -> None:
        self._host = host

    def place(self, address: CloudAddress) -> str:
        return "another host" if self._run("check", address, (0, ELSEWHERE)) else self._host

    def take(self, address: CloudAddress) -> None:
        self._run("move", address, (0,))

    def _run(self, action: str, address: CloudAddress, expected: tuple[int, ...]) -> int:
        try:
            secrets = json.loads(SECRETS.read_text())
        except (OSError, ValueError) as error:
            raise CloudError(f"cannot run {SCRIPT}: {error}") from None
        arguments = [action, address.address, self._host]
        return run_hook(SCRIPT, arguments, secrets, TIMEOUT_SECONDS[action], expected)[0]
