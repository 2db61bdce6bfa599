"""The operators' access. sshd ignores a damaged key, and a converge removes all others."""

import functools
import subprocess
from collections.abc import Iterator, Mapping
from typing import Any

from bulkhead.config.applications import descriptions
from bulkhead.config.operators import NAME, PLAIN_KEY, Operator, is_admin
from bulkhead.config.problem import Problem, shown
from bulkhead.config.role import ACCOUNT, DEPLOYER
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
            if isinstance(operator, Mapping):
                yield from _role(cluster, variables, f"base_operators.{number}", operator)


def _role(cluster: Cluster, variables: Mapping[str, Any], path: str, operator: Operator) -> Iterator[Problem]:
    """Mistakes that would leave an operator with more access than the entry suggests, or with none."""

    def problem(field: str, message: str, hint: str) -> Problem:
        return Problem(cluster.where(f"{path}.{field}", operator.get(field)), message, "", hint)

    name = str(operator.get("name"))
    if name == ACCOUNT:
        yield problem("name", f"{ACCOUNT} is the account of the restricted keys", "Choose another name.")
    if is_admin(operator):
        if "applications" in operator:
            yield problem("applications", "an admin has all applications", "Remove it, or set `role`.")
        return
    others = [
        other
        for other in _list(variables.get("base_operators"))
        if isinstance(other, Mapping) and other is not operator
    ]
    if operator.get("role") == DEPLOYER and not cluster.group("databases"):
        yield problem("role", "a deployer needs the lock of the database hosts' etcd", "Use an admin's key.")
    if operator.get("role") == DEPLOYER and variables.get("release_certificate_group"):
        message = "with release_certificate_group, a deployer's code could reach the backups"
        yield problem("role", message, "Remove that variable, or use an admin's key.")
    if operator.get("role") == DEPLOYER and variables.get("release_denied_addresses") == []:
        message = "a deployer's code would get the host's cloud credentials, which can delete the backups"
        yield problem("role", message, "Give uploads_s3 a key, and leave release_denied_addresses unset.")
    if "sudo" in operator:
        yield problem("sudo", "only an admin has an account for sudo", "Remove it.")
    if not NAME.fullmatch(name):
        yield problem("name", f"{shown(name)} is not a user name", "Use lower-case letters and digits.")
    if name in (variables.get("ansible_user"), *(other.get("name") for other in others)):
        yield problem("name", f"{name} is also an admin's account or another entry", "Choose another name.")
    if name in _list(variables.get("base_former_operators")):
        yield problem("name", f"{name} is also a former operator", "Remove one of the two entries.")
    other_keys = " ".join(str(key) for other in others for key in _list(other.get("keys"))).split()
    for line in map(str, _list(operator.get("keys"))):
        if not (key := PLAIN_KEY.fullmatch(line.strip())):
            yield problem("keys", "a restricted key must be one line, without options, and no URL", _HINT)
        elif key[1].split()[1] in other_keys:
            yield problem("keys", f"a key of {name} is also in another entry", "Keep it in one of them.")
    known = [
        description.get("name") for description in descriptions(variables) if isinstance(description, Mapping)
    ]
    for unknown in (entry for entry in _list(operator.get("applications")) if entry not in known):
        hint = f"Applications: {', '.join(map(str, known))}."
        yield problem("applications", f"there is no application {shown(unknown)}", hint)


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
