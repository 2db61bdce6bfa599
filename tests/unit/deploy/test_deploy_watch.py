"""Traffic reports during a rollout."""

import threading
import time

import pytest

from bulkhead.cluster.traffic import Request
from bulkhead.operations.commands.deploy.judge import watch
from bulkhead.operations.commands.deploy.judge.watch import TrafficWatch
from bulkhead.operations.tiers.app_servers.pools import ServerPool


class Log:
    """Each read returns one new response and one new error."""

    def read(self) -> list[Request]:
        return [
            Request(time.time(), "lb1", "web", "app1", status, milliseconds=5.0, lost=False)
            for status in (200, 503)
        ]


def test_error_count_is_cumulative(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watch, "RATE_SECONDS", 0.01)
    monkeypatch.setattr(watch, "READ_SECONDS", 0.0)
    reports: list[tuple[float, int]] = []
    enough = threading.Event()

    def report(per_second: float, errors: int) -> None:
        reports.append((per_second, errors))
        if len(reports) == 3:
            enough.set()

    with TrafficWatch(Log(), []).followed(report):
        assert enough.wait(10)
    assert [errors for _, errors in reports[:3]] == [1, 2, 3]


def test_unanswered_pools_say_whether_they_have_traffic() -> None:
    now = time.time()
    pools = [
        ServerPool(name, port, 1, 60, ("/",)) for port, name in enumerate(("web", "api", "repositories"))
    ]

    class RecentLog:
        def read(self) -> list[Request]:
            served = (
                ("web", "app1", now),
                ("api", "app1", now - 2),
                ("api", "app2", now),
                ("repositories", "app2", now - 60),
            )
            return [
                Request(at, "lb1", pool, host, 200, milliseconds=5.0, lost=False) for pool, host, at in served
            ]

    assert TrafficWatch(RecentLog(), pools).unanswered("app1", now - 1) == {
        "api": True,
        "repositories": False,
    }


def test_no_reports_without_load_balancers() -> None:
    reports: list[tuple[float, int]] = []
    with TrafficWatch(None, []).followed(lambda *arguments: reports.append(arguments)):
        pass
    assert reports == []
