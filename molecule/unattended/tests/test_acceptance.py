"""`bulkhead drill acceptance` on the default three hosts."""

import re
from pathlib import Path

from bulkhead.cluster.silences import TEST_ALERT
from bulkhead.operations.skeleton.machine import STARTED
from tests.lab_operator import active_alerts, bulkhead, healthy_status, on, take_backup
from tests.scenario import wait_until
from tests.webhook import Webhook

HOSTS = ("host1", "host2", "host3")


def boots() -> dict[str, str]:
    return {host: on(host, STARTED) for host in HOSTS}


def wait_until_quiet() -> None:
    """Includes OperationRunning, so that every alert that it has suppressed is delivered or resolved."""
    wait_until(lambda: not active_alerts("host2"), 420, "no alert is active", poll_seconds=5)


def test_unhealthy_cluster_is_refused() -> None:
    before = boots()
    bulkhead("drill", "acceptance", "--dry-run")
    bulkhead("drain", "host1", "--yes")
    try:
        bulkhead("drill", "acceptance", "--yes", exit_code=3)
    finally:
        bulkhead("undrain", "host1", "--yes")
    assert boots() == before


def test_default_cluster_passes_and_its_reboots_notify_nobody() -> None:
    take_backup()
    wait_until(
        lambda: all(repository["last"] for repository in healthy_status()["backups"]),
        120,
        "status shows the backup",
        poll_seconds=5,
    )
    wait_until_quiet()
    webhook, before = Webhook(), boots()

    output = bulkhead("drill", "acceptance", "--yes")
    print(f"\n{output}")

    assert set(boots().values()).isdisjoint(before.values())
    (report,) = re.findall(r"^Report: (.+)$", output, re.MULTILINE)
    assert '"badge kept">passed<' in Path(report).read_text()
    assert any((repository["proven"] or 0) > webhook.started for repository in healthy_status()["backups"])
    wait_until_quiet()
    firing = [alert.labels for alert in webhook.alerts() if alert.status == "firing"]
    assert [labels for labels in firing if labels["alertname"] != TEST_ALERT] == []
    assert {labels["host"] for labels in firing} == {"host2", "host3"}
