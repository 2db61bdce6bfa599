"""Who may read the dashboard, which monitor it reads from, and how it presents alerts and series."""

import hashlib
import http.client
import json
import stat
import threading
import webbrowser
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from queue import SimpleQueue
from typing import Any

import pytest
from cluster_fakes import inventory

from bulkhead.cluster.monitors import Monitor, Request, Response
from bulkhead.config.inventory import Host
from bulkhead.config.tiers import ALERTMANAGER, Endpoint
from bulkhead.dashboard import data, run, source
from bulkhead.dashboard.panels import PAGES, Page, Panel, Query
from bulkhead.dashboard.server import FILES, STATIC, Server
from bulkhead.errors import FailedError, SettingsError, UnreachableError

NOW = 1_800_000_000
PAGE = "api/page?page=requests&range=900"


def alert(name: str, severity: str = "critical", runbook: str = "", **status: list[str]) -> dict[str, Any]:
    return {
        "labels": {"alertname": name, "severity": severity, "operation": "deploy"},
        "annotations": {"command": "bulkhead status", "runbook_url": runbook},
        "startsAt": "2027-01-15T08:00:00.000Z",
        "status": {"silencedBy": [], "inhibitedBy": [], **status},
    }


@dataclass
class State:
    age: str = "3"
    is_down: bool = False
    frozen: threading.Event | None = None  # until it is set
    alerts: list[Any] = field(default_factory=lambda: [alert("Heartbeat", "none")])
    results: dict[str, Any] = field(default_factory=dict)  # by a part of the query
    requests: list[Request] = field(default_factory=list)


@dataclass(frozen=True)
class FakeMonitor(Monitor):
    state: State

    def send(self, service: Endpoint, requests: Sequence[Request]) -> list[Response]:
        self.state.requests += requests
        if self.state.frozen:
            self.state.frozen.wait()
        if self.state.is_down:
            raise UnreachableError(self.host.name, "no SSH session.")
        if service is ALERTMANAGER:
            return [Response(200, json.dumps(self.state.alerts))]
        return [self._respond(str(request.parameters["query"])) for request in requests]

    def _respond(self, query: str) -> Response:
        results = {"timestamp(up)": [{"value": [NOW, self.state.age]}], **self.state.results}
        result = next((result for part, result in results.items() if part in query), [])
        return (
            result
            if isinstance(result, Response)
            else Response(200, json.dumps({"data": {"result": result}}))
        )


def monitor(name: str = "mon1", **state: Any) -> FakeMonitor:
    return FakeMonitor(None, Host(name, "", "", {}), State(**state))


@pytest.fixture
def fake() -> FakeMonitor:
    return monitor()


@pytest.fixture
def server(fake: FakeMonitor) -> Iterator[Server]:
    with Server("example", PAGES, source.Source([fake])) as listening:
        threading.Thread(target=listening.serve_forever, args=(0.005,)).start()
        yield listening
        listening.shutdown()


def fetch(server: Server, path: str, method: str = "GET", **headers: str) -> tuple[int, Any, str]:
    connection = http.client.HTTPConnection(*server.server_address, timeout=30)
    try:
        connection.request(method, path.replace("TOKEN", server.token), headers=headers)
        response = connection.getresponse()
        return response.status, response.headers, response.read().decode()
    finally:
        connection.close()


def test_listens_on_loopback_only(server: Server) -> None:
    assert server.socket.getsockname()[0] == "127.0.0.1"


@pytest.mark.parametrize(
    "path", ["/", "//", "/api/alerts", "/wrong/api/alerts", "/TOKENx/", "/TOKEN", "/%C3%A9/"]
)
def test_request_without_the_token_is_forbidden(server: Server, fake: FakeMonitor, path: str) -> None:
    status, _, body = fetch(server, path)
    assert (status, fake.state.requests) == (403, [])
    assert server.token not in body


@pytest.mark.parametrize(
    ("host", "status"),
    [("example.org", 403), ("localhost.example.org:80", 403), ("", 403), ("localhost:8400", 200)],
)
def test_host_header_must_name_loopback(server: Server, host: str, status: int) -> None:
    assert fetch(server, "/TOKEN/api/alerts", Host=host)[0] == status


