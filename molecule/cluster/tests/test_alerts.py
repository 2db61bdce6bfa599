"""Two faults deliver their alerts. molecule/monitors/tests/test_faults.py has all of them."""

import json
import re

import pytest
from breaking import status, wait_until_healthy

from tests.alert_faults import failing_view, full_disk, injected, late

pytestmark = pytest.mark.step(name="deploys")


def test_failing_view_and_full_disk_deliver_their_alerts(fab):
    """Operations suppress neither alert, so the test need not wait for the last one's grace period."""
    view = failing_view(status().database.leader, "repositories_repository", "/api/repositories", "api")
    with injected([full_disk("worker1"), view]) as results:
        assert late(results) == []
    wait_until_healthy(120)
    assert_traceback_is_two_commands_away(fab)


def assert_traceback_is_two_commands_away(fab):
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
