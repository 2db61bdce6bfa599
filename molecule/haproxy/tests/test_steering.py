"""A preferred server gets the light traffic, and HAProxy ends that without the deploy's help."""

from contextlib import closing

import pytest
from haproxy_nodes import MARKS, Client, Host, release, wait_until

BOTH = {"back1", "back2"}


def responding(client: Client) -> set[str]:
    return {client.get().said["server"] for _ in range(20)}


@pytest.fixture(autouse=True)
def _prefer_back1(well: None, client: Client, lb1: Host) -> None:
    wait_until("both servers get requests", lambda: responding(client) == BOTH)
    lb1.check_output(f"{MARKS} prefer back1 600")
    wait_until("only back1 gets requests", lambda: responding(client) == {"back1"})


def test_steering_expires(client: Client, lb1: Host) -> None:
    lb1.check_output(f"{MARKS} prefer back1 2")
    wait_until("both servers get requests", lambda: responding(client) == BOTH)


def test_error_ends_steering(client: Client) -> None:
    assert client.get("/?status=500", method="POST").status == 500
    assert responding(client) == BOTH


def test_crashed_request_is_retried_elsewhere_and_ends_steering(client: Client) -> None:
    assert client.get("/?crash=back1").said["server"] == "back2"
    assert responding(client) == BOTH


@pytest.mark.usefixtures("primary_on_back2")
def test_drained_server_is_never_preferred(client: Client, lb1: Host) -> None:
    lb1.check_output(f"{MARKS} drain back1")
    assert lb1.run(f"{MARKS} prefer back1 600").rc == 2
    assert responding(client) == {"back2"}


@pytest.mark.usefixtures("primary_on_back2")
def test_dead_server_fails_no_request(client: Client, back1: Host) -> None:
    back1.check_output("systemctl stop sample")
    assert client.get(method="POST").said["server"] == "back2"
    assert responding(client) == {"back2"}


def test_busy_server_is_not_preferred(client: Client, back1: Host) -> None:
    with closing(client.connect()) as connection:
        connection.request("GET", "/stream")
        response = connection.getresponse()
        assert "back2" in responding(client)
        release(back1)
        response.read()
