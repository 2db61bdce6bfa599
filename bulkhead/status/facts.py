"""Facts about the cluster: one SSH command per host and one request per public address, all in parallel.

Any fact may be missing, because this also runs while parts of the cluster are down.
"""

from __future__ import annotations

import json
import re
import shlex
import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

from bulkhead import __version__
from bulkhead.cluster import (
    backups,
    busy,
    cloud_targets,
    disks,
    etcd,
    haproxy,
    history,
    lock,
    monitor_state,
    patroni,
    rabbitmq,
    valkey,
    volume_backups,
)
from bulkhead.cluster.connections import Connections
from bulkhead.config import fence
from bulkhead.config.fence import Fence, FencedHost
from bulkhead.config.inventory import Host, Inventory, VirtualAddress
from bulkhead.config.logins import operator_logins
from bulkhead.config.tiers import TIERS, VIP_UNITS
from bulkhead.errors import CommandError, Error, LateError, SettingsError, TimedOutError, UnreachableError
from bulkhead.node import probes
from bulkhead.node.load_balancers.cloud_addresses import Seen
from bulkhead.status import outside
from bulkhead.status.outside import Answer

HOSTS_TIMEOUT_SECONDS = 3.5
# The longer timeout: for a host that is connected but busy, and for all hosts if many are slow, because this
# machine is then the bottleneck. A slow result is better than a wrong one.
PATIENCE_SECONDS = 10.0
# The probe's share of that time, excluding its startup and the network.
PATIENT_PROBE_SECONDS = 8.0
# On a host under load, where the login and the probe's start take seconds too.
LOADED_PROBE_SECONDS = 5.0
# Public addresses are requested first: starting a probe on every host would inflate their response times.
AHEAD_SECONDS = 0.3

EVERYWHERE = ("units", "disks", "certificates", "version", "fence")
# By group: the facts to collect, and the services that must run.
PARTS = {tier.group: (tier.facts, tier.units) for tier in TIERS.values()}
# On databases, if the application's description asks for it.
PGBOUNCER = "pgbouncer.service"
# The logins of the application to check, by the group that it logs in to (probes/logins.py).
LOGINS = {tier.group: tier.login for tier in TIERS.values() if tier.login}
NOT_INSTALLED = "not installed"  # the state of a unit in probes/node.py
# The password of the brokers' monitoring user (role rabbitmq).
BROKER_LOGIN = "rabbitmq_operator_password"


@dataclass(frozen=True)
class EtcdMember:
    id: int
    name: str  # empty until it has started
    address: str  # of its peer URL
    learner: bool = False


@dataclass(frozen=True)
class Etcd:
    healthy: bool
    leads: bool
    reason: str
    members: tuple[EtcdMember, ...] | None = None  # as this member knows them, including those that are down
    needs_login: bool = True  # for its status. False: it lacks the security fixes of 3.5.28


@dataclass(frozen=True)
class Operations:
    """The running and the last operation, from etcd."""

    holder: str | None  # of the environment's lock: operator, operation and start time
    last: history.Operation | None
    again: str  # the command that finishes the last operation, if it was interrupted
    left: history.Left | None = None  # by the last deploy or rollback
    in_rollout: bool = False  # a deploy or rollback is in progress
    restore: history.Operation | None = None  # an unfinished one, even if other operations have followed it
    restore_again: str = ""
    departures: Mapping[str, str] = field(default_factory=dict)  # see history.departures()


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
    said: Mapping[str, str] = field(default_factory=dict)  # unit -> its last status message to systemd
    processes: Mapping[str, Mapping[str, str]] = field(default_factory=dict)  # for long-running commands
    singles: Mapping[str, Mapping[str, str]] = field(default_factory=dict)  # for singleton processes
    timers: Mapping[str, TimerState] = field(default_factory=dict)
    settings: Mapping[str, str] | None = None  # digests of those that were last deployed or converged
    description: Mapping[str, str] = field(default_factory=dict)  # digests of the converged fields


@dataclass(frozen=True)
class Updates:
    reboot_reasons: Sequence[str] = ()
    lists_age_seconds: int | None = None  # of apt's list of the security archive; None: there is none
    packages: Sequence[str] | None = None  # that an upgrade would install; None: apt is running or has failed
    security: Sequence[str] | None = None  # those of them with a security fix
    error: str = ""


