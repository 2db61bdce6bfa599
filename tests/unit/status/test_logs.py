"""The decisions of `bulkhead logs`: options, filters, merging and output. Scenarios use real journals."""

import json
import time
from dataclasses import asdict
from datetime import datetime

import pytest
from cluster_fakes import tiers

from bulkhead.cli import logs as command
from bulkhead.config.monitoring import journal_receivers
from bulkhead.errors import SettingsError
from bulkhead.node.probes import journal
from bulkhead.operations.commands.logs import run
from bulkhead.operations.commands.logs.output import Printer
from bulkhead.operations.commands.logs.query import Options, hosts_of, query_of

NOW = datetime(2026, 11, 22, 12, 0).astimezone().timestamp()
TRACEBACK = 'Traceback (most recent call last):\n  File "a.py", line 1, in f\n    g()\nValueError: no'


def query(**options):
    return query_of(tiers(), Options(**options), NOW)


def entry(message, *, at=1, unit="forge-web@0123456789ab.service", **fields):
    record = {"__REALTIME_TIMESTAMP": str(at), "MESSAGE": message, "_SYSTEMD_UNIT": unit, **fields}
    return journal.entry_of(record)


def access(status, pool="web"):
    event = {"event": "request", "backend": f"pool_{pool}", "status": status, "termination": "--"}
    return entry(json.dumps({**event, "request_id": "r1"}), SYSLOG_IDENTIFIER="haproxy-log")


def matches(candidate, **options):
    return journal.matches(candidate, asdict(query(**options)))


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"since": "yesterday-ish"}, "yesterday-ish"),
        ({"since": "2999-01-01"}, "2999-01-01"),
        ({"since": "1h", "until": "2h"}, "2h"),
        ({"until": "1h", "follow": True}, "--until"),
        ({"lines": "0"}, "--lines"),
        ({"grep": "("}, "--grep"),
        ({"request": "a b"}, "a b"),
        ({"pool": "wbe"}, "web, api"),
        ({"queue": "web"}, "default, mail"),
    ],
)
def test_bad_options_are_refused(options, named):
    with pytest.raises(SettingsError, match=named):
        query(**options)


def test_durations_and_times():
    assert query(since="10m").seconds == 600
    assert query(since="11:30").since == (NOW - 1800) * 1e6
    assert query(since="13:00").since == (NOW - 23 * 3600) * 1e6
    assert query(since="2026-11-01T00:00Z").since == 1793491200 * 1e6


def test_a_request_is_searched_from_the_time_in_its_id():
    assert query(request=f"{int(NOW * 1000):012x}70008000000000000000").since == (NOW - 60) * 1e6
    assert query(request="9f1b6c1e-0000-4000-8000-000000000000").seconds == 14 * 86400


def test_hosts_and_groups():
    def names(target, **options):
        return [host.name for host in hosts_of(tiers(), target, Options(**options))]

    assert names("workers,lb1") == ["lb1", "worker1", "worker2"]
    assert names(None, pool="web") == ["lb1", "lb2", "app1", "app2"]
    assert len(names(None)) == 13
    with pytest.raises(SettingsError, match="'ap1'"):
        names("ap1")


@pytest.mark.parametrize(
    ("line", "has_operand"),
    [
        ("app1 --errors", True),
        ("--errors app1", True),
        ("--request 0123456789ab", False),
        ("-s 1h", False),
        ("--slower-than 2s", False),
    ],
)
def test_the_operand_may_follow_options(line, has_operand, monkeypatch):
    monkeypatch.setattr("sys.argv", ["bulkhead", "logs", *line.split()])
    (target,) = [argument for argument in command.logs.get_arguments() if argument.name == "target"]
    assert target.positional == has_operand


def test_errors_are_recognised_by_priority_text_and_status():
    assert matches(entry("broken", PRIORITY="3"), errors=True)
    assert matches(entry("FATAL:  password authentication failed"), errors=True)
    assert matches(entry('{"level": "error", "message": "x"}'), errors=True)
    assert matches(access(500), errors=True)
    assert not matches(access(404), errors=True)
    for termination, is_error in (("SC", True), ("SD", False)):
        connection = json.dumps({"event": "connection", "termination": termination})
        assert matches(entry(connection, SYSLOG_IDENTIFIER="haproxy-log"), errors=True) == is_error
    assert not matches(entry("Not Found: /ERROR", PRIORITY="4", RELEASE_ID="0123456789ab"), errors=True)


