"""Starts and enables a unit of systemd. Asks systemd first, and calls `ansible.builtin.systemd_service` only
if there is something to do: that module has to be sent to the host, and runs several commands (ADR 9).

It takes the module's arguments. The result has no `status`.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from typing import Any

from ansible.plugins.action import ActionBase

# For each argument and value, the line of `systemctl show` that proves it.
PROOFS = {
    ("state", "started"): "ActiveState=active",
    ("enabled", True): "UnitFileState=enabled",
    ("daemon_reload", False): "LoadState=loaded",
}


class ActionModule(ActionBase):
    _requires_connection = True
    _supports_check_mode = True

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        result: dict[str, Any] = super().run(tmp, task_vars)
        if self._is_done(self._task.args):
            return {**result, "changed": False}
        return {**result, **self._execute_module("ansible.builtin.systemd_service", task_vars=task_vars)}

    def _is_done(self, arguments: Mapping[str, Any]) -> bool:
        wanted = {PROOFS.get(argument) for argument in arguments.items() if argument[0] != "name"}
        if None in wanted:
            return False
        show = [
            "systemctl",
            "show",
            "--property=LoadState,ActiveState,UnitFileState",
            "--",
            arguments["name"],
        ]
        return wanted <= set(self._low_level_execute_command(shlex.join(show))["stdout_lines"])