@dataclass(frozen=True)
class Node:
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
    patroni: patroni.Node | None = None
    etcd: Etcd | None = None
    operations: Operations | None = None
    release: Release | None = None
    broker: rabbitmq.BrokerCluster | None = None  # this broker's view alone: see clusters()
    critical: frozenset[str] | None = None  # queues that would lose quorum without this broker
    metrics: rabbitmq.Metrics | None = None
    cache: valkey.Member | None = None
    late: Mapping[str, float] = field(
        default_factory=dict
    )  # facts that timed out, and after how many seconds
    disks: tuple[disks.Disk, ...] = ()
    backups: backups.Node | None = None
    volume_backups: Mapping[str, volume_backups.Volume] | None = None  # by id, of those that it backs up
    refused: Mapping[str, str] = field(default_factory=dict)  # logins of the application, and the reason
    busy: Mapping[str, busy.Busy] = field(default_factory=dict)  # pools with queued requests
    cloud: Mapping[str, Seen] = field(default_factory=dict)  # by the address's name
    certificates: Mapping[str, str] = field(default_factory=dict)  # PEM text by file name
    version: str | None = None  # of the Bulkhead that converged the host
    fence: Fence | None = None  # its record of fenced hosts
    has_data: bool | None = None  # of PostgreSQL or etcd
    fenced: FencedHost | None = None  # then it counts as unreachable, whatever it reports
    updates: Updates | None = None
    traffic: Mapping[str, Mapping[str, Any]] | None = None  # by pool; see Window.summary()
    prometheus: monitor_state.Prometheus | None = None
    alertmanager: monitor_state.Alertmanager | None = None
    acme: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)  # by name; see status/acme.py
    public_drained: bool = False  # a load balancer whose health URL fails on purpose
    firewall: bool | None = None  # collected only where the inventory enables it

    @property
    def outdated(self) -> bool:
        """Whether an older version converged the host, so that it may lack services of this one."""
        return self.version is not None and _ordered(self.version) < _ordered(__version__)


def _ordered(version: str) -> tuple[list[int], bool]:
    """Sorts versions. A development version comes before its release."""
    release, development, _ = version.partition(".dev")
    return [int(number) for number in re.findall(r"\d+", release)], not development


@dataclass(frozen=True)
class Facts:
    seconds: float
    nodes: Mapping[str, Node]
    answers: Mapping[str, Answer]  # by the address's name
    targets: cloud_targets.Targets | None = None  # of a cloud's load balancer


def gather(inventory: Inventory, connections: Connections) -> Facts:
    started = time.monotonic()
    responses: dict[str, Answer] = {}
    requests = [
        threading.Thread(target=_request_into, args=(responses, inventory, address), daemon=True)
        for address in inventory.public
    ]
    for thread in requests:
        thread.start()
    _join(requests, until=started + AHEAD_SECONDS)
    query = cloud_targets.Query(inventory)
    nodes = look(inventory, connections, list(inventory.everyone.values()), extra_parts=("updates",))
    _join(requests, until=started + HOSTS_TIMEOUT_SECONDS)
    timeout = Answer(None, round((time.monotonic() - started) * 1000), "timed out")
    targets = query.result(started + HOSTS_TIMEOUT_SECONDS - time.monotonic())
    return Facts(
        seconds=time.monotonic() - started,
        nodes=nodes,
        answers={address.name: responses.get(address.name, timeout) for address in inventory.public},
        targets=targets,
    )


def _join(threads: list[threading.Thread], *, until: float) -> None:
    for thread in threads:
        thread.join(max(0.0, until - time.monotonic()))


def look(
    inventory: Inventory,
    connections: Connections,
    hosts: list[Host],
    *,
    patient: bool = False,
    extra_parts: Sequence[str] = (),
) -> dict[str, Node]:
    """Facts of these hosts, by name. Operations set `patient` for longer timeouts: they act on the result,
    and must not mistake a busy host for a dead one."""
    outcomes = connections.each(
        hosts,
        lambda host: _probe(inventory, connections, host, patient, extra_parts),
        timeout_seconds=PATIENCE_SECONDS if patient else HOSTS_TIMEOUT_SECONDS,
        patience_seconds=PATIENCE_SECONDS,
    )
    nodes = {name: _as_node(name, node) for name, node in outcomes.items()}
    record = fence.newest(node.fence for node in nodes.values() if node.fence)
    for host in hosts:
        if fenced := record.of(host.node_address):
            has_data = nodes[host.name].has_data
            nodes[host.name] = Node(host.name, unreachable="it is fenced", has_data=has_data, fenced=fenced)
    return nodes


def _as_node(name: str, outcome: Node | Error) -> Node:
    if isinstance(outcome, SettingsError):
        raise outcome
    if isinstance(outcome, Error):
        late = {"host": outcome.seconds} if isinstance(outcome, LateError) else {}
        return Node(host=name, unreachable=" ".join(str(outcome.reason).split()), late=late)
    return outcome


