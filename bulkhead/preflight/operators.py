"""The operators' access. sshd ignores a damaged key, and a converge removes all others."""

import functools
import subprocess
from collections.abc import Iterator, Mapping
from typing import Any

from bulkhead.config.problem import Problem, shown
from bulkhead.preflight.cluster import Cluster

_URL_SCHEMES = ("http://", "https://", "file://")
_HINT = "Use the whole line of a .pub file, such as ~/.ssh/id_ed25519.pub."


def check(cluster: Cluster) -> Iterator[Problem]:
    for variables in cluster.hosts.values():
        if (user := variables.get("ansible_user")) == "root" and not variables.get("base_operators"):
            message = "a converge disables SSH logins as root, which would lock you out"
            hint = "Use an account with sudo, or create one with base_operators (docs/team.md)."
            yield Problem(cluster.where("ansible_user", user), message, user, hint)
        for number, operator in enumerate(_list(variables.get("base_operators"))):
            keys = _list(operator.get("keys")) if isinstance(operator, Mapping) else []
            for index, key in enumerate(keys):
                if isinstance(key, str) and (fault := _fault(key, is_alone=len(keys) == 1)):
                    yield Problem(
                        cluster.where(f"base_operators.{number}.keys.{index}", key), fault, "", _HINT
                    )


def _list(value: Any) -> list[Any]:
    """The role's argument_specs report other types."""
    return value if isinstance(value, list) else []


@functools.cache
def _fault(key: str, *, is_alone: bool) -> str:
    if "PRIVATE KEY" in key or key.startswith("PuTTY-User-Key"):
        return "this is a private key"
    if key.startswith(_URL_SCHEMES):
        return "" if is_alone else f"{shown(key)} is a URL, which works only as an account's single entry"
    for line in map(str.strip, key.splitlines()):
        if line and not line.startswith("#"):
            command = ["ssh-keygen", "-l", "-f", "-"]
            if subprocess.run(command, input=line.encode(), capture_output=True, check=False).returncode:
                return f"{shown(line)} is not a public SSH key"
    return ""
