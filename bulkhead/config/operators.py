"""The entries of `base_operators`, as the hosts need them."""

import hashlib
import re
from collections.abc import Iterable, Mapping
from typing import Any

from bulkhead.config.role import ADMIN

# Both go into authorized_keys. Another line or an option there would escape the forced command.
NAME = re.compile(r"[a-z_][a-z0-9_.-]{0,31}")
PLAIN_KEY = re.compile(r"((?:ssh|ecdsa|sk)-[\w@.-]+ [A-Za-z0-9+/]+=*)(?: [^\r\n]*)?", re.ASCII)

Operator = Mapping[str, Any]


def is_admin(operator: Operator) -> bool:
    return bool(operator.get("role", ADMIN) == ADMIN)


def restricted_keys(operators: Iterable[Operator]) -> dict[str, dict[str, Any]]:
    """The keys of all but the admins, by an ID that changes with the key. Raises ValueError."""
    keys = {}
    for operator in (operator for operator in operators if not is_admin(operator)):
        name = str(operator["name"])
        for line in operator["keys"]:
            key = PLAIN_KEY.fullmatch(line.strip())
            if not key or not NAME.fullmatch(name):
                raise ValueError(f"base_operators: {name!r} has an invalid name or key. Run: bulkhead check")
            digest = hashlib.sha256(key[1].encode()).hexdigest()[:16]
            keys[f"{name}:{digest}"] = {
                "name": name,
                "role": operator["role"],
                "key": key[1],
                "applications": operator.get("applications"),
            }
    return keys
