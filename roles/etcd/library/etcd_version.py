"""Ansible module: refuses an etcd binary that is incompatible with the other members or with Patroni."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.etcd_gateway import Gateway
from ansible.module_utils.etcd_versions import (
    LOGIN_SINCE,
    PATRONI_LOGS_IN_SINCE,
    shown,
    version_of,
    why_apart,
)

OPTIONS: dict[str, Any] = {
    "program": {"type": "path", "required": True},
    "endpoints": {"type": "list", "elements": "str", "required": True},
    "ca_path": {"type": "path", "required": True},
    "old_patroni": {"type": "bool", "default": False},
}
VERSION_SECONDS = 5.0


def has_old_patroni(module: AnsibleModule) -> bool:
    """Checks the inventory and the version in use, because a converge upgrades Patroni after etcd."""
    program = module.get_bin_path("patronictl") if Path("/etc/patroni/config.yml").exists() else None
    installed = version_of(module.run_command([program, "version"])[1]) if program else None
    return bool(module.params["old_patroni"] or (installed and installed < PATRONI_LOGS_IN_SINCE))


def problem(module: AnsibleModule) -> str:
    parameters = module.params
    try:
        output = module.run_command([parameters["program"], "--version"], handle_exceptions=False)[1]
    except OSError:
        output = ""
    own = version_of(output) if output.startswith("etcd Version") else None
    if own is None:
        return "etcd_program is not a program of etcd that runs on this host. Use one for its architecture"
    texts = (
        Gateway(endpoint, parameters["ca_path"], VERSION_SECONDS).version()
        for endpoint in parameters["endpoints"]
    )
    if conflict := why_apart(own, [version for text in texts if (version := version_of(text))]):
        return f"{conflict}. Set etcd_program to a matching version (docs/databases.md)"
    if own >= LOGIN_SINCE and has_old_patroni(module):
        return (
            f"etcd {shown(own)} needs Patroni {shown(PATRONI_LOGS_IN_SINCE)} or later. Set "
            "`postgres_patroni: pypi`, and converge once without etcd_version and etcd_program"
        )
    return ""


def main() -> None:
    module = AnsibleModule(argument_spec=OPTIONS, supports_check_mode=True)
    if text := problem(module):
        module.fail_json(msg=f"{text}. etcd was not changed.")
    module.exit_json(changed=False)


if __name__ == "__main__":
    main()
