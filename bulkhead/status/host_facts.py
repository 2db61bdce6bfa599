"""What the hosts report to `bulkhead status`. Each tier parses its own fields."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

from bulkhead.cluster import (
    archive,
    backups,
    busy,
    cloud_targets,
    disks,
    garage,
    haproxy,
    history,
    monitor_state,
    patroni,
    rabbitmq,
    valkey,
    volume_backups,
)
from bulkhead.config.fence import Fence, FencedHost
from bulkhead.node.filers.state import FilerState
from bulkhead.node.load_balancers.cloud_addresses import AddressState
from bulkhead.status.outside import AddressCheck

NOT_INSTALLED = "not installed"  # the state of a unit in probes/node.py


@dataclass(frozen=True)
class EtcdMember:
    id: int
    name: str  # empty until it has started
    address: str  # of its peer URL
    learner: bool = False


@dataclass(frozen=True)
class Etcd:
    healthy: bool
    is_leader: bool
    reason: str
    members: tuple[EtcdMember, ...] | None = None  # as this member knows them, including those that are down


@dataclass(frozen=True)
class Operations:
    """The running and the last operation, from etcd."""

    holder: str | None  # of the environment's lock: operator, operation and start time
    last: history.Operation | None
    again: str  # the command that finishes the last operation, if it was interrupted
    left: history.LastRollout | None = None  # by the last deploy or rollback
    in_rollout: bool = False  # a deploy or rollback is in progress
    restore: history.Operation | None = None  # an unfinished one, even if other operations have followed it
    restore_again: str = ""
    departures: Mapping[str, str] = field(default_factory=dict)  # see history.departures()


@dataclass(frozen=True)
class Blocker:
    """A database session that others wait for."""

    pid: int
    user: str
    program: str  # its application_name
    state: str
    command: str  # the first keyword of its last statement; the rest may have users' data
    seconds: int  # since its transaction started
    blocked: int  # sessions, also those that wait behind another
    tables: Sequence[str]  # that they wait for, as far as PostgreSQL reports them


@dataclass(frozen=True)
class PendingCleanup:
    """A row of the table `bulkhead_pending`."""

    description: str
    migration: str
    created: str


@dataclass(frozen=True)
class Activity:
    """In the application's database, on the primary."""

    blockers: tuple[Blocker, ...] = ()
    pending: tuple[PendingCleanup, ...] = ()


@dataclass(frozen=True)
class TimerState:
    waits: bool  # for its next due time
    runs: bool  # its command runs on this host
    last: Mapping[str, Any] | None  # what this host knows of the last run in the cluster


@dataclass(frozen=True)
class Release:
    """Releases on an application server or worker host, and the services that run them."""

    current: str | None
    previous: str | None
    running: Mapping[str, Mapping[str, str]]  # pool -> release -> systemd's state
    queues: Mapping[str, Mapping[str, str]] = field(default_factory=dict)  # the same for queues
    beat: Mapping[str, Mapping[str, str]] = field(default_factory=dict)  # and for the scheduler
    drained: Mapping[str, str] | None = None  # by whom and when, if background work was stopped
    status_texts: Mapping[str, str] = field(
        default_factory=dict
    )  # unit -> its last status message to systemd
    processes: Mapping[str, Mapping[str, str]] = field(default_factory=dict)  # for long-running commands
    singles: Mapping[str, Mapping[str, str]] = field(default_factory=dict)  # for singleton processes
    timers: Mapping[str, TimerState] = field(default_factory=dict)
    settings: Mapping[str, str] | None = None  # digests of those that were last deployed or converged
    description: Mapping[str, str] = field(default_factory=dict)  # digests of the converged fields
    behind: Mapping[str, Any] | None = None  # after a missed deploy: `release`, `changed` and `error`


@dataclass(frozen=True)
class Updates:
    reboot_reasons: Sequence[str] = ()
    lists_age_seconds: int | None = None  # of apt's list of the security archive; None: there is none
    packages: Sequence[str] | None = None  # that an upgrade would install; None: apt is running or has failed
    security: Sequence[str] | None = None  # those of them with a security fix
    error: str = ""


