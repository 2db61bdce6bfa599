"""Polls with a module until a condition holds, and fails at a deadline.

    uri, command or slurp  the module's arguments. It must change nothing, because the deadline interrupts it
    until                  an expression about `result`, the module's result. Without it, success is enough
    seconds                the deadline
    delay                  seconds between attempts; 1 by default

Returns the module's last result. Ansible's own `until` counts attempts, each of which can take minutes.
"""

import math
import time
from typing import Any

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

MODULES = ("uri", "command", "slurp")
REQUEST_SECONDS = 30  # the default of `uri`


def _limited(module: str, arguments: dict[str, Any], seconds: int) -> dict[str, Any]:
    """The arguments of an attempt that takes at most this long."""
    if module == "uri":
        return {**arguments, "timeout": min(int(arguments.get("timeout", REQUEST_SECONDS)), seconds)}
    if module == "command":
        return {
            **arguments,
            "argv": ["timeout", "--verbose", "--kill-after=1", str(seconds), *arguments["argv"]],
        }
    return arguments


class ActionModule(ActionBase):
    _requires_connection = True
    _supports_check_mode = True
    _VALID_ARGS = frozenset((*MODULES, "until", "seconds", "delay"))

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        assert task_vars is not None
        arguments = self._task.args
        modules = [name for name in MODULES if name in arguments]
        if len(modules) != 1 or "seconds" not in arguments:
            raise AnsibleActionFail(f"bulkhead_wait needs `seconds`, and one of {', '.join(MODULES)}.")
        seconds, delay = float(arguments["seconds"]), float(arguments.get("delay", 1))
        deadline = time.monotonic() + seconds
        last: dict[str, Any] = {}
        while True:
            result = self._attempt(modules[0], deadline, task_vars)
            if result.get("skipped") or self._is_done(result, task_vars):
                return result
            remaining = deadline - time.monotonic()
            # An attempt that the deadline interrupted says less than the one before it.
            last = result if remaining > 0 else last or result
            if remaining <= delay:
                break
            time.sleep(delay)  # poll interval
        last.pop("exception", None)  # Ansible would print it instead of the message
        reason = last.get("stderr") or last.get("msg") if last["failed"] else "the condition was not met"
        return {**last, "failed": True, "msg": f"Timed out after {seconds:g} s. Last attempt: {reason}"}

    def _attempt(self, module: str, deadline: float, task_vars: dict[str, Any]) -> dict[str, Any]:
        seconds = max(1, math.ceil(deadline - time.monotonic()))
        arguments = _limited(module, dict(self._task.args[module]), seconds)
        result = self._execute_module(f"ansible.legacy.{module}", module_args=arguments, task_vars=task_vars)
        return {**result, "changed": False, "failed": bool(result.get("failed") or result.get("rc"))}

    def _is_done(self, result: dict[str, Any], task_vars: dict[str, Any]) -> bool:
        if result["failed"] or "until" not in self._task.args:
            return not result["failed"]
        templar = self._templar.copy_with_new_env(available_variables={**task_vars, "result": result})
        return bool(templar.evaluate_conditional(self._task.args["until"]))
