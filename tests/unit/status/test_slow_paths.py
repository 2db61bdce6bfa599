"""Slow requests, from HAProxy's log to `bulkhead status`, the metrics and `logs --slower-than`."""

import io
import json
import re
from dataclasses import asdict, replace

import pytest
from cluster_fakes import facts, inventory, tiers
from rich.console import Console

from bulkhead.errors import SettingsError
from bulkhead.node.load_balancers import request_log
from bulkhead.node.load_balancers.haproxy_meter import Meter
from bulkhead.node.load_balancers.slow_paths import without_ids
from bulkhead.node.load_balancers.traffic_window import MAX_PATHS, OTHER_PATHS, REPORTED_PATHS, WINDOW_SECONDS
from bulkhead.node.probes import journal
from bulkhead.operations.commands.logs.output import Printer
from bulkhead.operations.commands.logs.query import Options, hosts_of, query_of
from bulkhead.status.render import render
from bulkhead.status.tiers.app_servers.traffic import SlowPath
from bulkhead.status.view import view

NOW = 1_000_000.0


def request(path="/", milliseconds=2000, **fields):
    return {
        "event": "request", "backend": "pool_web", "server": "app1", "method": "GET", "path": path,
        "status": 200, "termination": "--", "client_address": "192.0.2.1", "milliseconds_queue": 0,
        "milliseconds_connect": 0, "milliseconds_response": milliseconds, "milliseconds_total": milliseconds,
        **fields,
    }  # fmt: skip


def meter(*events):
    filled = Meter({"web": ["app1"]}, NOW)
    for event in events:
        filled.add(NOW, event)
    return filled


def pools(*events, at=NOW):
    return json.loads(json.dumps(meter(*events).summary(at)))["pools"]


def status(**traffic):
    nodes = {name: replace(facts().nodes[name], traffic=summary) for name, summary in traffic.items()}
    return view(inventory(), facts(**nodes))


def screen(report):
    console = Console(file=io.StringIO(), width=80)
    render(report, console)
    return console.file.getvalue()


def entry(event):
    record = {"__REALTIME_TIMESTAMP": "1", "MESSAGE": json.dumps(event), "SYSLOG_IDENTIFIER": "haproxy-log"}
    return journal.entry_of(record)


def query(**options):
    return asdict(query_of(tiers(), Options(**options), NOW))


def test_paths_of_all_load_balancers_are_ranked_by_total_time():
    report = status(
        lb1=pools(request("/orders/1/", queries=876, milliseconds_queries=1500), request("/export", 5000)),
        lb2=pools(request("/orders/22/", 4000, queries=-1, milliseconds_queries=-1), request("/", 499)),
    )
    assert report.traffic[0].slow_paths == (
        SlowPath("GET /orders/*/", requests=2, mean_ms=3000, queries=876, queries_ms=1500),
        SlowPath("GET /export", requests=1, mean_ms=5000, queries=None, queries_ms=None),
    )
    assert report.exit_code == 0
    assert re.search(r"web +GET /orders/\*/ +2 +3 s +876 +1.5 s", screen(report))
    assert "bulkhead logs --slower-than 500ms" in screen(report)


def test_waiting_downloading_and_tcp_connections_are_not_slow_paths():
    events = (
        request(milliseconds=5, milliseconds_queue=3000),
        request(milliseconds=-1, milliseconds_total=10_000, reason="queue_timeout"),
        request(milliseconds=5, milliseconds_total=60_000),
        request(event="connection", milliseconds_connect=900),
    )
    assert "SLOWEST" not in screen(status(lb1=pools(*events)))


def test_timeout_is_slow_until_it_leaves_the_window():
    timeout = request(milliseconds=-1, milliseconds_total=30_000, reason="timeout", status=504)
    assert list(pools(timeout)["web"]["slow"]) == ["GET /"]
    assert pools(timeout, at=NOW + WINDOW_SECONDS)["web"]["slow"] == {}