def test_a_pool_has_its_units_and_its_requests():
    assert matches(entry("x"), pool="web")
    assert matches(access(200), pool="web")
    assert not matches(access(200, pool="api"), pool="web")
    assert not matches(entry("x", unit="forge-api@0123456789ab.service"), pool="web")
    assert matches(entry("Started", unit="init.scope", UNIT="patroni.service"), unit="patroni")


def test_logins_are_shown_only_on_request():
    login = entry("Accepted publickey", unit="ssh.service")
    assert not matches(login)
    assert matches(login, unit="ssh")


def test_the_lines_of_a_traceback_become_one_entry():
    lines = [entry(line, _STREAM_ID="a") for line in [*TRACEBACK.splitlines(), "next"]]
    lines.insert(2, entry("  another program", _STREAM_ID="b"))
    joined = [line["message"] for line in journal.join_tracebacks(lines)]
    assert joined == [TRACEBACK, "  another program", "next"]


@pytest.mark.parametrize("as_json", [False, True])
def test_control_characters_do_not_reach_the_terminal(as_json, capsys):
    message = list("a\x1b[2J\x07\r\x7f\u009b\u202eb\nforged line".encode() + b"\xff")
    Printer(["app1"], as_json=as_json).print([{**entry(message, REQUEST_ID="\x1b"), "host": "app1"}])
    first, *others = capsys.readouterr().out.splitlines()
    assert first.isprintable()
    assert others == ([] if as_json else ["    forged line\ufffd"])


def test_only_the_last_of_identical_tracebacks_is_printed_in_full(capsys):
    failures = [{**entry(f"Unhandled exception\n{TRACEBACK}", at=at), "host": "app1"} for at in (1, 2, 3)]
    Printer(["app1"], as_json=False).print(failures)
    output = capsys.readouterr().out
    assert (output.count("a.py"), output.count("ValueError: no")) == (1, 3)
    assert output.endswith("    ValueError: no\n")


def test_unresponsive_host_does_not_delay_the_others(capsys, monkeypatch):
    names = ["app1", "app2", "dead"]
    merge = run.Merge(names, query(), Printer(names, as_json=True))
    for host, at in (("app1", 3), ("app2", 2), ("app1", 1)):
        merge.add(host, {"now": 9})
        merge.add(host, entry("x", at=at))
    merge.add("app1", {"complete": True})
    later = time.monotonic() + run.GRACE_SECONDS + 1
    monkeypatch.setattr(time, "monotonic", lambda: later)
    merge.tick()
    assert capsys.readouterr().out == "", "app2 is still searching"
    merge.add("app2", {"complete": True})
    later += run.GRACE_SECONDS + 1
    merge.tick()
    output = capsys.readouterr()
    assert [json.loads(line)["host"] for line in output.out.splitlines()] == ["app1", "app2", "app1"]
    assert "dead" in output.err


def test_copy_is_read_only_for_a_host_that_sent_nothing(capsys):
    names, requested = ["dead", "dying"], []
    merge = run.Merge(
        names, query(), Printer(names, as_json=True), lambda host: requested.append(host) or "app1"
    )
    merge.add("dying", {"now": 9})
    for host in names:
        merge.add(host, {"failed": "timed out"})
    assert (requested, merge.has_read_a_copy) == (["dead"], False)
    (copy,) = merge.pending
    for line in ({"now": 9}, entry("last error"), {"complete": True}):
        merge.add(copy, line)
    merge.tick()
    assert json.loads(capsys.readouterr().out)["host"] == "dead"
    assert merge.has_read_a_copy


def test_each_host_keeps_one_copy():
    assert journal_receivers(["c", "localhost", "a", "b"]) == {"a": "b", "b": "c", "c": "a"}
    assert journal_receivers(["a"]) == {}
