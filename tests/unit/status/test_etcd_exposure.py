"""Debian's etcd is a notice on hosts that also run the application."""

from dataclasses import replace

import pytest
from cluster_fakes import HOSTS, facts, inventory

from bulkhead.status.host_facts import Etcd
from bulkhead.status.judge import Judge
from bulkhead.status.tiers.databases.members import database


@pytest.mark.parametrize(
    ("app_server", "needs_login", "expected"),
    [("db2", False, [("etcd_exposed", "notice", "db2")]), ("db2", True, []), ("app1", False, [])],
)
def test_unfixed_etcd_beside_the_application(
    app_server: str, needs_login: bool, expected: list[tuple[str, str, str]]
) -> None:
    etcd = Etcd(healthy=True, leads=False, reason="", needs_login=needs_login)
    nodes = {name: replace(facts().nodes[name], etcd=etcd) for name in HOSTS["databases"]}
    judge = Judge(inventory({**HOSTS, "app_servers": [app_server]}), facts(**nodes))
    database(judge)
    reported = [*judge.findings, *judge.notices]
    assert [(finding.code, finding.severity, finding.subject) for finding in reported] == expected
