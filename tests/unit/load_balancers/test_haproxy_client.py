"""Parsing of HAProxy's runtime API. The samples are from HAProxy 3.0, without the unused columns."""

import json
from typing import Any

import pytest
from cluster_fakes import inventory, server

from bulkhead.cluster import haproxy
from bulkhead.cluster.connections import Result
from bulkhead.errors import FailedError

INFO = "Name: HAProxy\nVersion: 3.0.11-1+deb13u5\nUptime: 0d 0h02m28s\nUptime_sec: 148\nCurrConns: 7\n"
STAT_COLUMNS = "# pxname,svname,qcur,scur,status,weight,lastchg,check_status,check_code,wretr,"
STATE_COLUMNS = (
    "1\n# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_uweight srv_iweight"
)


def parse_server(status: str, admin: int = 0, operational: int = 2, weight: int = 1) -> haproxy.Server:
    stat = f"{STAT_COLUMNS}\npool_web,FRONTEND,,,OPEN,,,,,,\n"
    stat += f"pool_web,app1,2,5,{status},{weight},99,L7STS,503,3,\npool_web,BACKEND,0,0,UP,1,0,,,3,\n"
    state = f"{STATE_COLUMNS}\n6 pool_web 1 app1 192.0.2.21 {operational} {admin} 1 1\n\n"
    statistics = haproxy.parse(INFO, stat, state)
    assert len(statistics.servers) == 1
    return statistics.servers[0]


def test_process_information_is_parsed() -> None:
    statistics = haproxy.parse(INFO, "", "")
    assert (statistics.version, statistics.uptime_seconds, statistics.sessions) == (
        "3.0.11-1+deb13u5",
        148,
        7,
    )


def test_a_server() -> None:
    parsed = parse_server("UP")
    assert (parsed.backend, parsed.name, parsed.sessions, parsed.queued) == ("pool_web", "app1", 5, 2)
    assert (parsed.check, parsed.seconds_in_state, parsed.retries) == ("L7STS/503", 99, 3)


@pytest.mark.parametrize(
    ("status", "admin", "operational", "state", "serving"),
    [
        ("UP", 0, 2, "up", True),
        ("UP 1/2", 0, 2, "going down", True),
        ("no check", 0, 2, "unchecked", True),
        ("DOWN", 0, 0, "down", False),
        ("DOWN 1/2", 0, 0, "going up", False),
        ("DRAIN", 8, 2, "drained", False),
        ("DOWN", 8, 0, "down, drained", False),
        ("MAINT", 1, 0, "maintenance", False),
        ("MAINT (resolution)", 32, 0, "maintenance", False),
    ],
)
def test_states(status: str, admin: int, operational: int, state: str, serving: bool) -> None:
    parsed = parse_server(status, admin, operational)
    assert (parsed.state, parsed.serving) == (state, serving)


def test_server_with_weight_zero_is_drained() -> None:
    parsed = parse_server("UP", weight=0)
    assert (parsed.state, parsed.serving) == ("drained", False)


def test_servers_are_found_by_backend() -> None:
    statistics = haproxy.Statistics("3.0", 1, 0, (server("a", "x"), server("b", "x"), server("b", "y")))
    assert statistics.backends == ("a", "b")
    assert list(statistics.backend("b")) == ["x", "y"]


def test_unparsable_output_has_no_servers() -> None:
    assert haproxy.parse("", "Unknown command", "nothing").servers == ()


class FakeConnections:
    def __init__(self, stdout: str) -> None:
        self.stdout = stdout
        self.commands: list[str] = []

    def run(self, _host: Any, command: str, **_options: Any) -> Result:
        self.commands.append(command)
        return Result(self.stdout, "", 0)


def test_commands_are_quoted() -> None:
    connections = FakeConnections(json.dumps(["", "done"]))
    client = haproxy.RuntimeApi(connections)
    responses = client.commands(inventory().host("lb1"), "set server a/b state drain", "show; info")
    assert responses == ["", "done"]
    (command,) = connections.commands
    assert command.endswith(" runtime_api 'set server a/b state drain' 'show; info'")


def test_empty_response_is_an_error_that_names_the_host() -> None:
    client = haproxy.RuntimeApi(FakeConnections(json.dumps(["", "", ""])))
    with pytest.raises(FailedError, match="lb1"):
        client.statistics(inventory().host("lb1"))