@pytest.mark.parametrize("name", [*FILES, "api/site", "api/alerts", PAGE])
def test_other_sites_cannot_read_or_embed_a_response(server: Server, name: str) -> None:
    status, headers, _ = fetch(server, f"/TOKEN/{name}", Origin="https://example.org")
    assert status == 200
    assert "Access-Control-Allow-Origin" not in headers
    assert headers["Referrer-Policy"] == "no-referrer"
    assert {"default-src 'self'", "frame-ancestors 'none'"} < {
        *headers["Content-Security-Policy"].split("; ")
    }


@pytest.mark.parametrize(
    ("method", "name", "status"),
    [
        ("POST", "api/alerts", 501),
        ("DELETE", "api/alerts", 501),
        ("GET", "api/v1/query?query=up", 404),
        ("GET", "../server.py", 404),
        ("GET", "api/page?page=nothing&range=900", 400),
        ("GET", "api/page?page=hosts&range=1", 400),
        ("GET", "api/page?page=hosts&range=1h", 400),
        ("GET", f"{PAGE}&end=-1", 400),
    ],
)
def test_invalid_request_reaches_no_monitor(
    server: Server, fake: FakeMonitor, method: str, name: str, status: int
) -> None:
    assert (fetch(server, f"/TOKEN/{name}", method)[0], fake.state.requests) == (status, [])


def test_only_queries_reach_the_monitor(server: Server, fake: FakeMonitor) -> None:
    for page in PAGES:
        assert fetch(server, f"/TOKEN/api/page?page={page.name}&range=900")[0] == 200
    sent = {(request.method, request.path) for request in fake.state.requests}
    assert sent == {("GET", "/api/v1/query"), ("GET", "/api/v1/query_range")}


def test_filter_is_matched_literally() -> None:
    view = data.View(PAGES[0], 900, only='a.b"$__range')
    assert data.expand('x{pool=~"$pool"}[$__range]', view, 15) == r'x{pool=~"a\\.b\"\\$__range"}[900s]'


def test_browser_arguments_do_not_have_the_token(monkeypatch: pytest.MonkeyPatch) -> None:
    opened: SimpleQueue[str] = SimpleQueue()
    monkeypatch.setattr(webbrowser, "open", opened.put)
    with run.open_browser("http://127.0.0.1:1/a-token/"):
        file = Path(opened.get(timeout=30).removeprefix("file://"))
        assert "/a-token/" in file.read_text()
        assert stat.S_IMODE(file.stat().st_mode) == 0o600
    assert not file.exists()


def test_environment_without_monitors_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(run, "load", inventory)
    with pytest.raises(SettingsError, match="no monitors"):
        run.operate(port=None, no_browser=True, export_to=None)


def test_uplot_is_unmodified() -> None:
    sums = dict(line.split()[::-1] for line in (STATIC / "uplot/SHA256SUMS").read_text().splitlines())
    files = [STATIC / "uplot/LICENSE", *STATIC.glob("uplot/uPlot.*")]
    assert {file.name: hashlib.sha256(file.read_bytes()).hexdigest() for file in files} == sums


@pytest.mark.parametrize("fault", [{"is_down": True}, {"age": "90"}, {"age": "-1"}])
def test_second_monitor_takes_over_and_is_kept(fault: dict[str, Any]) -> None:
    first = monitor(**fault)
    both = source.Source([first, monitor("mon2")])
    for _ in range(2):
        page = both.page(data.View(PAGES[0], 900))
        assert (page["monitor"], page["stale"]) == ("mon2", False)
    assert len(first.state.requests) == 1


def test_frozen_monitor_is_skipped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(source, "HEDGE_SECONDS", 0.01)
    thaw = threading.Event()
    try:
        assert source.Source([monitor(frozen=thaw), monitor("mon2")]).clock()[0].host.name == "mon2"
    finally:
        thaw.set()


