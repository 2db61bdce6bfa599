"""`status` reports a task whose last runs have all failed in the live release."""

from dataclasses import replace

import pytest
from cluster_fakes import TIERS, facts, inventory

from bulkhead.status.view import view


@pytest.mark.parametrize(
    ("first", "second", "is_live", "is_reported"),
    [
        ("F.F.F.", ".F.F..", True, True),
        ("SF.F.F", "..F.F.", True, True),
        ("FFFF..", "......", True, False),
        ("FFFFF.", ".....S", True, False),
        ("FFFFFF", "......", False, False),  # after a rollback
    ],
)
def test_runs_of_all_hosts_count_in_their_order(first, second, is_live, is_reported):
    nodes = {}
    for host, outcomes in (("worker1", first), ("worker2", second)):
        node = facts(TIERS).nodes[host]
        release = node.release.current if is_live else "other"
        runs = (
            (at, "mail", release, outcome == "F") for at, outcome in enumerate(outcomes) if outcome != "."
        )
        nodes[host] = replace(node, task_runs=tuple(runs))
    report = view(inventory(TIERS), facts(TIERS, **nodes))
    assert ("task_failing" in {finding.code for finding in report.findings}) == is_reported
