"""Two faults deliver their alerts. molecule/monitors/tests/test_faults.py has all of them."""

from breaking import status, wait_well

from tests.alert_faults import failing_view, full_disk, injected, late


def test_failing_view_and_full_disk_deliver_their_alerts(fab):
    """Operations suppress neither alert, so the test need not wait for the last one's grace period."""
    view = failing_view(status().database.leader, "repositories_repository", "/api/repositories", "api")
    with injected([full_disk("worker1"), view]) as results:
        assert late(results) == []
    wait_well(fab, 120)
