"""Runs a module on one host at a time, and on no further host once it has failed.

    command or systemd_service  the module's arguments

The task needs `throttle: 1`. That alone continues after a failure, and `force_handlers` defeats
`any_errors_fatal`. A failure stops every later task of this kind in the run. The hosts that are left fail
too, so they reach no checkpoint, and the next converge notifies their handlers again.
"""

from pathlib import Path
from typing import Any

from ansible import constants
from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase


class ActionModule(ActionBase):
    _requires_connection = True
    _supports_check_mode = True
    _VALID_ARGS = frozenset(("command", "systemd_service"))

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        assert task_vars is not None
        if len(self._task.args) != 1 or self._task.throttle != 1:
            raise AnsibleActionFail("bulkhead_rolling needs one module, and `throttle: 1`.")
        ((module, arguments),) = self._task.args.items()
        unfinished = Path(constants.DEFAULT_LOCAL_TMP, "rolling")
        if unfinished.exists():
            message = f"Not run, because {unfinished.read_text()}. Fix that, and run: bulkhead converge"
            return {"failed": True, "msg": message, "stdout": ""}
        # Written first, because a lost connection raises an exception.
        unfinished.write_text(f"'{self._task.name}' failed on {task_vars['inventory_hostname']}")
        result = self._execute_module(f"ansible.legacy.{module}", dict(arguments), task_vars=task_vars)
        if not result.get("failed"):
            unfinished.unlink()
        return {"stdout": "", **result}
