"""Turns facts into everything that the screen shows. No I/O."""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from bulkhead.config.inventory import Inventory
from bulkhead.status import (
    certificates,
    disks,
    hosts,
    logins,
    membership,
    operations,
    upgrade,
)
from bulkhead.status.audit import Audit, Finding
from bulkhead.status.host_facts import Facts
from bulkhead.status.report import View
from bulkhead.status.tiers.catalog import CATALOG, INTERNAL
from bulkhead.status.tiers.databases import fencing
from bulkhead.status.tiers.load_balancers import acme

# Codes of the findings that concern one application.
APPLICATION_CODES = re.compile(
    r"(pool|path|server|release|releases|deploy|queue|worker|task|scheduler|process|timer|cache)_.*"
    r"|(database|broker|uploads)_login_refused|.*endpoint_failing|(converge|settings)_pending|maintenance_mode"
    r"|database_(session_blocking|cleanup_pending)"
)
# Without a release, every request fails.
_OF_REQUESTS = re.compile(r"(pool|path)_.*|.*endpoint_failing")


def view(inventory: Inventory, facts: Facts) -> View:
    first = _view(inventory, facts)
    if not inventory.has_several:
        return first
    views = {inventory.application_name: first}
    shared = {pool.backend for pool in first.pools}
    scopes = {own.application_name: own for own in inventory.per_application}
    for name, own_facts in facts.additional.items():
        own = _view(scopes[name], own_facts)
        views[name] = replace(own, pools=tuple(pool for pool in own.pools if pool.backend not in shared))
    findings = _named({name: own.findings for name, own in views.items()})
    notices = _named({name: own.notices for name, own in views.items()})
    return replace(first, applications=views, findings=findings, notices=notices)


def _named(findings: Mapping[str, tuple[Finding, ...]]) -> tuple[Finding, ...]:
    """Those of each application with its name, and those of the cluster once."""
    merged: dict[tuple[str, ...], Finding] = {}
    for name, own in findings.items():
        for finding in own:
            if APPLICATION_CODES.fullmatch(finding.code):
                finding = replace(finding, what=f"{name}: {finding.what}")
            merged.setdefault((finding.code, finding.what), finding)
    return tuple(sorted(merged.values(), key=lambda finding: finding.rank))


def _view(inventory: Inventory, facts: Facts) -> View:
    audit = Audit(inventory, facts, back_ends=INTERNAL)
    # First, because an expired certificate or a rejected login causes many later findings.
    expiry = certificates.certificates(audit)
    public_certificates = acme.public_certificates(audit)
    logins.logins(audit)
    membership.membership(audit)
    hosts.missed_deploys(audit)
    # Findings keep this order, after those that affect clients.
    sections: dict[str, Any] = {
        "unreachable": hosts.unreachable(audit),
        "fenced": fencing.fenced(audit),
        "outdated": upgrade.outdated(audit),
        "operation": operations.operation(audit),
        "disks": disks.file_systems(audit),
    }
    for tier in CATALOG:
        sections |= tier.check(audit)
    if hosts.awaits_first_deploy(audit):
        audit.findings = [finding for finding in audit.findings if not _OF_REQUESTS.fullmatch(finding.code)]
    return View(
        environment=inventory.environment_name,
        sources=inventory.sources,
        host_count=len(facts.nodes),
        certificates=expiry,
        public_certificates=public_certificates,
        findings=audit.worst_first,
        notices=tuple(audit.notices),
        seconds=round(facts.seconds, 2),
        **sections,
    )