def test_meter_that_awaits_a_converge_has_no_slow_paths():
    summary = pools(request())
    del summary["web"]["slow"]
    assert status(lb1=summary).traffic[0].slow_paths == ()


def test_number_of_paths_is_limited():
    slow = pools(*(request(f"/{'a' * (n % 100)}/{'b' * (n // 100)}") for n in range(1000)))["web"]["slow"]
    assert len(slow) == REPORTED_PATHS
    assert slow[OTHER_PATHS]["requests"] == 1000 - MAX_PATHS


@pytest.mark.parametrize(
    ("path", "grouped"),
    [
        ("/orders/7/lines/1042", "/orders/*/lines/*"),
        ("/commit/3bf4cdf9/INV-2026.pdf", "/commit/*/*"),
        ("/reset/MQ/*/", "/reset/MQ/*/"),
        ("/api/v2/oauth2/caf%C3%A9%20noir", "/api/v2/oauth2/caf%C3%A9%20noir"),
    ],
)
def test_ids_are_grouped(path, grouped):
    assert without_ids(path) == grouped


def test_path_stays_text_on_the_screen_and_in_metrics():
    event = request('/[/b]"\\\x1b\n', queries=3, milliseconds_queries=1500)
    assert r'/[/b]"\\x1b\n' in screen(status(lb1=pools(event)))
    metrics = "".join(meter(event).metrics(meter(event).summary(NOW)))
    assert 'bulkhead_slow_path_query_seconds{pool="web",path="GET /[/b]\\"\\\\\x1b\\n"} 1.5\n' in metrics


def test_held_request_counts_for_latency_but_not_against_its_path():
    held = request(milliseconds=40, milliseconds_held=20_000, milliseconds_total=20_040)
    metrics = "".join(meter(held).metrics(meter(held).summary(NOW)))
    assert 'bulkhead_request_duration_seconds_sum{pool="web"} 20.04\n' in metrics
    assert pools(held)["web"]["slow"] == {}
    assert journal.matches(entry(held), query(slower_than="20s"))


def test_slower_than_lists_only_requests_with_a_late_first_byte():
    slower = query(slower_than="1.5s")
    assert journal.matches(entry(request(milliseconds=1000, milliseconds_queue=500)), slower)
    assert not journal.matches(entry(request(milliseconds=1499, milliseconds_total=9000)), slower)
    assert not journal.matches(entry({"event": "refused"}), slower)
    assert not journal.matches(entry("Server pool_web/app1 is DOWN"), slower)
    assert not journal.matches(entry(request()), query(slower_than="1s", pool="api"))
    assert [host.name for host in hosts_of(tiers(), None, Options(slower_than="1s"))] == ["lb1", "lb2"]


@pytest.mark.parametrize("limit", [1, 9, 500, 1000, 1500, 9999])
def test_journal_filter_passes_every_slow_request(limit):
    pattern = re.compile(request_log.slower_pattern(limit))
    passed = {total for total in range(12_000) if pattern.search(f'"milliseconds_total": {total},')}
    assert passed >= set(range(limit, 12_000))
    assert limit // 10 not in passed


@pytest.mark.parametrize("text", ["500", "0ms", "-1s", "1h", ""])
def test_bad_duration_is_refused(text):
    with pytest.raises(SettingsError, match="--slower-than"):
        query(slower_than=text)


def test_slower_than_excludes_units():
    with pytest.raises(SettingsError, match="--slower-than"):
        query(slower_than="1s", unit="patroni")


def test_line_has_the_queries_and_the_hold_if_there_were_any(capsys):
    events = (
        request(queries=876, milliseconds_queries=1500),
        request(queries=-1),
        request(milliseconds_held=900),
    )
    Printer(["lb1"], as_json=False).print([{**entry(event), "host": "lb1"} for event in events])
    endings = [line.partition("192.0.2.1")[2] for line in capsys.readouterr().out.splitlines()]
    assert endings == [" queries=876 query_ms=1500", "", " held_ms=900"]
