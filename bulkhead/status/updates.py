"""Pending security updates and reboots. They are notices: the cluster is healthy with them."""

from collections.abc import Mapping

from bulkhead.config.problem import listed
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import Updates

# Debian signs the security archive's index for a week, and hosts refresh it daily (role base).
STALE_DAYS = 7


def updates(audit: Audit) -> Mapping[str, Updates]:
    """The reports by host. Adds one notice for all hosts with the same cause."""
    reports = {name: node.updates for name, node in audit.facts.nodes.items() if node.updates}
    if hosts := [name for name, report in reports.items() if report.security]:
        packages = sorted({package for name in hosts for package in reports[name].security or ()})
        message = f"security updates are pending on {listed(hosts)}: {listed(packages)}"
        audit.report(Code.security_updates_pending, hosts, message, _patch(hosts))
    if hosts := [name for name, report in reports.items() if report.reboot_reasons]:
        reasons = dict.fromkeys(reason for name in hosts for reason in reports[name].reboot_reasons)
        message = f"a reboot is pending on {listed(hosts)}: {'; '.join(reasons)}"
        audit.report(Code.reboot_pending, hosts, message, _patch(hosts))
    if hosts := [name for name, report in reports.items() if _is_stale(report)]:
        message = (
            f"apt's list of security updates is missing or older than {STALE_DAYS} d on {listed(hosts)}, "
            "so more may be pending"
        )
        audit.report(Code.package_lists_stale, hosts, message, _patch(hosts))
    if hosts := [name for name, report in reports.items() if report.error]:
        message = f"pending updates are unknown on {listed(hosts)}: {reports[hosts[0]].error}"
        hint = audit.on(hosts[0], "sudo apt-get --simulate upgrade")
        audit.report(Code.update_check_failed, hosts, message, hint)
    if hosts := [name for name, report in reports.items() if report.security is None and not report.error]:
        message = f"apt is still checking for updates on {listed(hosts)}"
        audit.report(Code.update_check_running, hosts, message, "bulkhead status")
    return reports


def _is_stale(report: Updates) -> bool:
    return report.lists_age_seconds is None or report.lists_age_seconds > STALE_DAYS * 86400


def _patch(hosts: list[str]) -> str:
    return f"bulkhead patch {hosts[0]}" if len(hosts) == 1 else "bulkhead patch"
