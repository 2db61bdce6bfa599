"""haproxy-marks and haproxy-block without HAProxy: the state they keep and adopt, and their refusals."""

import socket
from pathlib import Path
from typing import Any

import pytest

from bulkhead.node.load_balancers import haproxy_block as block
from bulkhead.node.load_balancers import haproxy_marks as marks
from bulkhead.node.load_balancers import haproxy_old_workers as old
from bulkhead.node.load_balancers import haproxy_socket as runtime

CONFIGURATION = """
peers bulkhead
    server lb2 198.18.0.12:10000 verifyhost lb2
backend pool_web
    server app1 198.18.0.21:8001 sni str(app1)
    server app2 [fd00::22]:8001 sni str(app2)
backend postgres_primary
    server db1 198.18.0.41:5432
frontend x
    bind :80
"""
PORTS = {"pool_web/app1": "8001", "pool_web/app2": "8001", "postgres_primary/db1": "5432"}


def server(
    name: str, admin: int = 0, up: bool = True, weight: str = "1", port: str = "8001"
) -> dict[str, str]:
    pool, host = name.split("/")
    return {
        **dict.fromkeys(marks.COLUMNS, "0"),
        **marks.DASHES,
        "be_name": pool,
        "srv_name": host,
        "srv_op_state": "2" if up else "0",
        "srv_admin_state": str(admin),
        "srv_uweight": weight,
        "srv_iweight": "1",
        "srv_port": port,
    }


def state(*servers: dict[str, str]) -> dict[str, dict[str, str]]:
    return {f"{row['be_name']}/{row['srv_name']}": row for row in servers}


def test_state_file_round_trips() -> None:
    before = state(server("pool_web/app1", 8), server("pool_web/app2"))
    assert marks.parse(marks.render(before)) == before
    assert marks.parse("") == {}
    assert marks.parse("1\n") == {}


def test_server_that_joins_a_pool_starts_down() -> None:
    unchecked = server("pool_web/app1", admin=8, weight="0")
    assert set(marks.with_new_servers(state(unchecked), PORTS)) == {"pool_web/app1"}
    joined = marks.with_new_servers(state({**unchecked, "srv_check_state": "6"}), PORTS)
    assert set(joined) == {"pool_web/app1", "pool_web/app2"}  # a new pool serves at once
    new = joined["pool_web/app2"]
    assert (new["srv_name"], new["srv_op_state"], new["srv_uweight"]) == ("app2", "0", "1")
    assert marks.mark_of(new) == "ready"


def test_the_ports_come_from_the_configuration() -> None:
    assert marks.configured_ports(CONFIGURATION) == PORTS
    kept = marks.for_reload(state(server("pool_web/app1", port="7000"), server("pool_web/gone")), PORTS)
    assert {name: row["srv_port"] for name, row in kept.items()} == {"pool_web/app1": "8001"}


def test_peer_marks_win_and_unknown_servers_keep_their_own() -> None:
    own = state(server("pool_web/app1", marks.MARKS["drain"]), server("pool_web/app2", marks.MARKS["maint"]))
    peer = state(server("pool_web/app1"))
    result = marks.for_start(own, peer, PORTS, [])
    assert {name: marks.mark_of(row) for name, row in result.items()} == {"pool_web/app2": "maint"}


def test_restart_keeps_marks_but_not_health() -> None:
    own = state(server("pool_web/app1", up=False), server("pool_web/app2", marks.MARKS["drain"], up=False))
    result = marks.for_start(own, {}, PORTS, [])
    assert list(result) == ["pool_web/app2"]
    assert result["pool_web/app2"]["srv_op_state"] == "2"
    weighted = marks.for_start(state(server("pool_web/app1", weight="0")), {}, PORTS, [])
    assert weighted["pool_web/app1"]["srv_uweight"] == "0"


def test_database_starts_down_until_it_is_checked() -> None:
    result = marks.for_start(
        {}, state(server("postgres_primary/db1", port="5432")), PORTS, ["postgres_primary"]
    )
    assert result["postgres_primary/db1"]["srv_op_state"] == "0"
    assert result["postgres_primary/db1"]["srv_check_health"] == "0"


def test_configuration_and_dns_marks_are_not_adopted() -> None:
    result = marks.for_start(state(server("pool_web/app1", 0x04 | 0x20 | 0x08)), {}, PORTS, [])
    assert result["pool_web/app1"]["srv_admin_state"] == "8"


def test_a_server_is_named_alone_or_with_its_pool() -> None:
    known = state(server("pool_web/app1"), server("pool_api/app1"), server("pool_web/app2"))
    assert marks.chosen(known, ["app1"]) == ["pool_web/app1", "pool_api/app1"]
    assert marks.chosen(known, ["pool_api/app1", "app1"]) == ["pool_api/app1", "pool_web/app1"]
    with pytest.raises(
        marks.Refusal, match=r"app9: this load balancer has no such server\. It has: pool_api/app1"
    ):
        marks.chosen(known, ["app9"])