def parts_of(inventory: Inventory, host: Host) -> tuple[list[str], list[str]]:
    """The facts to collect on a host, and the services that must run there."""
    parts: list[str] = list(EVERYWHERE)
    services: list[str] = []
    for group, (more_parts, more_services) in PARTS.items():
        if host in inventory.hosts(group):
            parts += more_parts
            services += more_services
    if host in inventory.hosts("load_balancers") and inventory.serves_own_addresses:
        parts.append("public_drained")
        services = [service for service in services if service not in VIP_UNITS]
    if host in inventory.hosts("load_balancers") and any(vip.in_cloud for vip in inventory.virtual_addresses):
        parts.append("cloud")
        services.append("bulkhead-cloud-addresses.service")
    if host.variables.get("firewall_enabled") is True:
        parts.append("firewall")
    if host in inventory.hosts("load_balancers") and host.variables.get("acme_enabled"):
        parts.append("acme")
    if host.name in volume_backups.hosts(inventory).values():
        parts.append("volume_backups")
    if host in inventory.hosts("databases") and inventory.application.get("pooling"):
        services.append(PGBOUNCER)
    return list(dict.fromkeys(parts)), list(dict.fromkeys(services))


def _probe(
    inventory: Inventory, connections: Connections, host: Host, patient: bool, extra_parts: Sequence[str]
) -> Node:
    parts, services = parts_of(inventory, host)
    parts += extra_parts
    settings: dict[str, Any] = {"parts": parts, "services": services, "node_address": host.node_address}
    if patient:
        settings["limit_seconds"] = PATIENT_PROBE_SECONDS
    else:
        settings["loaded_limit_seconds"] = LOADED_PROBE_SECONDS
    secrets: dict[str, object] = {}
    settings["disks"] = disks.places(inventory, host)
    if mounted := disks.mounted_volumes(inventory, host):
        settings["volumes"] = mounted
        parts.append("volumes")
    extra_probes = []
    if "busy" in parts:
        extra_probes.append("busy")
    if "release" in parts:
        settings["environment_file"] = f"/etc/{inventory.application.get('name', '')}/environment"
        parts += [login for group, login in LOGINS.items() if inventory.hosts(group)]
        extra_probes.append("logins")
    if "members" in parts:
        limits = [int(queue.get("time_limit_seconds", 0)) for queue in queues_of(inventory).values()]
        settings["virtual_host"] = inventory.application["name"]
        settings["queues"] = [*queues_of(inventory), rabbitmq.DEAD_LETTERS]
        settings["history"] = rabbitmq.history(limits)
        secrets[BROKER_LOGIN] = operator_logins(host, BROKER_LOGIN)
    if "operations" in parts:
        secrets[etcd.LOGIN] = operator_logins(host, etcd.LOGIN)
    command = f"python3 -IS - {shlex.quote(json.dumps(settings))}"
    program = probes.with_secrets("node", secrets, *extra_probes)
    try:
        result = connections.run(host, command, input=program, timeout_seconds=PATIENCE_SECONDS)
        return parse_node(host.name, json.loads(result.stdout))
    except TimedOutError:
        raise LateError(host.name, PATIENCE_SECONDS) from None
    except CommandError as error:
        lines = error.output.strip().splitlines() or ["no output"]
        raise UnreachableError(host.name, f"the status probe failed: {lines[-1]}") from None
    except ValueError as error:
        raise UnreachableError(host.name, f"the status probe's output cannot be parsed ({error})") from None


def queues_of(inventory: Inventory) -> Mapping[str, Mapping[str, Any]]:
    """The queues in the application's description."""
    queues: Mapping[str, Mapping[str, Any]] = inventory.application.get("queues") or {}
    return queues


def clusters(nodes: Iterable[Node]) -> list[rabbitmq.BrokerCluster]:
    """The cluster as each broker sees it, corrected by what each reports about its own replicas."""
    brokers = list(nodes)
    critical = {node.host: node.critical for node in brokers if node.critical is not None}
    return [rabbitmq.corrected(node.broker, critical) for node in brokers if node.broker is not None]


def seen_by_brokers(nodes: Iterable[Node]) -> rabbitmq.BrokerCluster | None:
    """The cluster as the best informed broker sees it. While a broker is frozen, the management APIs of all
    others hang on it (20 s and more); then this uses each broker's own metrics."""
    brokers = list(nodes)
    best = rabbitmq.best(clusters(brokers))
    metrics = rabbitmq.from_metrics({node.host: node.metrics for node in brokers if node.metrics is not None})
    if best is not None and best.queues is not None:
        return rabbitmq.with_depths(best, metrics)
    return metrics


