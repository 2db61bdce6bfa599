"""Compares `bulkhead queues`, and the same tiers in `bulkhead status`, with the hosts' own state. Changes
nothing, so it runs on live hosts too.
"""

import json
import subprocess
from collections.abc import Callable
from typing import Any

import pytest
import testinfra

from bulkhead.config.inventory import Inventory

Fab = Callable[..., subprocess.CompletedProcess[str]]


@pytest.fixture(scope="module")
def queues(healthy_report: Callable[[str], dict[str, Any]]) -> dict[str, Any]:
    return healthy_report("queues")


@pytest.fixture(scope="module")
def status(healthy_report: Callable[[str], dict[str, Any]]) -> dict[str, Any]:
    return healthy_report("status")


def node(name: str) -> testinfra.host.Host:
    return testinfra.get_host(f"ansible://{name}")


def test_every_broker_runs_and_can_be_stopped_safely(queues: dict[str, Any], inventory: Inventory) -> None:
    names = [host.name for host in inventory.hosts("brokers")]
    assert [row["name"] for row in queues["brokers"]] == names
    assert queues["told_by"] in names
    for row in queues["brokers"]:
        assert (row["state"], row["alarms"], row["needed_by"]) == ("running", [], []), row


def test_every_queue_is_listed_with_its_consumers(queues: dict[str, Any], inventory: Inventory) -> None:
    rows = {row["name"]: row for row in queues["queues"]}
    assert list(rows)[: len(inventory.application["queues"])] == list(inventory.application["queues"])
    assert rows["dead_letters"]["kind"] == "dead letters"
    for name in inventory.application["queues"]:
        assert rows[name]["consumers"] == len(inventory.hosts("workers")), name
        assert rows[name]["why"] == ""


def test_consumer_counts_match_the_broker(queues: dict[str, Any], inventory: Inventory) -> None:
    listed = node(queues["told_by"]).check_output(
        "rabbitmqctl --silent list_queues --vhost %s --formatter json name consumers",
        inventory.application["name"],
    )
    live = {row["name"]: row["consumers"] for row in json.loads(listed)}
    for row in queues["queues"]:
        assert live[row["name"]] == row["consumers"], row


def test_status_agrees_with_queues(status: dict[str, Any], queues: dict[str, Any]) -> None:
    assert [row["state"] for row in status["brokers"]] == [row["state"] for row in queues["brokers"]]
    assert [row["name"] for row in status["queues"]] == [row["name"] for row in queues["queues"]]


def test_status_names_the_active_scheduler(status: dict[str, Any], inventory: Inventory) -> None:
    unit = f"{inventory.application['name']}-beat@*"
    status_texts = {
        host.name: node(host.name).check_output("systemctl show --property=StatusText --value %s", unit)
        for host in inventory.hosts("workers")
    }
    assert [name for name, text in status_texts.items() if text.startswith("holds the lease")] == [
        status["scheduler"]
    ]


def test_no_worker_is_drained(status: dict[str, Any], inventory: Inventory) -> None:
    assert {row["host"]: row["drained"] for row in status["workers"]} == {
        host.name: None for host in inventory.hosts("workers")
    }


def test_the_screen_fits_80_columns(fab_healthy: Fab, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("COLUMNS", raising=False)
    result = fab_healthy("queues")
    assert result.returncode == 0, result.stdout
    assert "HEALTHY" in result.stdout
    assert max(len(line) for line in result.stdout.splitlines()) <= 80


@pytest.mark.parametrize("command", ["brokers.restart", "workers.restart"])
def test_a_dry_run_shows_the_hosts_and_changes_nothing(
    command: str, fab_healthy: Fab, inventory: Inventory
) -> None:
    hosts = [host.name for host in inventory.hosts(command.partition(".")[0])]
    units = f"rabbitmq-server.service '{inventory.application['name']}-queue-*'"

    def state() -> list[str]:
        starts = [
            node(host).check_output(f"systemctl show --property=InvocationID {units}") for host in hosts
        ]
        return [*sorted("\n".join(starts).split()), fab_healthy("ledger", "--json").stdout]

    before = state()
    result = fab_healthy(command, "--dry-run")
    assert result.returncode == 0, result.stderr
    assert state() == before
    for host in hosts:
        assert host in result.stdout
