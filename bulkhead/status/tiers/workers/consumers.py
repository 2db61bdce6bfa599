"""Worker hosts: their consumers, whether they are drained, and which one holds the scheduler's lease."""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from bulkhead.config.description.background import needs_workers
from bulkhead.status import operations
from bulkhead.status.audit import UNKNOWN, Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts, Release
from bulkhead.status.tiers.brokers.facts import queues_of

RUNNING = "active/running"
# The scheduler's status messages to systemd (docs/workers.md).
HOLDS = re.compile(r"holds the lease(?: with token (\d+))?")
STANDS_BY = re.compile(r"standby: (\S+) holds the lease")
NO_BROKER = "no broker"


@dataclass(frozen=True)
class Worker:
    host: str
    current: str | None
    queues: Mapping[str, Mapping[str, str]]  # queue -> release that runs -> systemd's state
    drained: Mapping[str, str] | None
    scheduler: str  # its status message
    is_healthy: bool


def workers(audit: Audit) -> tuple[Worker, ...]:
    rows = []
    for node in audit.reached("workers"):
        release = node.release
        if release is None:
            audit.no_releases(node, "workers")
            continue
        finding_count = len(audit.findings)
        _check_worker(audit, node, release)
        rows.append(
            Worker(
                host=node.host,
                current=release.current,
                queues=release.queues,
                drained=release.drained,
                scheduler=_scheduler(audit, release),
                is_healthy=len(audit.findings) == finding_count,
            )
        )
    return tuple(rows)


def _check_worker(audit: Audit, node: HostFacts, release: Release) -> None:
    if release.drained is not None:
        audit.report(
            Code.worker_drained,
            node.host,
            f"{node.host} is drained (by {release.drained.get('by', UNKNOWN)}, "
            f"{release.drained.get('at', UNKNOWN)})",
            audit.command_line("undrain", node.host),
        )
        return
    if not needs_workers(audit.inventory.application):
        return  # a deploy skips them
    servers = {host.release.current for host in audit.reached("app_servers") if host.release is not None}
    if release.current is None:
        # Otherwise hosts.releases() reports it: no host has a release, or this is an application server too.
        if servers != {None} and node not in audit.nodes("app_servers"):
            message = f"{node.host} has no release"
            audit.report(Code.worker_release_missing, node.host, message, audit.command_line("deploy"))
        return
    if servers and release.current not in servers and operations.open_rollout(audit) is None:
        message = f"{node.host} does not run the release of the application servers"
        audit.report(Code.worker_release_mismatch, node.host, message, audit.command_line("deploy"))
    expected = {name: release.queues.get(name, {}) for name in queues_of(audit.inventory)}
    for name, running in expected.items():
        unit = f"{audit.application}-queue-{name}@{release.current}.service"
        if running.get(release.current) != RUNNING:
            state = running.get(release.current)
            # The journal of a manually stopped worker explains nothing, so suggest starting it.
            hint = audit.journal(node.host, unit) if state else audit.command_line("undrain", node.host)
            message = f"{node.host}: the worker of queue {name} is {state or 'stopped'}"
            audit.report(Code.worker_down, node.host, message, hint)
        elif release.status_texts.get(unit, "").startswith(NO_BROKER) and "broker_login" not in node.refused:
            message = f"{node.host}: the worker of queue {name} is not connected to a broker"
            audit.report(Code.worker_disconnected, node.host, message, audit.journal(node.host, unit))
    unit = f"{audit.application}-beat@{release.current}.service"
    if audit.inventory.application.get("beat") and RUNNING not in release.beat.get("beat", {}).values():
        message = f"{node.host}: the scheduler is not running"
        audit.report(Code.scheduler_down, node.host, message, audit.journal(node.host, unit))


def _scheduler(audit: Audit, release: Release) -> str:
    """The scheduler's status message. During a deploy its release may differ from the workers'."""
    messages = [
        text for unit, text in release.status_texts.items() if unit.startswith(f"{audit.application}-beat@")
    ]
    return next(filter(HOLDS.match, messages), "".join(messages[:1]))


def scheduler(audit: Audit) -> str | None:
    """The host of the active scheduler, as it reports or, if it is unreachable, as the standbys report."""
    if not audit.inventory.application.get("beat") or not audit.nodes("workers"):
        return None
    messages = {
        node.host: _scheduler(audit, node.release)
        for node in audit.reached("workers")
        if node.release is not None
    }
    holders = {host: HOLDS.match(text) for host, text in messages.items()}
    # A frozen scheduler that resumes still reports its old lease: the higher token wins.
    leases = sorted((int(match[1] or 0), host) for host, match in holders.items() if match)
    if leases:
        return leases[-1][1]
    reported = [match[1] for text in messages.values() if (match := STANDS_BY.match(text))]
    if reported:
        return reported[0]
    # A scheduler that reports nothing may hold the lease.
    all_reported = len(messages) == len(audit.nodes("workers"))
    if (all_reported and any(_has_release(audit))) or any(messages.values()):
        host = next(iter(messages))
        unit = f"'{audit.application}-beat@*'"
        message = "no scheduler is active: scheduled jobs do not run"
        audit.report(Code.scheduler_inactive, audit.environment, message, audit.journal(host, unit))
    return None


def _has_release(audit: Audit) -> list[bool]:
    nodes = audit.reached("workers")
    return [node.release is not None and node.release.current is not None for node in nodes]
