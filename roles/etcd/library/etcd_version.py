"""Ansible module: refuses an etcd binary that is incompatible with the running members.

Its result `blockers` names the members whose running Patroni is too old for that binary.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import ssl
from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.etcd_gateway import Gateway
from ansible.module_utils.etcd_versions import Version, can_serve_patroni, version_of, why_apart

OPTIONS: dict[str, Any] = {
    "program": {"type": "path", "required": True},
    "members": {"type": "list", "elements": "dict", "required": True},  # each with name and address
    "ca_path": {"type": "path", "required": True},
}
VERSION_SECONDS = 5.0


def program_version(module: AnsibleModule) -> Version | None:
    try:
        output = module.run_command([module.params["program"], "--version"], handle_exceptions=False)[1]
    except OSError:
        return None
    return version_of(output) if output.startswith("etcd Version") else None


def patroni_version(address: str, ca_path: str) -> Version | None:
    """None unless Patroni is running there."""
    context = ssl.create_default_context(cafile=ca_path)
    connection = http.client.HTTPSConnection(address, 8008, timeout=VERSION_SECONDS, context=context)
    try:
        with contextlib.closing(connection):
            connection.request("GET", "/patroni")
            return version_of(json.load(connection.getresponse())["patroni"]["version"])
    except (OSError, http.client.HTTPException, ValueError, KeyError):
        return None


def main() -> None:
    module = AnsibleModule(argument_spec=OPTIONS, supports_check_mode=True)
    ca_path = module.params["ca_path"]
    addresses = {member["name"]: member["address"] for member in module.params["members"]}
    new = program_version(module)
    if new is None:
        module.fail_json(
            msg=f"{module.params['program']} is not an etcd binary that runs on this host. "
            "Set etcd_program to one for its architecture."
        )
    texts = (Gateway(f"{address}:2379", ca_path, VERSION_SECONDS).version() for address in addresses.values())
    if conflict := why_apart(new, [version for text in texts if (version := version_of(text))]):
        module.fail_json(msg=f"{conflict}. Set etcd_program to a matching version (docs/tuning.md).")
    blockers = [
        name
        for name, address in addresses.items()
        if (patroni := patroni_version(address, ca_path)) and not can_serve_patroni(new, patroni)
    ]
    module.exit_json(changed=False, blockers=blockers)


if __name__ == "__main__":
    main()
