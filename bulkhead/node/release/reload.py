"""Applies changed settings to running services."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable
from functools import partial

from bulkhead.node.errors import Refusal
from bulkhead.node.release import host, rollout, services, systemd
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.release.services import Pool
from bulkhead.node.waiting import retry

LOAD_BALANCERS_SECONDS = 6  # for their health checks to mark a server up, which this host cannot observe
SOCKETS_SECONDS = 30


def reload(node: ApplicationHost, kinds: Collection[str]) -> None:
    """Reloads one service at a time; each finishes its work."""
    selected = {
        service.unit(release): (service, release)
        for service, release in host.running(node)
        if service.kind in kinds
    }
    if not selected:
        return
    systemd.refresh(selected)
    still_stopping = stopping(selected)
    rollout.note_invocations(node, dict.fromkeys(selected, ""))  # a pool keeps its ID, but not its settings
    for unit, (service, release) in sorted(selected.items()):
        outcome = "not reloaded, it stops:" if unit in still_stopping else service.reload(release)
        print(f"{outcome} {unit}", flush=True)


def stopping(units: Iterable[str]) -> set[str]:
    """Units that are still stopping, for example after an interrupted switch. A reload would start the
    replaced release again. A unit that exited by itself has no job."""
    properties = systemd.shown(units, "ActiveState", "Job")
    return {
        unit
        for unit, state in properties.items()
        if state["ActiveState"] == "deactivating" and state.get("Job")
    }


def restart(node: ApplicationHost) -> None:
    """For changed sockets: the instances stop and start with them."""
    release = node.current
    pools = {
        service.unit(instance): service
        for service, instance in host.running(node)
        if isinstance(service, Pool)
    }
    if not pools or release is None:
        return
    systemd.systemctl("daemon-reload")
    sockets = [f"{service.prefix}.socket" for service in node.services if isinstance(service, Pool)]
    systemd.systemctl("restart", *sockets, check=False)
    # Requests that come from now on wait in the sockets.
    systemd.systemctl("start", *next(iter(pools.values())).role["front"])
    # A connection between stop and start wakes the unit of the socket's own name, and the socket refuses to
    # start beside it. That lasts milliseconds, so try again.
    start = partial(systemd.systemctl, "start", *pools)
    retry(start, Refusal, seconds=SOCKETS_SECONDS, poll_seconds=systemd.POLL_SECONDS)
    services.wait_accepting(node.pools, release)
    # The next host's turn comes when this program exits, and load balancers must never see both as down.
    time.sleep(LOAD_BALANCERS_SECONDS)
    print(f"restarted {release}", flush=True)
