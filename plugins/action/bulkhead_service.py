"""Starts and enables a systemd unit. Asks systemd first, and calls `ansible.builtin.systemd_service` only
if there is something to do: that module has to be sent to the host, and runs several commands (ADR 9).

It takes the module's arguments. The result has no `status`. If the unit's files have changed since systemd
read them, as after an interrupted run, systemd reads them again first.
"""

import shlex
from typing import Any

from ansible.plugins.action import ActionBase

# For each argument and value, the lines of `systemctl show` that confirm it.
SATISFIED_BY = {
    ("state", "started"): {"ActiveState=active"},
    ("enabled", True): {"UnitFileState=enabled"},
    ("enabled", False): {"UnitFileState=disabled", "LoadState=not-found"},
    ("daemon_reload", False): {"NeedDaemonReload=no"},
    ("no_block", True): {"LoadState=loaded"},
}
PROPERTIES = "LoadState,ActiveState,UnitFileState,NeedDaemonReload"
OUTDATED = "NeedDaemonReload=yes"


class ActionModule(ActionBase):
    _requires_connection = True
    _supports_check_mode = True

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        result: dict[str, Any] = super().run(tmp, task_vars)
        arguments = dict(self._task.args)
        lines = self._show(arguments["name"])
        if OUTDATED in lines:
            arguments["daemon_reload"] = True
        # The unit comes first. An empty line separates the service of a timer from it.
        own = set(lines[: lines.index("")] if "" in lines else lines)
        if all(
            own & SATISFIED_BY.get(argument, set()) for argument in arguments.items() if argument[0] != "name"
        ):
            return {**result, "changed": False}
        if arguments.get("enabled") is True and "UnitFileState=disabled" in own:
            arguments["daemon_reload"] = False  # `systemctl enable` reloads anyway, before the start
        module = "ansible.builtin.systemd_service"
        return {**result, **self._execute_module(module, module_args=arguments, task_vars=task_vars)}

    def _show(self, unit: str) -> list[str]:
        units = [unit, f"{unit.removesuffix('.timer')}.service"] if unit.endswith(".timer") else [unit]
        command = shlex.join(["systemctl", "show", f"--property={PROPERTIES}", "--", *units])
        return list(self._low_level_execute_command(command)["stdout_lines"])
