"""The screen shows dead hosts first, and folds their symptoms."""

from rich.console import Console

from bulkhead.status.audit import Finding
from bulkhead.status.codes import Code
from bulkhead.status.render import verdict


def shown(*findings):
    console = Console(width=80, color_system=None)
    with console.capture() as capture:
        console.print(verdict(tuple(Finding.of(code, host, code.name, "HINT") for code, host in findings)))
    return [line.rstrip() for line in capture.get().strip().splitlines()]


def test_lost_quorum_comes_before_its_symptoms_and_remedies():
    assert shown(
        (Code.pool_down, "web"),
        (Code.postgres_promotion_possible, "host3"),
        (Code.host_unreachable, "host1"),
        (Code.etcd_no_quorum, "production"),
    ) == [
        "3 PROBLEMS, CLIENTS AFFECTED",
        *(" ! host_unreachable", "   HINT", " ! etcd_no_quorum", "   HINT"),
        *("   Likely symptoms:", "   !! pool_down"),
        *("!! postgres_promotion_possible", "   HINT"),
    ]


def test_one_dead_host_explains_only_its_own_findings():
    dead = (Code.host_unreachable, "host1")
    assert shown(dead, (Code.backup_failed, "host1")).count("   HINT") == 1
    assert shown(dead, (Code.backup_failed, "host2"), (Code.pool_down, "web")).count("   HINT") == 3


def test_broken_etcd_on_a_live_host_keeps_its_command():
    lost = (Code.host_unreachable, "host1"), (Code.etcd_no_quorum, "production")
    assert shown(*lost, (Code.etcd_unhealthy, "host2"))[-2:] == [" ! etcd_unhealthy", "   HINT"]
