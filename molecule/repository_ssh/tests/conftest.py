"""The forge on its host, and two users who trust its host key."""

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).parent))

from hosts import Hosts, Person

from bulkhead.operations.releases.manifest import Release


@pytest.fixture(scope="session")
def hosts() -> Iterator[Hosts]:
    hosts = Hosts("db1")
    hosts.trust()
    yield hosts
    hosts.connections.close()


@pytest.fixture(scope="session")
def first(hosts: Hosts) -> Release:
    release = hosts.release("first")
    hosts.program(f"migrate {release.id} forge.wsgi:application")
    hosts.program(f"switch {release.id}")
    return release


@pytest.fixture(scope="session")
def second(hosts: Hosts) -> Release:
    return hosts.release("second")


@pytest.fixture(scope="session")
def alice(hosts: Hosts, first: Release) -> Person:
    return hosts.person("alice")


@pytest.fixture(scope="session")
def bob(hosts: Hosts, first: Release) -> Person:
    return hosts.person("bob")
