"""Long-running and scheduled commands: where they run, and the result of the last run."""

import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from bulkhead.config.description.background import services_of
from bulkhead.node.application.process import RUNS
from bulkhead.status.audit import UNKNOWN, Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts, Release
from bulkhead.status.tiers.workers.consumers import RUNNING

ABSENT = "absent"  # the service has not been converged to the host


@dataclass(frozen=True)
class Process:
    name: str
    hosts: tuple[str, ...]  # where it runs
    single: bool
    is_healthy: bool


@dataclass(frozen=True)
class Timer:
    name: str
    last: str  # time, host and result of the last run
    is_healthy: bool


def processes(audit: Audit) -> tuple[Process, ...]:
    """Adds a finding for each host that lacks a process, and for each singleton that runs nowhere."""
    services = services_of(audit.inventory.application)
    nodes = list(_active_workers(audit))
    rows = []
    for name in services["processes"]:
        states = {node.host: _state(release.processes.get(name)) for node, release in nodes}
        hosts = tuple(host for host, state in states.items() if state == RUNNING)
        rows.append(Process(name, hosts, False, _check_states(audit, name, states)))
    for name in services["singles"]:
        unit = f"{audit.application}-process-{name}@"
        healthy = _check_states(
            audit, name, {node.host: _state(release.singles.get(name)) for node, release in nodes}
        )
        hosts = tuple(
            node.host
            for node, release in nodes
            if any(
                text == RUNS for instance, text in release.status_texts.items() if instance.startswith(unit)
            )
        )
        # It may be running on an unreachable host.
        if healthy and not hosts and len(nodes) == len(audit.nodes("workers")):
            message = f"process {name} is not running on any host"
            audit.report(Code.process_inactive, name, message, audit.journal(nodes[0][0].host, f"'{unit}*'"))
        rows.append(Process(name, hosts, True, healthy and bool(hosts)))
    return tuple(rows)


def _active_workers(audit: Audit) -> Iterator[tuple[HostFacts, Release]]:
    """Worker hosts that should run every service. Drained hosts and those without a release are already
    reported."""
    for node in audit.reached("workers"):
        if node.release and node.release.current and node.release.drained is None:
            yield node, node.release


def _state(running: Mapping[str, str] | None) -> str:
    """systemd's state in any release: during a deploy, singletons stay on the previous one."""
    if running is None:
        return ABSENT
    return RUNNING if RUNNING in running.values() else next(iter(running.values()), "")


def _check_states(audit: Audit, name: str, states: Mapping[str, str]) -> bool:
    """Whether all hosts have the service."""
    for host, state in states.items():
        if state == ABSENT:
            message = f"process {name} is not installed on {host} yet"
            audit.report(Code.process_not_installed, host, message, audit.converge("workers"))
        elif state != RUNNING:
            # The journal of a manually stopped process explains nothing, so suggest starting it.
            journal = audit.journal(host, f"'{audit.application}-process-{name}@*'")
            message = f"{host}: process {name} is {state or 'stopped'}"
            audit.report(
                Code.process_down, host, message, journal if state else audit.command_line("undrain", host)
            )
    return set(states.values()) == {RUNNING}


def timers(audit: Audit) -> tuple[Timer, ...]:
    """Reports interrupted runs and stopped timers. A failed run is a failed unit (hosts.py)."""
    rows = []
    nodes = list(_active_workers(audit))
    for name in audit.inventory.application.get("timers") or {}:
        finding_count = len(audit.findings)
        known = {node.host: release.timers[name] for node, release in nodes if name in release.timers}
        for host in [host for host, timer in known.items() if not timer.waits]:
            unit = f"{audit.application}-timer-{name}.timer"
            message = f"{host}: timer {name} is stopped"
            audit.report(Code.timer_stopped, host, message, audit.on(host, f"sudo systemctl start {unit}"))
        runs = [timer.last for timer in known.values() if timer.last]
        # The host that ran it is the first to know the result.
        last = max(runs, key=lambda run: (run["due"], "said" in run), default=None)
        runs_now = last is not None and last["host"] in known and known[last["host"]].runs
        if last and "said" not in last and not runs_now and last["host"] in known:
            unit = f"{audit.application}-timer-{name}"
            message = f"timer {name}: its run of {_minute(last['due'])} on {last['host']} was interrupted"
            audit.report(Code.timer_interrupted, name, message, audit.journal(last["host"], unit))
        healthy = len(audit.findings) == finding_count and not (last or {}).get("code")
        rows.append(Timer(name, _describe_run(last, runs_now=runs_now), healthy))
    return tuple(rows)


def _describe_run(last: Mapping[str, Any] | None, *, runs_now: bool) -> str:
    if last is None:
        return "no run yet"
    result = f"{last['said']} after {last['seconds']:g} s" if "said" in last else UNKNOWN
    return f"{_minute(last['due'])} on {last['host']}: {'runs now' if runs_now else result}"


def _minute(seconds: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(seconds))
