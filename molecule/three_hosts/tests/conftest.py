from collections.abc import Iterator

import pytest

from bulkhead.config import inventory
from tests.health_checked_site import HealthCheckedSite
from tests.load import Load
from tests.sequence.site import PATIENT_SECONDS


@pytest.fixture
def load() -> Iterator[Load]:
    """Wrap an operation in `load.counted(TITLE)`."""
    with HealthCheckedSite(inventory.load()).checking() as site, Load(site).running() as running:
        site.response_seconds = PATIENT_SECONDS
        running.wait_until_steady()
        yield running
