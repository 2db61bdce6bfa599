"""Sends a test notification from every monitor to every receiver."""

import re
import time
import uuid
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from bulkhead.cluster import ledger
from bulkhead.cluster.connections import map_hosts
from bulkhead.cluster.monitors import Monitor, Request
from bulkhead.cluster.silences import TEST_ALERT
from bulkhead.config.inventory import Inventory
from bulkhead.config.monitoring import RECEIVERS
from bulkhead.config.tiers import ALERTMANAGER
from bulkhead.errors import Error, FailedError, HostError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.operation import print_line
from bulkhead.terminal.text import printable

# The second monitor waits 15 s for the first, and Alertmanager gives up on a receiver after another minute.
DELIVERY_SECONDS = 90.0
COUNTER = re.compile(
    r'^alertmanager_notification_requests(_failed)?_total\{.*receiver_name="(\w+)".*\} (\S+)$', re.MULTILINE
)
LOGGED_ERROR = re.compile(r'\berr="((?:[^"\\]|\\.)*)"')


@dataclass(frozen=True)
class Attempts:
    """Alertmanager's counts of its requests to each receiver."""

    accepted: Counter[str]
    failed: Counter[str]


def parse_attempts(metrics: str) -> Attempts:
    total: Counter[str] = Counter()
    failed: Counter[str] = Counter()
    for is_failure, receiver, value in COUNTER.findall(metrics):
        (failed if is_failure else total)[receiver] += int(float(value))
    return Attempts(total - failed, failed)


def last_error(log: str, receiver: str) -> str:
    """The reason of the receiver's last failure in Alertmanager's log, which has no secret URLs."""
    lines = [line for line in log.splitlines() if re.search(rf'(receiver=|err="){receiver}[ /]', line)]
    errors = [match[1] for line in lines if (match := LOGGED_ERROR.search(line))]
    if not errors:
        return "Alertmanager logged no reason"
    reason = re.sub(r"^\w+/\w+\[0\]: notify retry canceled .*? attempts: ", "", errors[-1])
    return printable(reason.replace('\\"', '"'))[:300]


def send_test(
    inventory: Inventory, monitors: Sequence[Monitor], say: Callable[[str], None] = print_line
) -> None:
    """Raises FailedError unless every receiver accepts the notification of every monitor."""
    by_name = {monitor.host.name: monitor for monitor in monitors}
    say(f"Sending a test notification from {' and '.join(by_name)}.")
    outcomes = map_hosts(
        (monitor.host for monitor in monitors),
        lambda host: _deliver(by_name[host.name], inventory.environment_name),
    )
    is_complete = True
    for host, outcome in outcomes.items():
        if isinstance(outcome, Error):
            say(f"  {outcome.message}")
            is_complete = False
            continue
        for receiver, problem in outcome.items():
            say(f"  {host} -> {receiver}: {f'FAILED: {problem}' if problem else 'accepted'}")
            is_complete &= not problem
    if not is_complete:
        raise FailedError(
            "Some alerts would not be delivered.",
            hint=f"Check {RECEIVERS} and monitor_secrets (docs/monitoring.md). After a change, run: "
            "bulkhead converge monitors",
        )
    say("Every receiver accepted it. Check that it has arrived.")


def _deliver(monitor: Monitor, environment: str) -> dict[str, str]:
    """Returns each receiver's error, or "" if it accepted the notification."""
    receivers = [entry["name"] for entry in monitor.alertmanager("receivers") if entry["name"][0] != "_"]
    if not receivers:
        raise HostError(monitor.host.name, "Alertmanager has no receiver.")
    before, started = _attempts(monitor), time.monotonic()

    def since_start() -> Attempts:
        now = _attempts(monitor)
        return Attempts(now.accepted - before.accepted, now.failed - before.failed)

    def is_complete(attempts: Attempts) -> bool:
        return all(attempts.accepted[name] or attempts.failed[name] for name in receivers)

    alert = _test_alert(monitor.host.name, environment)
    monitor.alertmanager("alerts", "POST", [alert])
    try:
        poll_until(since_start, is_complete, seconds=DELIVERY_SECONDS, poll_seconds=1)
        # Again, because Alertmanager counts a request just before it counts its failure.
        attempts = since_start()
    finally:
        monitor.alertmanager("alerts", "POST", [{**alert, "endsAt": datetime.now(UTC).isoformat()}])
    log = _log(monitor, time.monotonic() - started) if attempts.failed else ""
    return {
        name: ""
        if attempts.accepted[name]
        else last_error(log, name)
        if attempts.failed[name]
        else f"no response within {DELIVERY_SECONDS:g} s"
        for name in receivers
    }


def _test_alert(host: str, environment: str) -> dict[str, object]:
    """Its label `test` is unique, so that Alertmanager does not take it for a duplicate."""
    return {
        "labels": {
            "alertname": TEST_ALERT,
            "environment": environment,
            "host": host,
            "severity": "test",
            "test": uuid.uuid4().hex[:8],
        },
        "annotations": {
            "summary": f"{ledger.who()} is testing the notifications of {host}. No action is needed.",
            "command": f"bulkhead --environment {environment} status",
        },
    }


def _attempts(monitor: Monitor) -> Attempts:
    return parse_attempts(monitor.text(ALERTMANAGER, Request("/metrics")))


def _log(monitor: Monitor, seconds: float) -> str:
    command = f"journalctl --unit=prometheus-alertmanager --since=-{seconds + 1:.0f}s --output=cat"
    return monitor.runner.run(monitor.host, command, timeout_seconds=30, check=False).stdout
