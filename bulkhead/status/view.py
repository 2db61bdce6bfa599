"""Turns facts into everything that the screen shows. No I/O."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from bulkhead.cluster.busy import Busy
from bulkhead.cluster.cloud_model import Target
from bulkhead.config.inventory import Inventory
from bulkhead.status import (
    certificates,
    disks,
    hosts,
    logins,
    membership,
    operations,
    pools,
    upgrade,
    volume_backups,
)
from bulkhead.status.host_facts import Facts, MemoryUse, Updates
from bulkhead.status.judge import Finding, Judge
from bulkhead.status.tiers import caches, object_stores
from bulkhead.status.tiers.app_servers.traffic import PoolTraffic
from bulkhead.status.tiers.brokers import members as brokers
from bulkhead.status.tiers.brokers import queues
from bulkhead.status.tiers.catalog import CATALOG, INTERNAL
from bulkhead.status.tiers.databases import backups, fencing, members
from bulkhead.status.tiers.load_balancers import acme, addresses
from bulkhead.status.tiers.workers import background, consumers

HEALTHY, DEGRADED, OUTAGE = 0, 5, 6
# Fields of View, and codes of findings, that concern one application.
OF_APPLICATION = (
    "addresses",
    "pools",
    "traffic",
    "busy",
    "releases",
    "queues",
    "workers",
    "scheduler",
    "processes",
    "timers",
    "caches",
)
APPLICATION_CODES = re.compile(
    r"(pool|path|server|release|releases|deploy|queue|worker|scheduler|process|timer|cache)_.*"
    r"|(database|broker|uploads)_login_refused|.*endpoint_failing|(converge|settings)_pending|maintenance_mode"
)
# The released names of fields in `--json`.
JSON_NAMES = {"is_healthy": "well", "verified": "proven"}


def as_json(screen: Any) -> dict[str, Any]:
    return asdict(
        screen, dict_factory=lambda fields: {JSON_NAMES.get(name, name): value for name, value in fields}
    )


def exit_code_of(findings: tuple[Finding, ...]) -> int:
    if any(finding.outage for finding in findings):
        return OUTAGE
    return DEGRADED if findings else HEALTHY


@dataclass(frozen=True)
class View:
    environment: str
    sources: str
    host_count: int
    unreachable: Mapping[str, str]
    operation: str | None
    load_balancers: tuple[str, ...]
    app_servers: tuple[str, ...]
    addresses: tuple[addresses.Address, ...]
    pools: tuple[pools.Pool, ...]
    database: members.Database | None
    brokers: tuple[brokers.Broker, ...]
    queues: tuple[queues.Queue, ...]
    workers: tuple[consumers.Worker, ...]
    scheduler: str | None
    releases: tuple[hosts.Releases, ...]
    failed_units: Mapping[str, tuple[str, ...]]
    findings: tuple[Finding, ...]
    seconds: float
    busy: Mapping[str, Busy] = field(default_factory=dict)
    disks: tuple[disks.Row, ...] = ()
    processes: tuple[background.Process, ...] = ()
    timers: tuple[background.Timer, ...] = ()
    caches: tuple[caches.Cache, ...] = ()
    backups: tuple[backups.Backups, ...] = ()
    volume_backups: tuple[volume_backups.VolumeBackups, ...] = ()
    certificates: tuple[certificates.Certificate, ...] = ()
    outdated: tuple[str, ...] = ()
    fenced: tuple[str, ...] = ()
    updates: Mapping[str, Updates] = field(default_factory=dict)
    notices: tuple[Finding, ...] = ()
    targets: tuple[Target, ...] = ()
    traffic: tuple[PoolTraffic, ...] = ()
    public_certificates: tuple[acme.PublicCertificate, ...] = ()
    object_stores: tuple[object_stores.ObjectStore, ...] = ()
    applications: Mapping[str, View] = field(default_factory=dict)  # by name, if the cluster has several
    memory: tuple[MemoryUse, ...] = ()

    @property
    def exit_code(self) -> int:
        return exit_code_of(self.findings)

    def data(self) -> dict[str, Any]:
        """For `--json`."""
        findings = [finding.data() for finding in self.findings]
        notices = [notice.data() for notice in self.notices]
        data = {**as_json(self), "findings": findings, "notices": notices, "exit_code": self.exit_code}
        if applications := data.pop("applications"):
            data["applications"] = {
                name: {key: own[key] for key in OF_APPLICATION} for name, own in applications.items()
            }
        return data


def view(inventory: Inventory, facts: Facts) -> View:
    first = _view(inventory, facts)
    if not inventory.has_several:
        return first
    views = {inventory.application_name: first}
    shared = {pool.backend for pool in first.pools}
    for name, own_facts in facts.additional.items():
        own = _view(inventory.for_application(name), own_facts)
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
    judge = Judge(inventory, facts, back_ends=INTERNAL)
    # First, because an expired certificate or a rejected login causes many later findings.
    expiry = certificates.certificates(judge)
    public_certificates = acme.public_certificates(judge)
    logins.logins(judge)
    membership.membership(judge)
    hosts.missed_deploys(judge)
    # Findings keep this order, after those that affect clients.
    sections: dict[str, Any] = {
        "unreachable": hosts.unreachable(judge),
        "fenced": fencing.fenced(judge),
        "outdated": upgrade.outdated(judge),
        "operation": operations.operation(judge),
        "disks": disks.file_systems(judge),
    }
    for tier in CATALOG:
        sections |= tier.check(judge)
    return View(
        environment=inventory.environment_name,
        sources=inventory.sources,
        host_count=len(facts.nodes),
        certificates=expiry,
        public_certificates=public_certificates,
        findings=judge.worst_first,
        notices=tuple(judge.notices),
        seconds=round(facts.seconds, 2),
        **sections,
    )
