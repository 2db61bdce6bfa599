"""Shows warnings about a host. Unlike `debug`, they also appear in the short output of `bulkhead converge`.

lines  one warning each
"""

from typing import Any

from ansible.plugins.action import ActionBase


class ActionModule(ActionBase):
    _requires_connection = False
    _supports_check_mode = True
    _VALID_ARGS = frozenset(("lines",))

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        result: dict[str, Any] = super().run(tmp, task_vars)
        for line in self._task.args["lines"]:
            self._display.warning(f"{(task_vars or {}).get('inventory_hostname')}: {line}")
        return {**result, "changed": False}
