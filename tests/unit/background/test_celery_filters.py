"""The filters that compute the inputs of the role celery."""

import importlib.util
from pathlib import Path
from typing import Any

import pytest

from tests.unit.config.test_application import QUEUE, SCHEDULE

PLUGIN = Path(__file__).resolve().parents[3] / "plugins/filter/celery.py"


@pytest.fixture(scope="module")
def filters() -> dict[str, Any]:
    spec = importlib.util.spec_from_file_location("celery_filters", PLUGIN)
    assert spec
    assert spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    functions: dict[str, Any] = module.FilterModule().filters()
    return functions


def test_child_memory_limit(filters: dict[str, Any]) -> None:
    (queue,) = filters["celery_queues"]([{"name": "default", **QUEUE}])
    assert queue == {"name": "default", **QUEUE, "child_megabytes": 144}


def test_schedule_omits_unset_cron(filters: dict[str, Any]) -> None:
    (entry,) = filters["celery_schedules"]([{"name": "housekeeping", **SCHEDULE, "cron": None}])
    assert entry == {"name": "housekeeping", **SCHEDULE}


def test_clients_try_the_load_balancer_then_every_broker(filters: dict[str, Any]) -> None:
    brokers = [{"name": "mq1", "address": "192.0.2.31"}, {"name": "mq2", "address": "192.0.2.32"}]
    assert filters["broker_addresses"](brokers, ["192.0.2.103"], 5671) == (
        "192.0.2.103:5671,192.0.2.31:5671,192.0.2.32:5671"
    )
