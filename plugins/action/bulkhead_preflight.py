"""Checks the inventory with bulkhead/preflight, and shows all problems at once.

It runs on the controller and connects to no host. Its argument `playbook`, relative to the project's root,
is the playbook whose plays give roles to hosts.
"""

import json
from pathlib import Path
from typing import Any

import yaml
from ansible.constants import COLOR_ERROR, COLOR_WARN
from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from bulkhead.cluster import recording
from bulkhead.config.places import FILES
from bulkhead.config.sources.inventory_files import own_files
from bulkhead.preflight.evaluation import Evaluation


class ActionModule(ActionBase):
    _requires_connection = False
    _supports_check_mode = True

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        _, arguments = self.validate_argument_spec({"playbook": {"type": "str", "required": True}})
        playbook, variables = FILES / arguments["playbook"], task_vars or {}
        try:
            evaluation = Evaluation(playbook, variables["groups"], variables["hostvars"], self._templar)
        except (OSError, yaml.YAMLError) as error:
            raise AnsibleActionFail(
                f"Cannot read the playbooks or a role's argument_specs: {error}"
            ) from error
        files = own_files(Path(source).resolve() for source in variables.get("ansible_inventory_sources", ()))
        problems = evaluation.problems(files)
        is_repeated = "converge_skipped" in variables  # a converge has run this play before its others
        for line in () if is_repeated else evaluation.warnings(files):
            self._display.display(f"WARNING: {line}", color=COLOR_WARN)
        if not problems:
            if directory := recording.directory():
                (directory / recording.INPUTS).write_text(json.dumps(evaluation.inputs()))
            return {"changed": False, "msg": "The inventory has no problems."}
        count = "1 problem" if len(problems) == 1 else f"{len(problems)} problems"
        for problem in problems:
            self._display.display(f"- {problem}", color=COLOR_ERROR)
        return {
            "changed": False,
            "failed": True,
            "msg": f"{count} in the inventory, listed above. No host was changed.",
        }
