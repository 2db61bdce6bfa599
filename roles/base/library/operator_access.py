"""Ansible module: fails if the lists of operators would remove the access that this connection uses."""

from __future__ import annotations

import os
import re
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

_FINGERPRINT = re.compile(r"SHA256:[\w+/]+")


def _read(path: str) -> str:
    try:
        return Path(path).read_text(errors="replace")
    except OSError:
        return ""


def _fingerprints(module: AnsibleModule, keys: str) -> set[str]:
    if keys.startswith(("http://", "https://", "file://")):  # as in the module authorized_key
        keys = module.run_command(["curl", "-fsSL", "--max-time", "30", keys], check_rc=True)[1]
    _, listing, _ = module.run_command(["ssh-keygen", "-l", "-f", "-"], data=f"{keys}\n")
    return set(_FINGERPRINT.findall(listing))


def _login_fingerprints(module: AnsibleModule) -> set[str]:
    """Those of this connection's key and of its CA, if sshd has logged them."""
    ancestors, pid = [], "self"
    while parent := re.search(r"^PPid:\s+(\d+)", _read(f"/proc/{pid}/status"), re.MULTILINE):
        pid = parent[1]
        ancestors.append(f"_PID={pid}")
    options = ["--boot", "--identifier=sshd-session", "--output=cat", "--grep=^Accepted ", "--lines=1"]
    _, log, _ = module.run_command(["journalctl", *options, *ancestors])
    return set(_FINGERPRINT.findall(log))


def _needs_our_sudoers(module: AnsibleModule, user: str) -> bool:
    if f"\n{user} " not in _read(module.params["sudoers"]):
        return False
    rules: str = module.run_command(["sudo", "--list", f"--other-user={user}"], check_rc=True)[1]
    return rules.count("NOPASSWD: ALL") == 1


def _lost_access(module: AnsibleModule, user: str) -> str:
    """What the user would lose, and the fix."""
    if user in module.params["former_operators"]:
        return "its account. Remove it from base_former_operators, or converge as another operator"
    entries = [entry for entry in module.params["operators"] if entry["name"] == user]
    keeps_sudo = any(module.boolean(entry.get("sudo", True)) for entry in entries)
    if not keeps_sudo and _needs_our_sudoers(module, user):
        return "sudo. List it in base_operators with sudo, or converge as another operator"
    if not entries:
        return ""
    installed = _fingerprints(module, _read(f"/home/{user}/.ssh/authorized_keys"))
    listed = _fingerprints(module, "\n".join(entries[-1]["keys"]))  # each entry replaces the file
    if installed <= listed:
        return ""
    # Without sshd's log, at least one of the present keys must remain.
    used = installed & (_login_fingerprints(module) or installed)
    if used and used.isdisjoint(listed):
        return f"its key {', '.join(sorted(used))}. Add it to base_operators, or log in with a listed key"
    return ""


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            "operators": {"type": "list", "elements": "dict", "required": True},
            "former_operators": {"type": "list", "elements": "str", "required": True},
            "sudoers": {"type": "path", "required": True},
        },
        supports_check_mode=True,
    )
    if (user := os.environ.get("SUDO_USER")) and (loss := _lost_access(module, user)):
        module.fail_json(msg=f"This converge would lock you out: {user} would lose {loss}.")
    module.exit_json(changed=False)


if __name__ == "__main__":
    main()
