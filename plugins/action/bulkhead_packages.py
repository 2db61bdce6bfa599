"""Installs missing Debian packages. Checks with dpkg first, because apt needs about a second of CPU for each
role and host to find nothing to do. A run asks dpkg once for each host, and again if a package is missing.

Never upgrades installed packages, like `state: present`. Ansible's module needs python3-apt and a package
index. On a fresh host without them, a dry run lists the missing packages without asking apt.

    name         one package or a list
    policy_rc_d  exit code of policy-rc.d during the installation: 101 keeps services from starting
"""

import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import quote

from ansible import constants
from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

INSTALLED = "installed"

# Updating apt's index costs three seconds of CPU for each role and host, so today's index is tried first.
# If the installation fails (no index yet, or outdated versions), a new index is fetched.
DAY_SECONDS = 86_400

# The module would install it too, but always updates the index first, and then fails under Mitogen.
BINDINGS = "python3-apt"
SCRIPT = Path(__file__).parents[2] / "roles/base/files/apt-install.sh"
LOG = "/var/log/bulkhead-apt.log"
# In its own session and with its own output, dpkg survives a lost connection. The next run waits for it.
DETACHED = (
    f'setsid --fork --wait flock --close /run/bulkhead-apt.lock "$@" </dev/null >{LOG} 2>&1'
    f" || {{ tail --lines=15 {LOG}; exit 1; }}"
)


class ActionModule(ActionBase):
    _requires_connection = True
    _supports_check_mode = True
    _VALID_ARGS = frozenset(("name", "policy_rc_d"))

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        result: dict[str, Any] = super().run(tmp, task_vars)
        name = self._task.args.get("name")
        names = [name] if isinstance(name, str) else name
        if not names or not all(isinstance(package, str) for package in names):
            raise AnsibleActionFail(f"name must be a package name or a list of them, not {name!r}")
        record = self._record(task_vars or {})
        if set(names) <= set(record.read_text().split() if record.exists() else ()):
            return {**result, "changed": False}
        installed = self._installed()
        if set(names) <= installed:
            record.write_text("\n".join(installed))
            return {**result, "changed": False}
        record.unlink(missing_ok=True)  # apt may remove others
        missing = sorted(set(names) - installed)
        changed = {**result, "changed": True, "diff": {"prepared": f"Install: {' '.join(missing)}"}}
        if self._task.check_mode and not (BINDINGS in installed and self._has_index()):
            return changed
        if not self._task.check_mode and "policy_rc_d" in self._task.args:
            # The module reads the index twice more, and leaves its policy-rc.d behind if it is killed.
            self._apt_get(names, self._task.args["policy_rc_d"])
            return changed if self._installed() != installed else {**result, "changed": False}
        if BINDINGS not in installed:
            self._apt_get([BINDINGS])
            if missing == [BINDINGS]:
                return changed
        arguments = {"install_recommends": False, "update_cache": True, **self._task.args}
        for valid_seconds in (DAY_SECONDS, 0):
            apt_result = self._execute_module(
                "ansible.builtin.apt",
                module_args={**arguments, "cache_valid_time": valid_seconds},
                task_vars=task_vars,
            )
            if not apt_result.get("failed"):
                break
        result.update(apt_result)
        return result

    def _has_index(self) -> bool:
        query = ["apt-get", "indextargets", "--format", "$(FILENAME)", "Created-By: Packages"]
        return bool(self._low_level_execute_command(shlex.join(query))["stdout_lines"])

    def _apt_get(self, names: Sequence[str], policy: object = "") -> None:
        script = ["sh", "-c", SCRIPT.read_text(), SCRIPT.name, str(policy), *names]
        process = self._low_level_execute_command(shlex.join(["sh", "-c", DETACHED, "sh", *script]))
        if process["rc"] != 0:
            output = process["stdout"] or process["stderr"]
            raise AnsibleActionFail(f"apt cannot install {', '.join(names)} (see {LOG}):\n{output}")

    def _record(self, task_vars: Mapping[str, Any]) -> Path:
        """The file with the host's packages. Ansible removes it at the end of the run."""
        host = self._task.delegate_to or task_vars.get("inventory_hostname")
        return Path(constants.DEFAULT_LOCAL_TMP) / f"bulkhead-packages-{quote(str(host), safe='')}"

    def _installed(self) -> set[str]:
        query = ["dpkg-query", "--show", "--showformat=${db:Status-Status} ${Package}\\n"]
        lines = self._low_level_execute_command(shlex.join(query))["stdout_lines"]
        return {line.partition(" ")[2] for line in lines if line.partition(" ")[0] == INSTALLED}
