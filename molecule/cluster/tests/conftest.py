"""Fixtures of the cluster scenario, including those of the infra suite: one file serves both."""

from collections.abc import Iterator

import pytest
from breaking import api_token, fail_back, wait_until_healthy

from bulkhead.operations.skeleton.containers import Nodes

pytest_plugins = ["tests.infra.conftest"]


@pytest.fixture(scope="session")
def token() -> str:
    return api_token()


@pytest.fixture(autouse=True)
def fail_back_after_a_failure(request, fab):
    """A VIP that has moved fails one test, and with it the run, but not all later tests."""
    failures = request.session.testsfailed
    yield
    if request.session.testsfailed > failures:
        fab("lb.failback", "--drain-deadline=2", "--yes")


@pytest.fixture
def nodes(inventory, fab) -> Iterator[Nodes]:  # type: ignore[no-untyped-def]  # fixtures of another conftest
    lab_nodes = Nodes(str(inventory.variables["lab_name"]))
    yield lab_nodes
    lab_nodes.heal()
    if lab_nodes.touched & {host.name for host in inventory.hosts("load_balancers")}:
        fail_back(fab, 120)
    if lab_nodes.touched:
        # A restarted broker must first fetch the messages that its queues received meanwhile.
        wait_until_healthy(300)
