"""Gives later converges a read-only check for tasks whose state they cannot inspect otherwise (ADR 41).

Tag those tasks `covered`. This task does nothing unless `bulkhead converge` records the run. Both arguments
are shell commands that run as root and change nothing. They are stored on the host: pass no secrets.

    succeeds   the play must run unless this exits with 0
    output_of  the play must run unless this prints what it prints now; place it before the covered tasks
"""

import shlex
from typing import Any

from ansible.plugins.action import ActionBase

from bulkhead.cluster import recording
from bulkhead.cluster.recording import Check
from bulkhead.node.probes.converged import UNKNOWN, result_of


class ActionModule(ActionBase):
    _requires_connection = True
    _supports_check_mode = True
    _VALID_ARGS = frozenset(("succeeds", "output_of"))

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        result: dict[str, Any] = super().run(tmp, task_vars)
        assert task_vars is not None
        if recording.directory():
            checks = [self._check(name, str(command)) for name, command in self._task.args.items()]
            recording.add(task_vars["ansible_play_name"], task_vars["inventory_hostname"], checks)
        return {**result, "changed": False}

    def _check(self, name: str, command: str) -> Check:
        command = f"# {self._task._role.get_name() if self._task._role else 'the play'}\n{command}"
        if name == "succeeds":
            return Check("exit code of", command, "0")
        now = self._low_level_execute_command(shlex.join(["/bin/sh", "-c", f"cd /\n{command}"]))
        return Check("output of", command, UNKNOWN if now["rc"] else result_of(0, now["stdout"]))
