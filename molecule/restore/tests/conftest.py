import pytest
from cluster import backups

from tests.scenario import wait_until


@pytest.fixture(scope="session", autouse=True)
def first_backup() -> None:
    """It begins a minute after the first converge."""
    wait_until(lambda: backups("db1"), 180, "there is a backup")
