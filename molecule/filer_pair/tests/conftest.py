from collections.abc import Iterator

import pytest
from pair import Pair

from tests.lab_operator import use_editable_inventory

pytest_plugins = ["tests.infra.conftest"]


@pytest.fixture(scope="session")
def client_node() -> str:
    return "core1"


@pytest.fixture
def pair(monkeypatch: pytest.MonkeyPatch) -> Iterator[Pair]:
    """In sync before the test. Afterwards it must get there by itself."""
    use_editable_inventory(monkeypatch)
    pair = Pair()
    pair.wait_until_in_sync()
    yield pair
    pair.wait_until_in_sync()
