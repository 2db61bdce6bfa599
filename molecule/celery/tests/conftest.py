"""The cluster, with a first release running on both worker hosts."""

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).parent))

from workers import Cluster

from bulkhead.operations.releases.manifest import Release


@pytest.fixture(scope="session")
def cluster() -> Iterator[Cluster]:
    cluster = Cluster()
    yield cluster
    cluster.connections.close()


@pytest.fixture(scope="session")
def first(cluster: Cluster) -> Release:
    release = cluster.release("first")
    cluster.program(cluster.workers[0], f"migrate {release.id} forge.wsgi:application")
    return release


@pytest.fixture(scope="session")
def second(cluster: Cluster) -> Release:
    return cluster.release("second")


@pytest.fixture
def working(cluster: Cluster, first: Release) -> Release:
    """The release that runs on both hosts when a test starts."""
    for host in cluster.workers:
        cluster.program(host, f"switch {first.id}")
    return first
