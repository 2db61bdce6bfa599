from collections.abc import Iterator

import pytest

from bulkhead.config import inventory
from tests.health_checked_site import HealthCheckedSite
from tests.load import Load


@pytest.fixture
def site() -> Iterator[HealthCheckedSite]:
    with HealthCheckedSite(inventory.load()).checking() as checked:
        yield checked


@pytest.fixture
def load(site: HealthCheckedSite) -> Iterator[Load]:
    """Wrap an operation in `load.counted(TITLE)`. A request fails after `site.response_seconds`."""
    with Load(site).running() as running:
        running.wait_until_steady()
        yield running
