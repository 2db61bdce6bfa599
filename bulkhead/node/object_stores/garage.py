"""This host's Garage, through its admin API."""

from __future__ import annotations

import http.client
import json
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from bulkhead.node.http_client import Connection
from bulkhead.node.instance import SUFFIX

SETTINGS = Path(f"/etc/garage/member{SUFFIX}.json")
SECRET = Path("/etc/garage/secret")
# Exists while an operator lets this member serve without the others.
ALONE = Path("/etc/systemd/system/garage.service.d/alone.conf")
SOCKET = "/run/garage/admin.sock"
DATA = "/var/lib/garage"
BUCKET = "uploads"
RPC_PORT = 3901


class GarageError(OSError):
    """Garage refuses a request."""


@dataclass(frozen=True)
class Peer:
    """A member of the current layout, as this one sees it."""

    name: str
    id: str
    is_up: bool
    free_bytes: int | None


def is_full(free_bytes: Iterable[int | None], reserved_bytes: int) -> bool:
    """Whether a lack of space could leave a new file with one copy. A member that is down has None."""
    unfit = [free for free in free_bytes if free is None or free < reserved_bytes]
    return len(unfit) > 1 and any(free is not None for free in unfit)


class Garage:
    def __init__(self, seconds: float = 30) -> None:
        settings = json.loads(SETTINGS.read_text())
        self.name: str = settings["name"]
        self.members: dict[str, str] = settings["members"]  # of the inventory, with their addresses
        self.key: dict[str, str] = settings["key"]
        self.bucket = self.key.get("bucket", BUCKET)
        self.published: bool = settings["published"]
        self.reserved_bytes: int = settings["reserved_bytes"]
        self._seconds = seconds

    def _request(self, path: str, body: object, headers: dict[str, str]) -> tuple[int, bytes]:
        data = None if body is None else json.dumps(body)
        response = Connection(SOCKET, seconds=self._seconds).fetch(path, headers, data)
        return response.status, response.body

    def has_quorum(self) -> bool:
        """Garage's health check ignores a lowered quorum."""
        return self._request("/health", None, {})[0] == http.client.OK or ALONE.exists()

    def is_fully_connected(self) -> bool:
        return b"fully operational" in self._request("/health", None, {})[1]

    def call(self, operation: str, body: object = None, **query: str) -> Any:
        """Raises OSError. Do not poll with it: Garage checks the token with Argon2 each time."""
        headers = {"Authorization": f"Bearer {SECRET.read_text()}"}
        status, response = self._request(f"/v2/{operation}?{urlencode(query)}", body, headers)
        if status != http.client.OK:
            raise GarageError(f"{operation}: {json.loads(response).get('message')}")
        return json.loads(response or "null")

    def on_node(self, operation: str, body: object = None) -> Any:
        response = self.call(operation, body, node="self")
        if response["error"]:
            raise GarageError(f"{operation}: {'; '.join(response['error'].values())}")
        return next(iter(response["success"].values()))

    def peers(self) -> list[Peer]:
        """Includes this member. Each host is a zone of its own name."""
        return [
            Peer(
                node["role"]["zone"],
                node["id"],
                node["isUp"],
                (node.get("dataPartition") or {}).get("available"),
            )
            for node in self.call("GetClusterStatus")["nodes"]
            if node.get("role")
        ]

    def connect(self, name: str, id: str) -> None:
        (result,) = self.call("ConnectClusterNodes", [f"{id}@{self.members[name]}:{RPC_PORT}"])
        if not result["success"]:
            raise GarageError(f"{self.name} cannot connect to {name} at {self.members[name]}:{RPC_PORT}")

    def repair(self, kind: object) -> None:
        self.on_node("LaunchRepairOperation", {"repairType": kind})

    def is_changing_layout(self) -> bool:
        versions = self.call("GetClusterLayoutHistory")["versions"]
        return any(version["status"] == "Draining" for version in versions)
