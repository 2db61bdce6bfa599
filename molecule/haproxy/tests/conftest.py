"""The initial state of every test in the scenario."""

from __future__ import annotations

import ssl
from collections.abc import Iterator

import pytest
from haproxy_nodes import BLOCK, MARKS, Client, Host, node, pools_up, servers, wait_until


@pytest.fixture(scope="session")
def lb1() -> Host:
    return node("lb1")


@pytest.fixture(scope="session")
def lb2() -> Host:
    return node("lb2")


@pytest.fixture(scope="session")
def back1() -> Host:
    return node("back1")


@pytest.fixture(scope="session")
def back2() -> Host:
    return node("back2")


@pytest.fixture(scope="session")
def client(lb1: Host) -> Client:
    authority = lb1.file("/etc/bulkhead/pki/ca.crt").content_string
    return Client(ssl.create_default_context(cadata=authority))


@pytest.fixture
def well(lb1: Host, lb2: Host, back1: Host, back2: Host) -> Iterator[None]:
    """Puts everything in service before and after a test."""
    yield
    for back, role in ((back1, "primary"), (back2, "replica")):
        back.check_output(
            f"cd /run/sample && rm -f unready released && echo {role} > role && systemctl start sample"
        )
    for balancer in (lb1, lb2):
        balancer.check_output(f"systemctl start haproxy && {MARKS} ready back1 back2")
        balancer.check_output(f"{BLOCK} list | while read -r kind key _; do {BLOCK} remove $kind $key; done")
    for balancer in (lb1, lb2):
        wait_until("all pools are up", lambda host=balancer: pools_up(host))


@pytest.fixture
def primary_on_back2(well: None, lb1: Host, back1: Host, back2: Host) -> None:
    """For tests that take back1 away. Without a database primary, every request would be held."""
    back1.check_output("echo replica | tee /run/sample/role")
    back2.check_output("echo primary | tee /run/sample/role")
    wait_until("back2 is the primary", lambda: servers(lb1)["postgres_primary/back2"] == "UP")
