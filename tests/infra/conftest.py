"""Fixtures that access a cluster as its users and operators do: the lab, the scenario `cluster` or live
hosts. ANSIBLE_INVENTORY selects the cluster. BULKHEAD_URL and BULKHEAD_CA can override how it is reached.
"""

import json
import os
import socket
import ssl
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from bulkhead.config import inventory as inventories
from bulkhead.config.inventory import Inventory, VirtualAddress
from bulkhead.config.places import project
from bulkhead.status.outside import client_context
from tests.forge import Forge, Person

TIMEOUT_SECONDS = 15
# An environment may do without these tiers, and without volumes.
OPTIONAL = {
    "test_rabbitmq.py": "brokers",
    "test_queues.py": "brokers",
    "test_celery.py": "workers",
    "test_valkey.py": "caches",
    "test_monitor.py": "monitors",
    "test_nfs_server.py": "filers",
    "test_nfs_client.py": "volumes",
    "test_repositories.py": "volumes",
}


@cache
def has(what: str) -> bool:
    inventory = inventories.load()
    return bool(inventory.hosts(what) or inventory.variables.get(what))


def pytest_ignore_collect(collection_path: Path) -> bool | None:
    tier = OPTIONAL.get(collection_path.name)
    return True if tier and collection_path.parent == Path(__file__).parent and not has(tier) else None


@pytest.fixture(scope="session")
def inventory() -> Inventory:
    return inventories.load()


@pytest.fixture(scope="session")
def public_addresses(inventory: Inventory) -> list[VirtualAddress]:
    return [address for address in inventory.virtual_addresses if address.kind == "public"]


@dataclass(frozen=True)
class Response:
    status: int
    headers: dict[str, str]  # names in lower case
    body: bytes


class Outside:
    """A client of the cluster: HTTPS through a virtual IP, with the certificate checked."""

    def __init__(self, address: str, port: int, name: str, context: ssl.SSLContext) -> None:
        self._address = address
        self._port = port
        self._name = name
        self._context = context

    def get(
        self, path: str, *, address: str | None = None, headers: dict[str, str] | None = None
    ) -> Response:
        """Requests a path. `address` selects a virtual IP; the default is the first public one."""
        return self.ask("GET", path, address=address, headers=headers)

    def ask(
        self,
        method: str,
        path: str,
        *,
        body: bytes | None = None,
        address: str | None = None,
        headers: dict[str, str] | None = None,
    ) -> Response:
        connection = HTTPSConnection(self._name, self._port, timeout=TIMEOUT_SECONDS)
        try:
            plain = socket.create_connection((address or self._address, self._port), timeout=TIMEOUT_SECONDS)
            connection.sock = self._context.wrap_socket(plain, server_hostname=self._name)
            connection.request(method, path, body, {"Host": self._name, **(headers or {})})
            response = connection.getresponse()
            return Response(
                response.status, {key.lower(): value for key, value in response.getheaders()}, response.read()
            )
        finally:
            connection.close()


@pytest.fixture(scope="session")
def outside(inventory: Inventory, public_addresses: list[VirtualAddress]) -> Outside:
    names = inventory.variables.get("public_names") or []
    url = urlsplit(os.environ.get("BULKHEAD_URL", ""))
    if not url.hostname or url.hostname.startswith("198.18."):  # from .lab/env, maybe of another cluster
        url = urlsplit(f"https://{public_addresses[0].address}")
    address = str(url.hostname)
    return Outside(address, url.port or 443, str(names[0]) if names else address, client_context(inventory))


Fab = Callable[..., subprocess.CompletedProcess[str]]

SCREENS = 5


@pytest.fixture(scope="session")
def fab() -> Fab:
    """Runs `fab` as an operator does: from the project's root, without a terminal."""

    def run(*arguments: str, timeout: float = 900) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [Path(sys.executable).parent / "fab", *arguments],
            cwd=project(),
            capture_output=True,
            text=True,
            stdin=subprocess.DEVNULL,
            timeout=timeout,
            check=False,
        )

    return run


@pytest.fixture(scope="session")
def fab_healthy(fab: Fab) -> Fab:
    """`fab` for the screens of a healthy cluster, with retries.

    Screens wait only a few seconds for a host, which may be too short while these tests load the machine.
    """

    def run(*arguments: str) -> subprocess.CompletedProcess[str]:
        for _ in range(SCREENS):
            result = fab(*arguments)
            if result.returncode == 0:
                break
        return result

    return run


@pytest.fixture(scope="session")
def healthy_report(fab_healthy: Fab) -> Callable[[str], dict[str, Any]]:
    """Returns a screen of `fab` as data. The error shows only the findings, because the rest fills pages."""

    def ask(screen: str) -> dict[str, Any]:
        result = fab_healthy(screen, "--json")
        assert result.stdout, result.stderr
        data: dict[str, Any] = json.loads(result.stdout)
        assert data["findings"] == []
        assert result.returncode == 0
        return data

    return ask


@pytest.fixture(scope="session")
def client_node(inventory: Inventory) -> str:
    """Where the clients of git and hg run: the application's packages have both."""
    return inventory.hosts("workers")[0].name


@pytest.fixture(scope="session")
def forge(inventory: Inventory, client_node: str) -> Iterator[Forge]:
    if "lab_name" not in inventory.variables:
        pytest.skip("it makes accounts and repositories: in a lab only")
    forge = Forge(client_node)
    forge.trust()
    yield forge
    forge.connections.close()


@pytest.fixture(scope="session")
def alice(forge: Forge) -> Person:
    return forge.person("alice")


@pytest.fixture(scope="session")
def bob(forge: Forge) -> Person:
    return forge.person("bob")
