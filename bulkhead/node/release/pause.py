"""This host's part of a pause, in which nothing but the migration uses the database (ADR 55).

`prepare` while the site still serves, `close` once the load balancers hold its requests, and `reopen` after
the migration. `flip` or `revert` then starts the background work again.
"""

from __future__ import annotations

import time
from dataclasses import replace

from bulkhead.node.errors import Refusal
from bulkhead.node.files import sync_directory
from bulkhead.node.release import host, instances, marks, rollout, runs, services, switch, systemd, timers
from bulkhead.node.release.drain import wait_for_runs
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.release.services import GATE_POLL_SECONDS, POOLS, WORKERS

REQUEST_SECONDS = 10  # for running requests, while all others wait


def prepare(node: ApplicationHost, release: str, entry: str, *, is_return: bool = False) -> None:
    """Loads the release behind its closed gates, and stops all background work once that has finished.

    `is_return`: the pause undoes this host's unfinished switch.
    """
    record = (rollout.load(node) if is_return else None) or switch.begin(node, release)
    rollout.save(node, replace(record, paused=entry))
    instances.pause_timers(node, is_paused=True)
    if _can_preload(node, release):  # first, because the release may fail to load
        (node.releases / release / marks.STALE).unlink(missing_ok=True)
        instances.start(node, node.pools, release, wait=False)
        services.wait_ready(node.pools, release, only_loaded=True)
    started = time.monotonic()
    instances.stop_others(node, [service for service in node.services if service.part == WORKERS], None)
    wait_for_runs(timers.running(node.timers), started)
    runs.stop(node)  # one that lost only its session would open another, and write


def close(node: ApplicationHost, release: str) -> None:
    """Stops everything but the preloaded pools. No boot or converge starts it again."""
    if not ((record := rollout.load(node)) and record.paused):
        raise Refusal(f"this host has left the pause after {rollout.LEASE_SECONDS} s without the deploy")
    preloaded = release if _can_preload(node, release) else None
    if node.current:
        (node.releases / node.current / marks.STALE).touch()
        sync_directory(node.releases / node.current)

    def running() -> list[str]:
        return [service.unit(name) for service, name in host.running(node) if name != preloaded]

    if units := running():
        systemd.systemctl("stop", "--no-block", *units)
    deadline = time.monotonic() + REQUEST_SECONDS
    while units := running():
        if time.monotonic() > deadline:  # one that lost only its session would open another, and write
            print(f"killing {' '.join(units)}: still busy after {REQUEST_SECONDS} s", flush=True)
            systemd.systemctl("kill", "--signal=KILL", *units, check=False)
            systemd.systemctl("stop", *units)
        time.sleep(GATE_POLL_SECONDS)  # polling interval


def reopen(node: ApplicationHost, release: str) -> None:
    """Gives the release the requests, once it is ready."""
    node.require(release)
    (node.releases / release / marks.STALE).unlink(missing_ok=True)
    if any(service.part == POOLS for service in node.services):
        switch.flip_pools(node, release)


def _can_preload(node: ApplicationHost, release: str) -> bool:
    """The gates of the current release are open."""
    return release != node.current and bool(node.record(release))
