"""Builds the output of `release list`."""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from dataclasses import asdict
from typing import Any

from bulkhead.node.disks.budget import deploy_reserve_bytes
from bulkhead.node.release import host, marks, rollout, runs, settings, systemd, timers
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.release.services import KINDS


def listing(node: ApplicationHost) -> dict[str, Any]:
    running = host.running(node)
    started = host.enabled(node)
    record = rollout.load(node)
    services = {
        service: {
            "running": {
                release: "/".join(state)
                for (owner, release), state in sorted(running.items(), key=lambda entry: entry[0][1])
                if owner is service
            },
            "enabled": sorted(release for owner, release in started if owner is service),
        }
        for service in node.services
    }
    return {
        "application": node.application,
        "current": node.current,
        "previous": node.previous,
        "rollout": asdict(record) if record else None,
        "drained": node.drained,
        **marks.listing(node),
        "free_bytes": shutil.disk_usage(node.directory).free,
        "reserve_bytes": deploy_reserve_bytes(node.directory),
        "said": status_texts([service.unit(release) for service, release in running if service.drains]),
        **{
            kind: {service.name: services[service] for service in node.services if service.kind == kind}
            for kind in KINDS
        },
        "settings": settings.listing(node),
        "description": node.description,
        "timers": timers.listing(node.timers),
        "runs": runs.running(node),
        "releases": {release: node.record(release) for release in node.installed()},
    }


def status_texts(units: Sequence[str]) -> dict[str, str]:
    """The last status that each unit sent to systemd: whether it consumes, which host holds the lease."""
    by_unit = systemd.shown(units, "StatusText") if units else {}
    return {unit: properties["StatusText"] for unit, properties in by_unit.items()}
