"""Injects faults into a lab, and measures how long their alerts take to reach its webhook."""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import cache

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.monitors import first_response, monitors_of
from bulkhead.config.inventory import load
from bulkhead.node.waiting import poll_until
from bulkhead.status.outside import Connection, client_context, public_name
from scripts.alert_reference import alerts
from tests.lab_operator import on
from tests.scenario import wait_until
from tests.webhook import Webhook

POLL_SECONDS = 3
# PoolErrors looks back 5 min.
CLEAR_SECONDS = 420
FAILING_REQUESTS = 25  # through each public address
# The scenario in which a selector of the rules must match a series. The first pattern that matches applies.
# For those without one, tests/policy/test_alerts.py checks that Bulkhead writes a metric of that name.
_SCENARIOS = {
    # These exist only at times.
    r'ALERTS|unit_failed|patch_|bulkhead_operation_(running|step|interrupted|end|target)|release=""': None,
    "down_timestamp|front_page_|bulkhead_tasks_total": None,
    r"cloud_address|load_balancer_certificate_days\{": None,  # no lab has them and a monitor
    "bulkhead_acme_": "three_hosts",
    "bulkhead_disk_": "unattended",
    "object_store|uploads|dns|host_endpoint_up|load_balancer_drained": "dead_host",
    "bulkhead_filer_": "filer_pair",
    "bulkhead_timer_": "applications",
    'kind="beat"': "cluster",
    "": "monitors",
}

inventory = cache(load)


class Fault:
    """`effect` injects the fault, and repairs it on exit. The alert must have the `labels`."""

    def __init__(self, title: str, alert: str, effect: AbstractContextManager[object], **labels: str) -> None:
        self.title, self.alert, self.effect, self.labels = title, alert, effect, labels

    def raises(self, labels: Mapping[str, str]) -> bool:
        return {"alertname": self.alert, **self.labels}.items() <= labels.items()


@dataclass(frozen=True)
class Result:
    fault: Fault
    seconds: float | None  # None: not delivered

    @property
    def stated_seconds(self) -> int:
        return alerts()[self.fault.alert].stated_seconds

    def __str__(self) -> str:
        return row(self.fault.title, self.fault.alert, self.seconds, self.stated_seconds)


def row(fault: str, alert: str, seconds: float | None, stated_seconds: int) -> str:
    """A line of the table in bench/results/alerts.md."""
    delay = "never" if seconds is None else f"{seconds:.0f} s"
    return f"| {fault} | {alert} | {delay} | {stated_seconds} s |"


def query(expression: str) -> list[dict[str, str]]:
    """The labels of each series in the result."""
    with Connections() as connections:
        monitors = monitors_of(inventory(), connections)
        data = first_response(monitors, lambda monitor: monitor.prometheus("query", query=expression))
    return [series["metric"] for series in data["result"]]


def selectors() -> list[str]:
    """The selectors of series in all alert rules."""
    rules = " or ".join(re.sub(r"(?m)^ *#.*", "", alert.expression) for alert in alerts().values())
    rules = re.sub(r"\b(by|on|group_left|group_right) \(.*?\)|,\s+\"[^\"]*\"", "", rules)
    tokens = re.findall(r"\b[A-Za-z][\w:]*\b(?:\{.*?\}|(?! *\())", rules)
    return sorted(set(tokens) - {"and", "or", "unless", "offset", "group_left", "group_right"})


def absent(expected: Sequence[str]) -> list[str]:
    """Those of the selectors that match no series."""
    tests = (f'label_replace(absent({text}), "n", "{n}", "", "")' for n, text in enumerate(expected))
    return [expected[int(labels["n"])] for labels in query(" or ".join(tests))]


def assert_series_exist(scenario: str) -> None:
    """Every selector that belongs to the scenario matches a series."""

    def scenario_of(selector: str) -> str | None:
        return next(name for pattern, name in _SCENARIOS.items() if re.search(pattern, selector))

    expected = [selector for selector in selectors() if scenario_of(selector) == scenario]
    assert len(expected) > (100 if scenario == "monitors" else 0)
    missing = poll_until(lambda: absent(expected), lambda missing: not missing, seconds=120, poll_seconds=5)
    assert not missing, missing


