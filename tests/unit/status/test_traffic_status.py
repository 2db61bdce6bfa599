"""From HAProxy's log through the meter to the findings and the screen of `bulkhead status`."""

import io
import json
from dataclasses import replace

import pytest
from cluster_fakes import facts, inventory
from finding_checks import codes, finding
from rich.console import Console

from bulkhead.node.load_balancers.haproxy_meter import Meter, events
from bulkhead.status.render import render
from bulkhead.status.report import OUTAGE
from bulkhead.status.view import view

START = 1_000_000.0


class Site:
    def __init__(self):
        self.meters = {name: Meter({"web": ["app1"], "api": ["app1"]}, START) for name in ("lb1", "lb2")}
        self.now = START

    def request(self, path, status=200, *, times=1, on="lb1", milliseconds=10, termination="--"):
        event = {
            "event": "request", "backend": "pool_web", "server": "app1", "method": "GET", "path": path,
            "status": status, "termination": termination, "milliseconds_queue": 0, "milliseconds_connect": 0,
            "milliseconds_response": milliseconds, "milliseconds_total": milliseconds,
        }  # fmt: skip
        line = f"{self.now:.6f} {on} haproxy-log[7]: {json.dumps(event)}\n"
        for at, parsed in events([line] * times):
            self.meters[on].add(at, parsed)

    def status(self):
        nodes = {
            name: replace(
                facts().nodes[name], traffic=json.loads(json.dumps(meter.summary(self.now)))["pools"]
            )
            for name, meter in self.meters.items()
        }
        return view(inventory(), facts(**nodes))

    def screen(self):
        console = Console(file=io.StringIO(), width=80)
        render(self.status(), console)
        return console.file.getvalue()

    def metrics(self):
        meter = self.meters["lb1"]
        lines = "".join(meter.metrics(meter.summary(self.now))).splitlines()
        return {line.rpartition(" ")[0]: float(line.rpartition(" ")[2]) for line in lines if line[0] != "#"}


@pytest.fixture
def site():
    return Site()


def test_a_failing_page_is_an_outage_with_its_path_and_the_logs_command(site):
    site.request("/login/", 500, times=75)
    site.request("/login/", 500, times=75, on="lb2")
    site.request("/", times=50)
    report = site.status()
    reported = finding(report, "pool_errors", "web", "150 of 200", "GET /login/ (150 times")
    assert reported.hint == "bulkhead logs --errors --pool web"
    assert report.exit_code == OUTAGE
    assert json.loads(json.dumps(report.data()))["traffic"][0]["failed"] == 150


def test_a_failing_page_of_a_busy_site_is_a_warning(site):
    site.request("/login/", 500, times=12)
    site.request("/", times=5000)
    assert codes(site.status()) == [("path_failing", "web")]
    assert site.metrics()['bulkhead_failing_paths{pool="web"}'] == 1


def test_rare_failures_and_client_errors_are_not_reported(site):
    for _ in range(15):
        site.request("/", times=100)
        site.request("/", 500)
    site.request("/missing", 404, times=500)
    site.request("/left", termination="CD", times=500)
    assert codes(site.status()) == []
    assert "GET /: 15 failed" in site.screen()


def test_few_failures_on_an_idle_site_are_not_reported(site):
    site.request("/login/", 500, times=9)
    assert codes(site.status()) == []


def test_finding_clears_when_the_path_recovers(site):
    site.request("/login/", 500, times=150)
    site.now += 200
    site.request("/", times=3)
    assert codes(site.status()) == [("pool_errors", "web")], "nothing shows that it works"
    site.request("/login/")
    assert codes(site.status()) == []
    assert site.status().traffic[0].failed == 150


def test_one_success_does_not_clear_intermittent_failures(site):
    for _ in range(20):
        site.request("/", 500)
        site.request("/", times=9)
    assert codes(site.status()) == [("pool_errors", "web")]
    site.request("/", times=30)
    assert codes(site.status()) == []


def test_gateway_errors_clear_after_a_minute_and_others_after_five(site):
    site.request("/a", 503, times=20)
    site.now += 61
    assert codes(site.status()) == []
    site.request("/b", 500, times=20)
    site.now += 301
    assert (codes(site.status()), site.status().traffic[0].requests) == ([], 0)


def test_percentiles_cover_all_load_balancers(site):
    site.request("/", times=90, milliseconds=12)
    site.request("/", times=10, milliseconds=2340, on="lb2")
    row = site.status().traffic[0]
    assert (row.requests, row.median_ms, row.p95_ms) == (100, 12, 2300)


def test_many_distinct_paths_use_bounded_memory(site):
    for number in range(3000):
        site.request(f"/item/{number}", 500)
    assert len(json.dumps(site.meters["lb1"].summary(site.now))) < 3000
    assert finding(site.status(), "pool_errors", "web", "3000 of 3000")


def test_a_path_cannot_control_the_terminal(site):
    site.request("/\x1b]0;title\x07[red]\u202e", 500, times=20)
    assert r"/\x1b]0;title\x07[red]\u202e" in site.screen()
    assert "\x1b" not in site.screen()


def test_counters_start_at_zero_and_omit_requests_from_before_a_restart(site):
    failed = 'bulkhead_requests_failed_total{pool="web",server="app1"}'
    site.now = START - 10
    site.request("/", 500, times=5)
    assert site.metrics()[failed] == 0
    site.now = START + 1
    site.request("/", 500, times=2, milliseconds=300)
    metrics = site.metrics()
    assert (metrics[failed], site.status().traffic[0].failed) == (2, 7)
    assert metrics['bulkhead_request_duration_seconds_bucket{pool="web",le="0.25"}'] == 0
    assert metrics['bulkhead_request_duration_seconds_bucket{pool="web",le="0.5"}'] == 2


def test_a_stopped_meter_is_a_notice():
    node = replace(facts().nodes["lb1"], unknown={"traffic": "haproxy-meter.service is not running"})
    report = view(inventory(), facts(lb1=node))
    assert (codes(report), [notice.code for notice in report.notices]) == ([], ["traffic_unknown"])
