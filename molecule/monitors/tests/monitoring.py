"""Helpers for the tests of the monitors themselves."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import yaml

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.monitors import Monitor, monitors_of
from bulkhead.config import inventory
from bulkhead.config.monitoring import targets_of
from bulkhead.node.waiting import poll_until
from tests.lab_operator import STATE

SCRAPE_SECONDS = 120


@contextmanager
def monitors() -> Iterator[list[Monitor]]:
    with Connections() as connections:
        yield monitors_of(inventory.load(), connections)


def query(monitor: Monitor, expression: str) -> list[dict[str, str]]:
    """The labels of the series in the result."""
    return [row["metric"] for row in monitor.prometheus("query", query=expression)["result"]]


def assert_all_targets_up(since: float = 0) -> None:
    """Every monitor has scraped exactly the inventory's targets, after the given time."""
    expected = targets_of(inventory.load())
    with monitors() as every_monitor:
        for monitor in every_monitor:

            def up(monitor: Monitor = monitor) -> set[tuple[str, str]]:
                series = query(monitor, f"up == 1 and timestamp(up) > {since}")
                return {(labels["host"], labels["job"]) for labels in series}

            scraped = poll_until(up, expected.__eq__, seconds=SCRAPE_SECONDS, poll_seconds=3)
            assert scraped == expected, monitor.host.name


@contextmanager
def variables(group: str, layer: str = "base", /, **values: Any) -> Iterator[None]:
    """Overrides variables of the inventory, a later `layer` in the alphabet winning. The caller converges."""
    file = STATE / f"inventory/group_vars/{group}/test-{layer}.yml"
    file.parent.mkdir(exist_ok=True)
    file.write_text(yaml.safe_dump(values))
    try:
        yield
    finally:
        file.unlink()