def wait_until_clear(matches: Callable[[Mapping[str, str]], bool]) -> None:
    """Waits until no such alert is pending or firing."""
    active = poll_until(
        lambda: list(filter(matches, query("ALERTS"))),
        lambda active: not active,
        seconds=CLEAR_SECONDS,
        poll_seconds=5,
    )
    assert not active


def assert_collectors_work(since: float) -> None:
    """Checks a run of the collectors that log in, which run at least every 30 s."""
    recent = f"bulkhead_metrics_timestamp_seconds > {since + 45}"
    wait_until(lambda: len(query(recent)) == len(inventory().everyone), 180, "new metrics", poll_seconds=5)
    assert query("bulkhead_collector_up == 0") == []


@contextmanager
def injected(faults: Sequence[Fault]) -> Iterator[list[Result]]:
    """Injects all faults, and yields when their alerts have arrived or are overdue. Repairs them on exit."""
    is_suppressed = any(alerts()[fault.alert].is_suppressed for fault in faults)
    wait_until_clear(
        lambda labels: (
            any(fault.raises(labels) for fault in faults)
            or (is_suppressed and labels["alertname"] in ("OperationRunning", "HostRecentlyDown"))
        )
    )
    webhook, starts = Webhook(), []

    def results() -> list[Result]:
        firing = [delivery for delivery in webhook.alerts() if delivery.status == "firing"]
        return [
            Result(fault, next((alert.time - start for alert in firing if fault.raises(alert.labels)), None))
            for fault, start in zip(faults, starts, strict=True)
        ]

    with ExitStack() as repairs:
        for fault in faults:
            starts.append(time.time())
            repairs.enter_context(fault.effect)
        measured = poll_until(
            results,
            lambda measured: all(result.seconds is not None for result in measured),
            seconds=max(alerts()[fault.alert].stated_seconds for fault in faults),
            poll_seconds=POLL_SECONDS,
        )
        others = {alert.labels["alertname"] for alert in webhook.alerts()} - {fault.alert for fault in faults}
        print("\n| fault | alert | delay | stated |\n| --- | --- | --- | --- |", *measured, sep="\n")
        print("Also delivered:", ", ".join(sorted(others)) or "none")
        yield measured


def late(results: Sequence[Result]) -> list[str]:
    return [
        str(result) for result in results if result.seconds is None or result.seconds > result.stated_seconds
    ]


@contextmanager
def commands(hosts: Sequence[str], inject: str, repair: str) -> Iterator[None]:
    with ExitStack() as repairs:
        for host in hosts:
            repairs.callback(on, host, repair)
            on(host, inject)
        yield


def sql(host: str, statement: str, database: str = "postgres") -> str:
    return on(host, f"cd / && runuser -u postgres -- psql -XqtA {database} -c {shlex.quote(statement)}")


def full_disk(host: str) -> Fault:
    """A small file system of its own, because the lab's hosts share this machine's disk."""
    path = "/mnt/full"
    # In a container, a service with a mount namespace sees new mounts only after a restart.
    restart = "systemctl restart prometheus-node-exporter"
    inject = f"mkdir -p {path} && mount -t tmpfs -o size=10m tmpfs {path} && {restart}"
    effect = commands(
        [host],
        f"{inject} && fallocate --length 9m {path}/file",
        f"umount {path} && rmdir {path} && {restart}",
    )
    return Fault("a disk is 90 % full", "DiskSpaceLow", effect, host=host, mountpoint=path)


def failing_view(primary: str, table: str, path: str, pool: str) -> Fault:
    """The view fails for a moment, because its table is missing. One success then clears `status`."""
    database = inventory().application["name"]

    @contextmanager
    def effect() -> Iterator[None]:
        sql(primary, f"ALTER TABLE {table} RENAME TO missing_table", database)
        try:
            assert _statuses(path, FAILING_REQUESTS) == {500}
        finally:
            sql(primary, f"ALTER TABLE missing_table RENAME TO {table}", database)
        assert _statuses(path, 1) == {200}
        yield

    return Fault("a view fails", "PoolErrors", effect(), pool=pool)


def _statuses(path: str, count: int) -> set[int]:
    statuses, context = set(), client_context(inventory())
    for address in inventory().public_addresses:
        name = public_name(inventory(), address)
        with closing(Connection(address, name, context, timeout_seconds=30)) as connection:
            for _ in range(count):
                connection.request("GET", path, headers={"Host": name})
                response = connection.getresponse()
                response.read()
                statuses.add(response.status)
    return statuses
