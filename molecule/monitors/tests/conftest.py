from collections.abc import Iterator

import pytest

from bulkhead.config import inventory
from tests.load import Load
from tests.sequence.site import Site
from tests.webhook import Webhook


@pytest.fixture
def webhook() -> Webhook:
    return Webhook()


@pytest.fixture
def load() -> Iterator[Load]:
    """Reads, writes and jobs through the public virtual IPs."""
    with Load(Site(inventory.load())).running() as running:
        running.wait_until_steady()
        yield running
