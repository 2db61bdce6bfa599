"""The interface to a cloud: reads and changes where it routes an address.

Each cloud has one module, and only that module uses the cloud's API and library.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Protocol


@dataclass(frozen=True)
class CloudAddress:
    """A virtual IP, and the cloud's IDs of the resources that route to it."""

    name: str
    address: str
    elastic_ip: str = ""  # a public address of the cloud
    private_address: str = ""  # this host's address that the cloud translates the public one to
    route_tables: tuple[str, ...] = ()

    @classmethod
    def of(cls, data: Mapping[str, Any]) -> CloudAddress:
        return cls(**{**data, "route_tables": tuple(data.get("route_tables", ()))})


class CloudError(Exception):
    """A failed call. The message is one line for the operator."""


class Cloud(Protocol):
    """Calls time out after a few seconds and raise CloudError."""

    def place(self, address: CloudAddress) -> str:
        """The network interface that gets the address's packets; "" for none."""

    def take(self, address: CloudAddress) -> None:
        """Routes the address to this host. Idempotent."""
