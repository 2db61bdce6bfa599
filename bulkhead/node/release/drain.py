"""Stops the background work of this host until `release undrain`."""

from __future__ import annotations

import json
import time
from collections.abc import Mapping, Sequence

from bulkhead.node.errors import Refusal
from bulkhead.node.files import replace, sync_directory
from bulkhead.node.release import host, instances, marks, services, systemd, timers
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.release.services import Service
from bulkhead.node.release.timers import Timer

MARGIN_SECONDS = 60  # systemd kills a service at its own deadline


def drain(node: ApplicationHost, who: str) -> None:
    """Each queue has its own deadline: tasks that have not finished by then are interrupted."""
    if not any(service.drains for service in node.services) and not node.timers:
        raise Refusal("this host has no queue, scheduler, process or timer, so there is nothing to drain")
    # The mark comes first, so that nothing starts them again during the drain.
    if not node.drained:
        mark({"by": who, "at": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())})
    stopping = {service.unit(release): service for service, release in host.running(node) if service.drains}
    busy = timers.running(node.timers)
    if not stopping and not busy:
        print("drained: nothing was running", flush=True)
        return
    started = time.monotonic()
    if stopping:
        stop(stopping, started)
    # Running timers are not stopped: another host would not repeat them.
    wait_for_runs(busy, started)


def stop(stopping: Mapping[str, Service], started: float) -> None:
    systemd.systemctl("stop", "--no-block", *stopping)
    waiting = dict(stopping)
    while waiting:
        properties = systemd.shown(waiting, "ActiveState", "Result")
        for unit, service in list(waiting.items()):
            if properties[unit]["ActiveState"] in ("inactive", "failed"):
                del waiting[unit]
                outcome = describe_result(properties[unit]["Result"], service)
                print(f"{unit}: {outcome} after {time.monotonic() - started:.0f} s", flush=True)
            elif time.monotonic() - started > service.drain_deadline_seconds + MARGIN_SECONDS:
                raise Refusal(
                    f"{unit} did not stop at its deadline; see: systemctl status {unit}. "
                    "The host stays drained"
                )
        time.sleep(systemd.POLL_SECONDS)  # polling interval
    # One that was killed at its deadline has not failed.
    systemd.systemctl("reset-failed", *stopping, check=False)


def wait_for_runs(busy: Sequence[Timer], started: float) -> None:
    """Waits for running timers. Each is bounded by its time limit."""
    waiting = list(busy)
    while waiting:
        still_running = timers.running(waiting)
        for timer in waiting:
            if timer not in still_running:
                print(f"{timer.service}: finished after {time.monotonic() - started:.0f} s", flush=True)
            elif time.monotonic() - started > timer.timeout_seconds + MARGIN_SECONDS:
                raise Refusal(
                    f"{timer.service} did not stop at its time limit; see: systemctl status {timer.service}. "
                    "The host stays drained"
                )
        waiting = still_running
        if waiting:
            time.sleep(systemd.POLL_SECONDS)  # polling interval


def describe_result(result: str, service: Service) -> str:
    if result == "timeout":
        tasks = ", with its running tasks," if service.kind == "queues" else ""
        return f"killed at its deadline{tasks}"
    if result == "success":
        return "finished its work"
    return f"stopped ({result})"


def mark(content: dict[str, str]) -> None:
    """Writes the drain mark so that it survives a power failure."""
    host.DRAIN_MARK.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    replace(host.DRAIN_MARK, json.dumps(content))
    sync_directory(host.DRAIN_MARK.parent)


def undrain(node: ApplicationHost) -> None:
    """Returns once each queue's worker is registered as a consumer."""
    host.DRAIN_MARK.unlink(missing_ok=True)
    if host.DRAIN_MARK.parent.exists():
        sync_directory(host.DRAIN_MARK.parent)
    release = node.current
    if not release or marks.load(node, marks.PENDING):
        print("undrained: no release is current, so nothing was started", flush=True)
        return
    node.require(release)
    up = host.running(node)
    drained = [service for service in node.services if service.drains]
    systemd.refresh([service.unit(release) for service in drained])
    down = [service.unit(release) for service in drained if (service, release) not in up]
    if down:
        systemd.systemctl("start", "--no-block", *down)
    services.wait_ready(drained, release)
    instances.enable_only(node, release)
    print(f"undrained, on {release}", flush=True)
