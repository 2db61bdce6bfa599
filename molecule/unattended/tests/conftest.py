import pytest

from bulkhead.config import inventory
from tests.lab_operator import healthy_status
from tests.load import Load
from tests.sequence.site import Site


@pytest.fixture(autouse=True)
def healthy_cluster():
    healthy_status()


@pytest.fixture
def load():
    with Load(Site(inventory.load())).running() as running:
        running.wait_until_steady()
        yield running
