"""Declares that the handlers have applied this run's changes of files on the host (ADR 43).

In a play that ends with this task, `bulkhead_files` marks each path on the host before it changes it. Until
a checkpoint removes the mark, every later run reports the path as changed and notifies its handlers again.

Place it after `flush_handlers`, or last in the play's `post_tasks`.

    end_of_play    true: this is the play's last task
    start_of_part  the additional application whose tasks follow; they get a record of their own (ADR 41)
    end_of_part    true: those tasks and their handlers have run
"""

import shlex
from pathlib import Path
from typing import Any

from ansible import constants
from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from bulkhead.cluster import recording
from bulkhead.node.probes.converged import UNAPPLIED


class ActionModule(ActionBase):
    _requires_connection = True
    _supports_check_mode = True
    _VALID_ARGS = frozenset(("end_of_play", "start_of_part", "end_of_part"))

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        result: dict[str, Any] = super().run(tmp, task_vars)
        assert task_vars is not None
        host, run = task_vars["inventory_hostname"], Path(constants.DEFAULT_LOCAL_TMP)
        if (flag := recording.marks_flag(run, host)).exists():
            own = ["-type", "f", "-exec", "grep", "-qxF", run.name, "{}", ";"]
            removal = self._low_level_execute_command(shlex.join(["find", str(UNAPPLIED), *own, "-delete"]))
            if removal["rc"]:
                output = removal["stderr"] or removal["stdout"]
                raise AnsibleActionFail(f"Cannot remove the marks in {UNAPPLIED}: {output}")
            flag.unlink()
        if self._task.args.get("end_of_play"):
            recording.add(task_vars["ansible_play_name"], host, [recording.END_OF_PLAY])
        if application := self._task.args.get("start_of_part"):
            recording.start_part(task_vars["ansible_play_name"], host, str(application))
        if self._task.args.get("end_of_part"):
            recording.end_part(task_vars["ansible_play_name"], host)
        return {**result, "changed": False}
