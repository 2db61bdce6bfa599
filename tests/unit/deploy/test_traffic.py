"""Requests in the load balancers' logs: the probe with a fake journal, readings from several load balancers,
and counts per second."""

import json
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import inventory as make_inventory

from bulkhead.cluster import traffic as subject
from bulkhead.cluster.connections import Result
from bulkhead.cluster.traffic import RETRY_SECONDS, Request, Traffic, per_second, percentile
from bulkhead.config.inventory import Host
from bulkhead.errors import Error, HostError, UnreachableError
from bulkhead.node.load_balancers.request_log import is_loss
from bulkhead.node.probes import outcomes

LOG = "haproxy-log"
# As HAProxy writes it (docs/haproxy-log.md), without the fields that are unused here.
REQUEST = {
    "event": "request",
    "backend": "pool_web",
    "server": "app1",
    "status": 200,
    "termination": "--",
    "milliseconds_queue": 1,
    "milliseconds_connect": 2,
    "milliseconds_response": 30,
    "milliseconds_total": 5000,
}
CONNECTION = {
    "event": "connection",
    "backend": "pool_ssh",
    "server": "app2",
    "termination": "SD",
    "milliseconds_queue": 0,
    "milliseconds_connect": 4,
    "milliseconds_total": 60000,
}


def entry(number: int, message: Any) -> str:
    text = message if isinstance(message, str) else json.dumps(message)
    stamp = str(1_700_000_000_000_000 + number * 250_000)
    return json.dumps({"__CURSOR": f"c{number}", "__REALTIME_TIMESTAMP": stamp, "MESSAGE": text})


Journal = Callable[..., Path]


@pytest.fixture
def journal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Journal:
    """A journalctl that prints these entries, records its arguments, and exits as the test specifies."""

    def make(*entries: str, ending: str = "exit 0") -> Path:
        (tmp_path / "entries").write_text("".join(f"{line}\n" for line in entries))
        program = tmp_path / "journalctl"
        program.write_text(
            f'#!/bin/sh\nprintf "%s\\n" "$@" > {tmp_path}/called\ncat {tmp_path}/entries\n{ending}\n'
        )
        program.chmod(0o755)
        return tmp_path / "called"

    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    return make


def test_a_request_and_a_connection_become_short_lines(journal: Journal) -> None:
    called = journal(entry(1, REQUEST), entry(2, CONNECTION))
    response = outcomes.read(LOG, "c0", 0, 100)
    assert response["lines"] == [
        [1_700_000_000.25, "web", "app1", 200, 33, "--"],
        [1_700_000_000.5, "ssh", "app2", -1, 4, "SD"],
    ]
    assert (response["cursor"], response["truncated"]) == ("c2", False)
    assert {"--after-cursor=c0", "--identifier=haproxy-log"} <= set(called.read_text().splitlines())


def test_hold_for_a_failover_does_not_count_against_a_release(journal: Journal) -> None:
    journal(entry(1, {**REQUEST, "milliseconds_held": 4000}))
    assert outcomes.read(LOG, "", 0, 100)["lines"] == [[1_700_000_000.25, "web", "app1", 200, 33, "--"]]


def test_request_without_a_response_uses_its_total_time(journal: Journal) -> None:
    journal(entry(1, {**REQUEST, "server": "<NOSRV>", "status": 503, "milliseconds_response": -1}))
    assert outcomes.read(LOG, "", 0, 100)["lines"] == [[1_700_000_000.25, "web", "", 503, 5000, "--"]]


@pytest.mark.parametrize(
    "message",
    [
        "Server pool_web/app1 is DOWN",
        '{"event": "request", "backend": "poo',
        {"event": "failed_handshake", "frontend": "public"},
        {**REQUEST, "backend": "no_route"},
        {**CONNECTION, "backend": "postgres_primary"},
    ],
)
def test_other_log_entries_are_skipped_and_advance_the_cursor(journal: Journal, message: Any) -> None:
    journal(entry(1, message))
    assert outcomes.read(LOG, "", 0, 100) == {"cursor": "c1", "truncated": False, "lines": []}


def test_long_log_is_read_in_pages(journal: Journal) -> None:
    journal(*(entry(number, REQUEST) for number in range(1, 6)), ending="exec sleep 60")
    response = outcomes.read(LOG, "", 0, 3)
    assert (len(response["lines"]), response["cursor"], response["truncated"]) == (3, "c3", True)


