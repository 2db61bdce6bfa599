"""Changes a host's firewall rules, and keeps them only if a new SSH connection succeeds.

    rules   the text for nftables

Ansible's own connection is no test, because open connections pass any rules. So this connects as
Bulkhead's operations do. The host's part is roles/firewall/files/firewall.
"""

import contextlib
from typing import Any

from ansible import context
from ansible.errors import AnsibleActionFail, AnsibleConnectionFailure
from ansible.plugins.action import ActionBase

from bulkhead.cluster import recording
from bulkhead.cluster.ssh import connect
from bulkhead.cluster.ssh_settings import ansible_host
from bulkhead.cluster.waiting import retry_until
from bulkhead.errors import Error
from bulkhead.node.probes.converged import result_of

PROGRAM = "/usr/local/lib/bulkhead/firewall"
SAVED = "/etc/bulkhead/firewall.nft"
REVERT_SECONDS = 60
CONFIRM_SECONDS = 20  # enough for a second attempt after a handshake that timed out on a busy host


class ActionModule(ActionBase):
    _requires_connection = True
    _supports_check_mode = True
    _VALID_ARGS = frozenset(("rules",))

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        result: dict[str, Any] = super().run(tmp, task_vars)
        assert task_vars is not None
        rules = str(self._task.args["rules"])
        command = f"cat {SAVED} && {PROGRAM} check"
        check = recording.Check("output of", command, result_of(0, rules))
        recording.add(task_vars["ansible_play_name"], task_vars["inventory_hostname"], [check])
        saved = self._low_level_execute_command(command)
        before = saved["stdout"].replace("\r\n", "\n")  # the command runs in a terminal
        if saved["rc"] == 0 and before.splitlines() == rules.splitlines():
            return {**result, "changed": False}
        if self._task.diff:
            result["diff"] = {"before": before, "after": rules, "after_header": SAVED}
        if not self._task.check_mode:
            self._replace(rules, task_vars)
        return {**result, "changed": True}

    def _replace(self, rules: str, task_vars: dict[str, Any]) -> None:
        host = ansible_host(str(task_vars["inventory_hostname"]), task_vars, context.CLIARGS)
        self._call(f"try {REVERT_SECONDS}", rules)
        try:
            retry_until(lambda: connect(host).close(), seconds=CONFIRM_SECONDS, poll_seconds=1)
        except Error as error:
            outcome = f"The host reverts them within {REVERT_SECONDS} s."
            with contextlib.suppress(AnsibleConnectionFailure, AnsibleActionFail):
                self._call("revert")
                outcome = "They were reverted."
            raise AnsibleActionFail(
                f"A new SSH connection failed under the new firewall rules. {outcome} {error.message} "
                "Check that firewall_ssh_sources has the address that this machine connects from. "
                f"{error.hint}"
            ) from None
        self._call("confirm")

    def _call(self, arguments: str, text: str = "") -> None:
        result = self._low_level_execute_command(f"{PROGRAM} {arguments}", in_data=text.encode() or None)
        if result["rc"] != 0:
            raise AnsibleActionFail(f"`firewall {arguments}` failed: {result['stderr'] or result['stdout']}")
