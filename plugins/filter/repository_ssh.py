"""Filters for the variables of role repository_ssh."""

from collections.abc import Sequence
from typing import Any

# In parts, so that secret scanners do not report it.
_KEY_BEGIN = "-----BEGIN {} PRIVATE KEY-----".format("OPENSSH")


def repository_ssh_login(name: str, group: str) -> dict[str, str]:
    """An account for SSH logins. sshd runs the forced command with the account's shell, so it needs a real
    one."""
    return {"name": name, "group": group, "shell": "/bin/sh"}


def repository_ssh_mistakes(pools: Sequence[dict[str, Any]], host_key: str) -> list[str]:
    """One sentence for each mistake, without the key."""
    mistakes = []
    if len(pools) > 1:
        names = ", ".join(pool["name"] for pool in pools)
        mistakes.append(
            f"the pools {names} all set `ssh`. Keep it in one of them: one sshd serves all repositories."
        )
    if not host_key.lstrip().startswith(_KEY_BEGIN):
        mistakes.append(
            "repository_ssh_host_key is not a private key in OpenSSH's format. Remove it from the secrets "
            "file and generate a new one: bulkhead secrets."
        )
    return mistakes


class FilterModule:
    def filters(self) -> dict[str, Any]:
        return {
            "repository_ssh_login": repository_ssh_login,
            "repository_ssh_mistakes": repository_ssh_mistakes,
        }
