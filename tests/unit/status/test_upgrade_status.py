"""`bulkhead status` on hosts that another version converged."""

from dataclasses import replace

import pytest
from cluster_fakes import TIERS, facts, tiers

from bulkhead.cluster import archive
from bulkhead.status.host_facts import Facts
from bulkhead.status.report import DEGRADED
from bulkhead.status.view import view

OTHER = "0123456789abcdef"


def cluster(version: str, request_queue: str = "active") -> Facts:
    nodes = {name: replace(node, version=version) for name, node in facts(TIERS).nodes.items()}
    services = dict.fromkeys(("request-buffer.service", "request-queue.service"), request_queue)
    servers = {name: replace(nodes[name], services=services) for name in TIERS["app_servers"]}
    return facts(TIERS, **nodes | servers)


@pytest.mark.parametrize("version", ["", OTHER])
def test_outdated_cluster_has_one_finding(version: str) -> None:
    report = view(tiers(), cluster(version, "not installed"))
    assert [finding.hint for finding in report.findings] == ["bulkhead converge"]
    assert report.exit_code == DEGRADED
    assert report.outdated == tuple(tiers().everyone)


def test_no_converge_is_due_with_this_digest() -> None:
    assert not view(tiers(), cluster(archive.digest())).findings


def test_real_problems_are_still_reported() -> None:
    assert len(view(tiers(), cluster(OTHER, "inactive")).findings) == 3
    assert len(view(tiers(), cluster(archive.digest(), "not installed")).findings) == 2
