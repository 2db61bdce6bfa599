"""Filters for operator roles (ADR 58)."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from bulkhead.cluster.disks import every_place
from bulkhead.config.operators import is_admin, restricted_keys


def admins(operators: Iterable[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    return list(filter(is_admin, operators))


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"admins": admins, "restricted_keys": restricted_keys, "disk_places": every_place}