def test_first_responding_peer_is_used(capsys: pytest.CaptureFixture[str]) -> None:
    def answer(peer: dict[str, Any], _: dict[str, Any]) -> dict[str, dict[str, str]]:
        if peer["name"] == "dead":
            raise TimeoutError("timed out")
        return state(server("pool_web/app1", 8))

    taken, name = marks.first_response({"peers": [{"name": "dead"}, {"name": "alive"}]}, answer)
    assert (list(taken), name) == (["pool_web/app1"], "alive")
    assert "cannot read the marks of dead: timed out" in capsys.readouterr().err
    assert marks.first_response({"peers": [{"name": "dead"}]}, answer) == ({}, "")


@pytest.mark.parametrize(
    ("kind", "text", "key"),
    [
        ("client", "203.0.113.7", "203.0.113.7/32"),
        ("client", "203.0.113.7/24", "203.0.113.0/24"),
        ("client", "fd00::1", "fd00::1/128"),
        ("path", "/search/", "/search/"),
        ("repository", "alice/huge", "alice/huge"),
    ],
)
def test_keys_of_kill_switches(kind: str, text: str, key: str) -> None:
    assert block.checked(kind, text) == key


@pytest.mark.parametrize(
    ("kind", "text"),
    [
        ("client", "alice"),
        ("path", "search"),
        ("path", "/a b"),
        ("path", "/a\nb"),
        ("path", ""),
        ("repository", "alice"),
        ("repository", "/alice/huge"),
        ("repository", "#/x"),
    ],
)
def test_invalid_key_is_refused_with_an_example(kind: str, text: str) -> None:
    with pytest.raises(block.Refusal, match="Example: "):
        block.checked(kind, text)


def test_a_map_is_read_as_haproxy_reads_it() -> None:
    assert block.parse("/a/ 503\n# /b/ 503\n\n/c/ 429\n") == {"/a/": "503", "/c/": "429"}


def test_rejected_key_does_not_block_the_others(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[str] = []

    def answer(_path: str, command: str) -> str:
        asked.append(command)
        if command.startswith("prepare"):
            return "New version created: 7\n"
        return "no such key\n" if "/bad" in command else ""

    monkeypatch.setattr(block, "MAPS", tmp_path)
    monkeypatch.setattr(block, "send_command", answer)
    with pytest.raises(block.Refusal, match=r"/bad 503`: no such key\. All other switches are active"):
        block.put("path", {"/bad": "503", r"/a;b\c": "429"})
    assert [command.split()[0] for command in asked] == ["prepare", "add", "add", "commit"]
    assert asked[2].endswith(r" /a\;b\\c 429")
    assert (tmp_path / "path.map").read_text() == "/a;b\\c 429\n/bad 503\n"


def test_timeout_is_distinguished_from_a_stopped_haproxy(tmp_path: Path) -> None:
    path = str(tmp_path / "socket")
    with pytest.raises(runtime.NotRunningError):
        runtime.send_command(path, "show info")
    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind(path)
        silent.listen(1)
        with pytest.raises(runtime.LateError):
            runtime.send_command(path, "show info", seconds=0.1)
    with pytest.raises(runtime.NotRunningError):
        runtime.send_command(path, "show info")


PROCESSES = """#<PID>          <type>          <reloads>       <uptime>        <version>
1162            master          5               0d00h02m07s     3.0.11
# workers
1271            worker          1               0d00h00m00s     3.0.11
# old workers
1233            worker          3               0d00h00m43s     3.0.11
1234            worker          4               0d00h00m43s     3.0.11
# programs
"""


def test_old_workers_are_listed() -> None:
    assert old.old_workers(PROCESSES) == ["1233", "1234"]
    assert old.old_workers(PROCESSES.split("# old")[0]) == []
    known = state(server("postgres_primary/db1", up=False), server("pool_web/app1", up=False))
    assert old.down(known, ["postgres_primary"]) == ["postgres_primary/db1"]


def test_old_workers_are_handled_after_a_timeout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    settings = tmp_path / "bulkhead.json"
    settings.write_text('{"start_down": ["postgres_primary"]}')
    monkeypatch.setattr(old, "SETTINGS", settings)
    monkeypatch.setattr(old, "POLL_SECONDS", 0)
    down = marks.render(state(server("postgres_primary/db1", up=False)))
    answers = {
        "show proc": [old.LateError(), PROCESSES, ""],
        "show servers state": [down],
        "show stalled": [""],
        "@!1233 show sess": [old.LateError()],
        "@!1234 show sess": [SESSIONS],
        "@!1234 shutdown session 0x7f1": [""],
    }

    def ask(_path: str, command: str) -> str:
        answer = answers[command].pop(0)
        if isinstance(answer, Exception):
            raise answer
        return answer

    monkeypatch.setattr(old, "send_command", ask)
    assert old.main([]) == 0
    assert not any(answers.values())


SESSIONS = """
0x7f1: proto=tcpv4 src=198.18.12.11:58126 fe=postgres_primary be=postgres_primary srv=db1 ts=00 epoch=0 age=6s
0x7f2: proto=tcpv4 src=198.18.12.11:58127 fe=postgres_replica be=postgres_replica srv=db1 ts=00 epoch=0 age=6s
0x7f3: proto=sockpair src=unix:3 fe=GLOBAL be=<NONE> srv=<none> ts=00 epoch=0 age=0s calls=1
"""


def test_only_sessions_of_the_failed_member_are_closed() -> None:
    assert old.sessions(SESSIONS, ["postgres_primary/db1"]) == ["0x7f1"]
    assert old.sessions("", ["postgres_primary/db1"]) == []
