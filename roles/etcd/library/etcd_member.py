"""Ansible module: adds a member without data to an existing cluster.

A member that is known by this address and has run before is removed first: without its data it has forgotten
its votes and must not reuse its old identity.

It is not added as a learner: etcd before 3.5.24 can forget that a learner was promoted, and the other members
may still await their upgrade.
"""

from __future__ import annotations

from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.etcd_gateway import EtcdError, Gateway, serving, sign_in_as_root

OPTIONS: dict[str, Any] = {
    "endpoints": {"type": "list", "elements": "str", "required": True},
    "ca_path": {"type": "path", "required": True},
    "root_password": {"type": "str", "required": True, "no_log": True},
    "previous_root_passwords": {"type": "list", "elements": "str", "default": [], "no_log": True},
    "name": {"type": "str", "required": True},
    "peer_url": {"type": "str", "required": True},
}


def announce(gateway: Gateway, peer_url: str, check: bool) -> list[str]:
    """Adds the member to the cluster. Returns a list of the changes."""
    members = gateway.call("cluster/member/list").get("members", [])
    existing = [member for member in members if peer_url in member.get("peerURLs", [])]
    if any(not member.get("name") for member in existing):
        return []  # already added, but never started
    done = [f"remove {member['ID']}" for member in existing] + [f"add {peer_url}"]
    if not check:
        for member in existing:
            gateway.call("cluster/member/remove", ID=member["ID"])
        gateway.call("cluster/member/add", peerURLs=[peer_url])
    return done


def addresses(gateway: Gateway, name: str, peer_url: str) -> list[dict[str, str]]:
    """The members as {name, address}, including the new one under its future name."""
    members = gateway.call("cluster/member/list").get("members", [])
    return [
        {
            "name": name if peer_url in member["peerURLs"] else member["name"],
            "address": member["peerURLs"][0].removeprefix("https://").rpartition(":")[0],
        }
        for member in members
    ]


def main() -> None:
    module = AnsibleModule(argument_spec=OPTIONS, supports_check_mode=True)
    parameters = module.params
    peer_url = parameters["peer_url"]
    try:
        gateway = serving(parameters["endpoints"], parameters["ca_path"])
        sign_in_as_root(gateway, parameters["root_password"], *parameters["previous_root_passwords"])
        done = announce(gateway, peer_url, module.check_mode)
        members = addresses(gateway, parameters["name"], peer_url)
    except (EtcdError, OSError) as error:
        module.fail_json(msg=str(error))
    module.exit_json(changed=bool(done), done=done, members=members)


if __name__ == "__main__":
    main()
