"""The PostgreSQL front ends follow Patroni. The members here are stand-ins that report their names."""

from __future__ import annotations

import select
import socket

import pytest
from haproxy_nodes import INTERNAL, Host, log, now, receive_line, servers, wait_until

pytestmark = pytest.mark.usefixtures("well")
PRIMARY, REPLICA = 5432, 5433


def connect(port: int) -> tuple[socket.socket, str]:
    connection = socket.create_connection((INTERNAL, port), timeout=10)
    return connection, receive_line(connection)


def promote(old: Host, new: Host) -> None:
    old.check_output("echo replica | tee /run/sample/role")
    new.check_output("echo primary | tee /run/sample/role")


def test_each_front_end_routes_to_its_role() -> None:
    for port, expected in ((PRIMARY, "back1"), (REPLICA, "back2")):
        connection, who = connect(port)
        connection.close()
        assert who == expected


def cut(connection: socket.socket) -> bool:
    connection.settimeout(60)
    try:
        return connection.recv(1) == b""
    except ConnectionResetError:
        return True


def test_no_client_stays_on_a_demoted_primary(lb1: Host, back1: Host, back2: Host) -> None:
    since = now(lb1)
    connection, who = connect(PRIMARY)
    assert who == "back1"
    promote(back1, back2)
    assert cut(connection), "the session was not closed"
    wait_until("the new primary serves", lambda: connect(PRIMARY)[1] == "back2")
    line = wait_until(
        "the log", lambda: [entry for entry in log(lb1, since) if entry.get("frontend") == "postgres_primary"]
    )[0]
    assert (line["event"], line["server"], line["termination"][0]) == ("connection", "back1", "K")


def test_session_from_before_a_reload_is_closed_too(lb1: Host, back1: Host, back2: Host) -> None:
    """The session belongs to the old worker, so that worker's health checks must continue."""
    connection, who = connect(PRIMARY)
    assert who == "back1"
    lb1.check_output("systemctl reload haproxy")
    promote(back1, back2)
    assert cut(connection), "the old worker kept the session"


def test_old_session_is_closed_after_haproxy_has_stalled(lb1: Host, back1: Host, back2: Host) -> None:
    connection, who = connect(PRIMARY)
    assert who == "back1"
    since = now(lb1)
    lb1.check_output("systemctl reload haproxy")
    master = lb1.check_output("systemctl show -p MainPID --value haproxy")
    lb1.check_output(f"kill -STOP {master}")
    try:
        command = f"journalctl -u haproxy-old-workers -o cat --since '{since}'"
        wait_until("the log reports the stall", lambda: "did not respond" in lb1.check_output(command))
    finally:
        lb1.check_output(f"kill -CONT {master}")
    promote(back1, back2)
    assert cut(connection), "the old worker kept the session"


def test_a_frozen_primary_loses_its_sessions(back1: Host) -> None:
    connection, who = connect(PRIMARY)
    assert who == "back1"
    back1.check_output("systemctl kill --signal=STOP sample")
    try:
        assert cut(connection)
    finally:
        back1.check_output("systemctl kill --signal=CONT sample")


def test_sessions_of_old_and_new_workers_outlast_a_stall(lb1: Host, back1: Host) -> None:
    old = connect(PRIMARY)[0]
    lb1.check_output("systemctl reload haproxy")
    new = connect(PRIMARY)[0]
    back1.check_output("sh -c 'systemctl kill -s STOP sample; sleep 6; systemctl kill -s CONT sample'")
    with old, new:
        assert select.select([old, new], [], [], 8)[0] == []


def test_a_busy_primary_keeps_its_sessions(back1: Host) -> None:
    connection, who = connect(PRIMARY)
    assert who == "back1"
    back1.check_output("touch /run/sample/busy")
    try:
        with connection, pytest.raises(TimeoutError):
            connection.recv(1)
    finally:
        back1.check_output("rm /run/sample/busy")


def test_unchecked_member_gets_no_connection_after_a_start(lb1: Host) -> None:
    lb1.check_output("systemctl restart haproxy")
    # Right after the start: the connection is refused, or routes to the primary.
    connection, who = connect(PRIMARY)
    connection.close()
    assert who in ("", "back1")
    wait_until("the primary serves", lambda: connect(PRIMARY)[1] == "back1")
    assert servers(lb1)["postgres_primary/back2"] == "DOWN"