def test_reads_by_time_without_a_cursor_and_keeps_the_cursor_without_entries(
    journal: Journal,
) -> None:
    called = journal()
    started = time.time()
    assert outcomes.read(LOG, "", 3600, 100)["cursor"] == ""
    (since,) = [line for line in called.read_text().splitlines() if line.startswith("--since=@")]
    assert started - 3600 <= float(since.removeprefix("--since=@")) <= time.time() - 3600
    assert outcomes.read(LOG, "c7", 3600, 100)["cursor"] == "c7"


def test_history_is_bounded_and_continues_at_its_newest_entry(journal: Journal) -> None:
    called = journal(*(entry(number, REQUEST) for number in (9, 8, 7, 6)))
    response = outcomes.read_back(LOG, 60, 0, 3)
    assert (len(response["lines"]), response["cursor"], response["failures"]) == (3, "c9", [])
    assert response["covered"] == response["lines"][-1][0]
    assert "--reverse" in called.read_text()


def test_failures_before_the_history_are_searched(journal: Journal) -> None:
    called = journal(entry(1, {**REQUEST, "status": 500}))
    assert len(outcomes.read_back(LOG, 60, 300, 100)["failures"]) == 1
    assert "--grep=" in called.read_text()
    journal(ending="exit 1")  # no match
    assert outcomes.read_back(LOG, 60, 300, 100)["failures"] == []


def test_malformed_outcomes_of_tasks_are_skipped(journal: Journal) -> None:
    task = {"task": "mail", "release": "r", "failed": True, "seconds": 2}
    called = journal(entry(1, task), entry(2, "text"), entry(3, [1]), entry(4, {**task, "seconds": "x"}))
    assert outcomes.read("bulkhead-tasks", "", 0, 100)["lines"] == [[1_700_000_000.25, "mail", "r", True, 2]]
    assert "--namespace" not in called.read_text()


def test_journalctl_error_is_reported(journal: Journal) -> None:
    journal(ending="echo 'Failed to seek to cursor: Invalid argument' >&2; exit 1")
    with pytest.raises(SystemExit, match="journalctl: Failed to seek"):
        outcomes.read(LOG, "bad", 0, 100)


HERE = 5000.0  # the controller's clock


class Balancers:
    """Load balancers whose responses the test sets."""

    def __init__(self) -> None:
        self.responses: dict[str, dict[str, Any] | HostError] = {}
        self.calls: list[tuple[str, dict[str, Any]]] = []

    def run(self, host: Host, command: str, **_options: Any) -> Result:
        import shlex

        self.calls.append((host.name, json.loads(shlex.split(command)[-1])))
        response = self.responses[host.name]
        if isinstance(response, HostError):
            raise response
        return Result(json.dumps(response), "", 0)

    def map_hosts(
        self, hosts: Iterable[Host], function: Callable[[Host], Any], **_options: Any
    ) -> dict[str, Any]:
        results: dict[str, Any] = {}
        for host in hosts:
            try:
                results[host.name] = function(host)
            except Error as error:
                results[host.name] = error
        return results

    def respond(
        self, name: str, cursor: str, *ends: float, truncated: bool = False, clock: float = HERE
    ) -> None:
        lines = [[at, "web", "app1", 200, 5, "--"] for at in ends]
        self.responses[name] = {"cursor": cursor, "truncated": truncated, "lines": lines, "now": clock}


