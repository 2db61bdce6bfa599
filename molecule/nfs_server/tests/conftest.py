"""The filer and its client, restored after each test."""

from collections.abc import Iterator

import pytest

from tests.storage import Node

LAB = "bulkhead-nfs-server"


@pytest.fixture(scope="session")
def filer() -> Node:
    return Node(LAB, "nfs1", "198.18.19.11")


@pytest.fixture(scope="session")
def client() -> Node:
    return Node(LAB, "app1", "198.18.19.21")


@pytest.fixture
def scratch(filer: Node) -> Iterator[str]:
    """A disk that may be written to, empty before and after."""
    yield "/dev/ubdd"
    filer.host.check_output("blkdiscard --zeroout /dev/ubdd")
