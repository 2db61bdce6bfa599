"""From an alert to its cause. The scenario `monitors` tests the delivery."""

import json
import re

import pytest
from breaking import status, wait_until_healthy

from tests.alert_faults import assert_series_exist, failing_view

pytestmark = pytest.mark.step(name="deploys")


def test_rules_for_the_scheduler_select_series_that_exist():
    assert_series_exist("cluster")


def test_traceback_of_a_failing_view_is_two_commands_away(fab):
    with failing_view(status().database.leader, "repositories_repository", "/api/repositories", "api").effect:
        wait_until_healthy(120)
    (hint,) = [
        pool["hint"]
        for pool in json.loads(fab("status", "--json").stdout)["traffic"]
        if pool["pool"] == "api"
    ]
    errors = fab(*hint.split()[1:]).stdout
    assert 'relation "repositories_repository" does not exist' in errors
    request_id = re.findall(r"Unhandled exception.* request=(\S+)", errors)[-1]
    entries = [
        json.loads(line) for line in fab("logs", "--request", request_id, "--json").stdout.splitlines()
    ]
    assert [entry["request"]["status"] for entry in entries if entry["request"]] == [500]
    assert sum("Traceback (most" in entry["message"] for entry in entries) == 1