@dataclass(frozen=True)
class MemoryUse:
    """Without the page cache. For a service, the sizes are those of one instance."""

    host: str
    name: str  # `shop-web` for a service, `shop` for an application, `*` for all applications
    used_megabytes: int
    peak_megabytes: int
    limit_megabytes: int | None
    kills: int
    last_kill: int | None  # Unix time
    outside_ceiling: bool


@dataclass(frozen=True)
class HostFacts:
    """A host's report about itself. None: not collected, or unknown, with the reason in `unknown`."""

    host: str
    unreachable: str | None = None
    unknown: Mapping[str, str] = field(default_factory=dict)
    addresses: frozenset[str] | None = None
    failed_units: tuple[str, ...] | None = None
    services: Mapping[str, str] = field(default_factory=dict)
    haproxy: haproxy.Statistics | None = None
    alive: bool | None = None
    holds: tuple[str, ...] = ()
    given_up: tuple[str, ...] = ()
    patroni: patroni.PatroniState | None = None
    etcd: Etcd | None = None
    operations: Operations | None = None
    release: Release | None = None
    broker: rabbitmq.BrokerCluster | None = None  # this broker's view alone: see clusters()
    critical: frozenset[str] | None = None  # queues that would lose quorum without this broker
    metrics: rabbitmq.Metrics | None = None
    cache: valkey.CacheMember | None = None
    late: Mapping[str, float] = field(
        default_factory=dict
    )  # facts that timed out, and after how many seconds
    disks: tuple[disks.Disk, ...] = ()
    backups: backups.HostBackups | None = None
    volume_backups: Mapping[str, volume_backups.Volume] | None = None  # by id, of those that it backs up
    refused: Mapping[str, str] = field(default_factory=dict)  # logins of the application, and the reason
    busy: Mapping[str, busy.Busy] = field(default_factory=dict)  # pools with queued requests
    cloud: Mapping[str, AddressState] = field(default_factory=dict)  # by the address's name
    certificates: Mapping[str, str] = field(default_factory=dict)  # PEM text by file name
    version: str | None = None  # the digest of its installed programs
    fence: Fence | None = None  # its record of fenced hosts
    has_data: bool | None = None  # of PostgreSQL or etcd
    fenced: FencedHost | None = None  # then it counts as unreachable, whatever it reports
    updates: Updates | None = None
    traffic: Mapping[str, Mapping[str, Any]] | None = None  # by pool; see Window.summary()
    prometheus: monitor_state.Prometheus | None = None
    alertmanager: monitor_state.Alertmanager | None = None
    acme: Mapping[str, Mapping[str, Any]] = field(
        default_factory=dict
    )  # by name; see status/tiers/load_balancers/acme.py
    public_drained: bool = False  # a load balancer whose health URL fails on purpose
    firewall: bool | None = None  # collected only where the inventory enables it
    dns_failover: Mapping[str, Any] = field(default_factory=dict)  # see dns_records.reconcile()
    object_store: garage.GarageMember | None = None
    maintenance_mode: bool = False
    memory: tuple[MemoryUse, ...] = ()
    uploads_journal: bool | None = None  # collected only where the inventory enables it
    filer_pair: FilerState | None = None
    activity: Activity | None = None
    task_runs: tuple[tuple[float, str, str, bool], ...] = ()  # time, task, release, and whether it failed

    @property
    def outdated(self) -> bool:
        """Whether another version converged the host, so that it may lack services of this one."""
        return self.version not in (None, archive.digest())


@dataclass(frozen=True)
class Facts:
    seconds: float
    nodes: Mapping[str, HostFacts]
    responses: Mapping[str, AddressCheck]  # by the address's name
    targets: cloud_targets.Targets | None = None  # of a cloud's load balancer
    in_dns: frozenset[str] = frozenset()  # failing load balancers that clients may still resolve to
    additional: Mapping[str, Facts] = field(default_factory=dict)  # as each additional application sees them


def parse_etcd_members(members: Iterable[Mapping[str, Any]]) -> tuple[EtcdMember, ...]:
    """etcd omits fields that are empty or false."""
    return tuple(
        EtcdMember(
            id=int(member["ID"]),
            name=member.get("name", ""),
            address=urlsplit(member["peerURLs"][0]).hostname or "",
            learner=member.get("isLearner", False),
        )
        for member in members
    )
