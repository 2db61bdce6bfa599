"""Everything that the screen and `--json` show."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from typing import Any

from bulkhead.cluster.busy import Busy
from bulkhead.cluster.cloud_model import Target
from bulkhead.status import (
    certificates,
    disks,
    hosts,
    pools,
    volume_backups,
)
from bulkhead.status.audit import Finding
from bulkhead.status.host_facts import Blocker, MemoryUse, PendingCleanup, Updates
from bulkhead.status.tiers.app_servers.traffic import PoolTraffic
from bulkhead.status.tiers.brokers import members as brokers
from bulkhead.status.tiers.brokers import queues
from bulkhead.status.tiers.databases import backups, members
from bulkhead.status.tiers.load_balancers import acme, addresses
from bulkhead.status.tiers.workers import background, consumers

HEALTHY, DEGRADED, OUTAGE = 0, 5, 6
# Fields of View that concern one application.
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
    "blockers",
    "pending_cleanup",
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
class Cache:
    name: str
    role: str
    state: str
    memory_bytes: int | None
    memory_limit_bytes: int | None
    is_healthy: bool


@dataclass(frozen=True)
class ObjectStore:
    name: str
    state: str
    free_bytes: int | None
    is_healthy: bool


@dataclass(frozen=True)
class Filer:
    """A host of a pair."""

    name: str
    volume: str
    role: str
    state: str
    is_healthy: bool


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
    caches: tuple[Cache, ...] = ()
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
    object_stores: tuple[ObjectStore, ...] = ()
    applications: Mapping[str, View] = field(default_factory=dict)  # by name, if the cluster has several
    memory: tuple[MemoryUse, ...] = ()
    filers: tuple[Filer, ...] = ()
    blockers: tuple[Blocker, ...] = ()
    pending_cleanup: tuple[PendingCleanup, ...] = ()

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