def test_slow_monitor_is_used_if_the_other_is_dead(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(source, "HEDGE_SECONDS", 0.01)
    thaw = threading.Event()
    threading.Timer(0.1, thaw.set).start()
    both = source.Source([monitor(frozen=thaw), monitor("mon2", is_down=True)])
    assert both.clock()[0].host.name == "mon1"


def test_outdated_data_is_marked() -> None:
    both = source.Source([monitor(is_down=True), monitor("mon2", age="90", alerts=[])])
    assert both.page(data.View(PAGES[0], 900))["stale"]
    assert not both.alerts()["heartbeat"]


def test_error_names_every_dead_monitor() -> None:
    with pytest.raises(FailedError, match=r"mon1: .* mon2: "):
        source.Source([monitor(is_down=True), monitor("mon2", is_down=True)]).alerts()


def test_alerts_are_ordered_by_urgency_and_muted_ones_are_marked() -> None:
    alerts = [
        alert("Silenced", silencedBy=["1"]),
        alert("Inhibited", "warning", inhibitedBy=["2"]),
        alert("Warning", "warning"),
        alert("OperationRunning", "none"),
        alert("HostRecentlyDown", "none"),
        alert("Critical", runbook="https://example.org/"),
    ]
    running = {"operation_running": [{"metric": {"operation": "deploy"}}]}
    shown = data.alerts(monitor(alerts=alerts, results=running))
    assert shown["operations"] == ["deploy"]
    assert data.alerts(monitor(alerts=alerts))["operations"] == []  # it has just finished
    broken = data.alerts(monitor(alerts=alerts, results={"operation_running": Response(503, "starting")}))
    assert broken["alerts"] == shown["alerts"]
    assert [(row["summary"], row["muted"], row["runbook"]) for row in shown["alerts"]] == [
        ("Critical", "", "https://example.org/"),
        ("Warning", "", ""),
        ("Silenced", "silenced", ""),
        ("Inhibited", "suppressed", ""),
    ]


def chart_of(result: object) -> dict[str, Any]:
    page = Page("test", (Panel("Load", (Query("{{host}}", "node_load1"),)),))
    return data.page(monitor(results={"node_load1": result}), data.View(page, 60), NOW)["panels"][0]


def test_missing_and_undefined_samples_are_gaps() -> None:
    values = [[NOW - 60, "1"], [NOW - 30, "NaN"], [NOW - 15, "+Inf"], [NOW, "0"]]
    assert chart_of([{"metric": {"host": "a"}, "values": values}])["lines"] == [
        {"name": "a", "values": [1, None, None, None, 0]}
    ]


@pytest.mark.parametrize(
    ("peaks", "names", "has_note"),
    [
        ("00", "0 1", False),
        ("123456789", "8 7 6 5 4 3 2 1", True),
        ("000050000", "4", True),
        ("0" * 9, "all", False),
    ],
)
def test_crowded_chart_keeps_the_highest_lines(peaks: str, names: str, has_note: bool) -> None:
    chart = chart_of([{"metric": {"host": str(n)}, "values": [[NOW, peak]]} for n, peak in enumerate(peaks)])
    assert ([line["name"] for line in chart["lines"]], bool(chart["note"])) == (names.split(), has_note)


def test_failed_query_fails_only_its_panel() -> None:
    assert "timed out" in chart_of(Response(503, '{"error": "query timed out"}'))["error"]


def test_only_the_latest_unfinished_operation_extends_to_now() -> None:
    def ledger(**ago: int) -> list[Any]:
        return [
            {"metric": {"id": id, "operation": id}, "value": [NOW, str(NOW - s)]} for id, s in ago.items()
        ]

    results = {
        "operation_start": ledger(old=2000, done=800, interrupted=500, running=100),
        "operation_end": ledger(old=1900, done=700),
        "operation_running": [{"value": [NOW, "1"]}],
    }
    marks = data.page(monitor(results=results), data.View(PAGES[0], 900), NOW)["operations"]
    durations = [(mark["name"], mark["end"] - mark["start"]) for mark in marks]
    assert durations == [("done", 100), ("interrupted", 0), ("running", 100)]
