import pytest

from tests import database_host


@pytest.fixture(scope="session")
def servers():
    with database_host.running() as host:
        yield host


@pytest.fixture
def db1(servers):
    """With an empty database `shop` on both servers."""
    servers.free_bytes = 2**40
    for on_copy in (False, True):
        servers.recreate("shop", "shop", on_copy=on_copy)
    return servers