@pytest.fixture(autouse=True)
def _clock(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(subject, "unix_now", lambda: HERE)


@pytest.fixture
def balancers() -> Balancers:
    instance = Balancers()
    instance.respond("lb1", "a1")
    instance.respond("lb2", "b1")
    return instance


@pytest.fixture
def traffic(balancers: Balancers) -> Traffic:
    instance = Traffic(make_inventory(), balancers)  # type: ignore[arg-type]  # fake Connections
    instance.start()
    return instance


def test_readings_continue_at_each_cursor_and_are_sorted_by_time(
    traffic: Traffic, balancers: Balancers
) -> None:
    balancers.respond("lb1", "a2", 3.0, 4.0)
    balancers.respond("lb2", "b2", 2.5, truncated=True)
    assert [(request.balancer, request.at) for request in traffic.read()] == [
        ("lb2", 2.5),
        ("lb1", 3.0),
        ("lb1", 4.0),
    ]
    assert traffic.truncated
    balancers.respond("lb2", "b3")
    traffic.read()
    assert not traffic.truncated
    cursors = [(name, order["cursor"]) for name, order in balancers.calls[2:]]
    assert cursors == [("lb1", "a1"), ("lb2", "b1"), ("lb1", "a2"), ("lb2", "b2")]


def test_unreachable_load_balancer_is_retried_later_from_its_cursor(
    traffic: Traffic, balancers: Balancers, monkeypatch: pytest.MonkeyPatch
) -> None:
    balancers.responses["lb2"] = UnreachableError("lb2", "timed out")
    balancers.respond("lb1", "a2", 1.0)
    assert len(traffic.read()) == 1
    assert traffic.silent == ("lb2",)
    balancers.respond("lb2", "b2", 0.5)
    assert [request.balancer for request in traffic.read()] == ["lb1"]
    monkeypatch.setattr("bulkhead.cluster.traffic.time.monotonic", lambda later=RETRY_SECONDS + 1e9: later)
    assert "lb2" in [request.balancer for request in traffic.read()]
    assert traffic.silent == ()
    assert balancers.calls[-1][1]["cursor"] == "b1"


def test_load_balancer_unreachable_at_the_start_is_read_from_the_start_time(
    balancers: Balancers, monkeypatch: pytest.MonkeyPatch
) -> None:
    balancers.responses["lb1"] = UnreachableError("lb1", "timed out")
    traffic = Traffic(make_inventory(), balancers)  # type: ignore[arg-type]  # fake Connections
    traffic.start()
    assert traffic.silent == ("lb1",)
    monkeypatch.setattr(subject, "unix_now", lambda: HERE + 7)
    monkeypatch.setattr("bulkhead.cluster.traffic.time.monotonic", lambda later=RETRY_SECONDS + 1e9: later)
    balancers.respond("lb1", "a1")
    traffic.read()
    orders = [order for name, order in balancers.calls if name == "lb1"]
    assert (orders[-1]["cursor"], orders[-1]["ago"]) == ("", 7.0)


@pytest.mark.parametrize("minutes", [-7, 0, 7])
def test_clock_skew_is_corrected(balancers: Balancers, monkeypatch: pytest.MonkeyPatch, minutes: int) -> None:
    there = HERE + 60 * minutes
    balancers.respond("lb1", "a1", clock=there)
    traffic = Traffic(make_inventory(), balancers)  # type: ignore[arg-type]  # fake Connections
    traffic.start()
    # lb2's response took ten seconds, so the earlier estimate is more accurate.
    times = iter([HERE + 1, HERE + 1, HERE + 1, HERE + 1, HERE + 11])
    monkeypatch.setattr(subject, "unix_now", lambda: next(times))
    balancers.respond("lb1", "a2", there + 0.5, clock=there + 1)
    balancers.respond("lb2", "b2", HERE + 0.5, clock=HERE + 1)
    assert [(request.balancer, request.at) for request in traffic.read()] == [
        ("lb1", HERE + 0.5),
        ("lb2", HERE + 0.5),
    ]


def test_clock_step_on_a_load_balancer_is_followed(traffic: Traffic, balancers: Balancers) -> None:
    balancers.respond("lb1", "a2", HERE + 600, clock=HERE + 600)
    assert [request.at for request in traffic.read()] == [HERE]


@pytest.mark.parametrize("termination", ["SC", "SH", "SD", "sH", "sQ", "PH", "D-", "K-", "RD", "IH"])
def test_server_side_terminations_are_losses(termination: str) -> None:
    assert is_loss(termination)


@pytest.mark.parametrize("termination", ["--", "CD", "CH", "cD", "PR", "LR"])
def test_normal_local_and_client_terminations_are_not_losses(termination: str) -> None:
    assert not is_loss(termination)


def request(at: float, server: str = "app1", status: int = 200, lost: bool = False, ms: float = 5) -> Request:
    return Request(at, "lb1", "web", server, status, ms, lost)


def test_seconds_have_request_count_error_count_and_p99() -> None:
    seconds = per_second(
        [
            request(10.9, ms=7),
            request(10.1),
            request(10.5, status=500),
            request(11.0),
            request(10.2, "app2", lost=True),
        ]
    )
    assert [
        (second.at, second.server, second.requests, second.errors, second.p99_ms) for second in seconds
    ] == [
        (10, "app1", 3, 1, 7),
        (10, "app2", 1, 1, 5),
        (11, "app1", 1, 0, 5),
    ]
    assert per_second([]) == []


@pytest.mark.parametrize(
    ("values", "percent", "expected"),
    [
        ([], 99, 0),
        ([4], 99, 4),
        (range(1, 101), 99, 99),
        (range(1, 102), 99, 100),
        ([3, 1, 2], 50, 2),
        ([2, 1], 50, 1),
    ],
)
def test_percentile_uses_the_nearest_rank(values: Iterable[float], percent: int, expected: float) -> None:
    assert percentile(values, percent) == expected
