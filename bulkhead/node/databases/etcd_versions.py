"""Which versions of etcd can run in one cluster. Also a module_utils of the role etcd."""

from __future__ import annotations

import re
from collections.abc import Iterable

Version = tuple[int, int, int]

# The oldest members that a member of a new minor version can join (etcd.io/docs/latest/upgrades/upgrade_3_6).
OLDEST: dict[tuple[int, int], Version] = {(3, 6): (3, 5, 26)}
# From this version on, etcd lists its members only after a login.
LOGIN_SINCE: Version = (3, 5, 28)
PATRONI_LOGS_IN_SINCE: Version = (4, 1, 1)


def version_of(text: str) -> Version | None:
    """The first version in a text, such as `etcd Version: 3.5.16`."""
    match = re.search(r"(\d+)\.(\d+)\.(\d+)", text)
    return (int(match[1]), int(match[2]), int(match[3])) if match else None


def why_apart(new: Version, members: Iterable[Version]) -> str:
    """Why a member with the new version cannot run beside these members. Empty if it can."""
    oldest = min(members, default=new)
    step = new[1] - oldest[1]
    needed = OLDEST.get(new[:2], oldest)
    if new[0] == oldest[0] and (step == 0 or (step == 1 and oldest >= needed)):
        return ""
    reason = f"etcd {shown(new)} cannot run beside etcd {shown(oldest)}"
    if new < oldest:
        return f"{reason}, which is newer"
    if step == 1 and new[0] == oldest[0]:
        return f"{reason}: every member must have {shown(needed)} or later first"
    return f"{reason}: etcd is upgraded by one minor version at a time"


def can_serve_patroni(etcd: Version, patroni: Version) -> bool:
    return etcd < LOGIN_SINCE or patroni >= PATRONI_LOGS_IN_SINCE


def shown(version: Version) -> str:
    return ".".join(map(str, version))
