"""A member of the cache, as valkey-member on its host reports it."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class CacheMember:
    is_primary: bool
    follows: str  # address
    in_sync: bool  # it is the primary, or has its data
    memory_bytes: int
    memory_limit_bytes: int
    primary: str | None  # address in etcd; empty: no primary; None: this host cannot reach etcd
    replicas: tuple[str, ...] = ()  # addresses of those that are connected to it


def parse(data: Mapping[str, Any]) -> CacheMember:
    return CacheMember(
        is_primary=bool(data["leads"]),
        follows=str(data["follows"]),
        in_sync=bool(data["in_sync"]),
        memory_bytes=int(data["memory_bytes"]),
        memory_limit_bytes=int(data["memory_limit_bytes"]),
        primary=data["primary"],
        replicas=tuple(data.get("replicas", ())),
    )