def parse_node(name: str, raw: Mapping[str, Any]) -> Node:
    """A host's facts from the probe's output."""
    unknown: dict[str, str] = dict(raw["errors"])

    def part(key: str, parse: Any) -> Any:
        if key not in raw["parts"]:
            return None
        try:
            return parse(raw["parts"][key])
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            unknown[key] = f"the response cannot be parsed ({type(error).__name__}: {error})"
            return None

    units = part("units", lambda data: (tuple(data["failed"]), dict(data["services"])))
    statistics = part("haproxy", _statistics)
    file_systems, volumes = (part(name, disks.parse) or () for name in ("disks", "volumes"))
    return Node(
        host=name,
        addresses=part("addresses", frozenset),
        refused={
            login: raw["parts"][login] for login in LOGINS.values() if raw["parts"].get(login) is not None
        },
        disks=tuple({disk.path: disk for disk in (*file_systems, *volumes)}.values()),
        failed_units=units[0] if units else None,
        services=units[1] if units else {},
        haproxy=statistics,
        alive=part("alive", lambda code: code == 200) if "alive" not in unknown else False,
        public_drained=bool(part("public_drained", bool)),
        holds=part("holds", tuple) or (),
        given_up=part("given_up", tuple) or (),
        cloud=part("cloud", cloud_of) or {},
        patroni=part("patroni", lambda data: patroni.parse(**data)),
        etcd=part("etcd", lambda report: _etcd(report, part("etcd_members", parse_etcd_members))),
        backups=part("backups", backups.parse),
        volume_backups=part(
            "volume_backups", lambda data: None if data is None else volume_backups.parse(data)
        ),
        operations=part("operations", _operations),
        release=part("release", _release),
        busy=part("busy", busy.parse) or {},
        broker=part("members", lambda nodes: rabbitmq.parse(name, nodes, raw["parts"].get("queues"))),
        critical=part("critical", frozenset),
        metrics=part("metrics", rabbitmq.parse_metrics),
        cache=part("cache", valkey.parse),
        certificates=part("certificates", dict) or {},
        acme=part("acme", dict) or {},
        fence=part("fence", lambda reported: fence.parse(reported["record"])),
        has_data=part("fence", lambda reported: bool(reported["has_data"])),
        updates=part("updates", lambda report: Updates(**report)),
        traffic=part("traffic", dict),
        prometheus=part("prometheus", monitor_state.parse_prometheus),
        alertmanager=part("alertmanager", monitor_state.parse_alertmanager),
        firewall=part("firewall", bool),
        version=raw["parts"].get("version"),
        unknown=unknown,
        late=dict(raw.get("late", {})),
    )


def cloud_of(found: Mapping[str, Mapping[str, Any]]) -> Mapping[str, Seen]:
    """Where the cloud routes each address, by its name."""
    return {name: Seen(**route) for name, route in found.items()}


def _statistics(output: Mapping[str, str]) -> haproxy.Statistics:
    statistics = haproxy.parse(output["show info"], output["show stat"], output["show servers state"])
    if not statistics.backends:
        raise ValueError("it lists no servers")
    return statistics


def _etcd(report: Mapping[str, Any], members: tuple[EtcdMember, ...] | None) -> Etcd:
    health = report["health"]
    return Etcd(
        healthy=str(health.get("health")).lower() == "true",
        leads=bool(report["leads"]),
        reason=str(health.get("reason", "")),
        members=members,
        needs_login=bool(report.get("needs_login", True)),
    )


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


def _operations(report: Mapping[str, Any]) -> Operations:
    held = lock.parse(report["lock"])
    # From etcd: [revision, entries], oldest first, starting with the last deploy or rollback.
    operations = [entries for _, entries in report["operations"]]
    last = operations[-1] if operations else None
    running = held is not None and last is not None and held.revision == report["operations"][-1][0]
    restore = history.open_restore(operations)
    return Operations(
        restore=history.operation(restore, running=running and restore is last) if restore else None,
        restore_again=history.again(restore) if restore else "",
        holder=str(held.holder) if held else None,
        last=history.operation(last, running=running) if last else None,
        again=history.again(last) if last else "",
        left=history.left_by(operations),
        departures=history.departures(operations),
        in_rollout=running and last is not None and last[0]["operation"] in history.ROLLOUTS,
    )


def _release(report: Mapping[str, Any]) -> Release:
    return Release(
        current=report["current"],
        previous=report["previous"],
        running=_running(report["pools"]),
        queues=_running(report.get("queues", {})),
        beat=_running(report.get("beat", {})),
        processes=_running(report.get("processes", {})),
        singles=_running(report.get("singles", {})),
        timers={name: TimerState(**timer) for name, timer in report.get("timers", {}).items()},
        drained=report.get("drained"),
        said=dict(report.get("said", {})),
        settings=report.get("settings", {}).get("applied"),
        description=report.get("description", {}),
    )


def _running(services: Mapping[str, Any]) -> dict[str, dict[str, str]]:
    return {name: dict(entry["running"]) for name, entry in services.items()}


def _request_into(responses: dict[str, Answer], inventory: Inventory, address: VirtualAddress) -> None:
    responses[address.name] = outside.ask(inventory, address)
