"""What `bulkhead status` reads and checks on the hosts of the application."""

from collections.abc import Mapping
from typing import Any

from bulkhead.cluster import volume_backups
from bulkhead.cluster.busy import parse as parse_busy
from bulkhead.config.tiers import CATCH_UP_UNIT, TIERS
from bulkhead.node.application import probe
from bulkhead.status import hosts, pools
from bulkhead.status.audit import Audit
from bulkhead.status.host_facts import Release, TimerState
from bulkhead.status.tier import Fields, Request, Response, TierStatus
from bulkhead.status.tiers.app_servers import busy, screen, traffic

# The logins of the application to check, by the group that it logs in to.
LOGINS = {tier.group: tier.login for tier in TIERS.values() if tier.login}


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
        status_texts=dict(report.get("said", {})),
        settings=report.get("settings", {}).get("applied"),
        behind=report.get("behind"),
        description=report.get("description", {}),
    )


def _running(services: Mapping[str, Any]) -> dict[str, dict[str, str]]:
    return {name: dict(entry["running"]) for name, entry in services.items()}


def _request(request: Request) -> None:
    inventory = request.inventory
    if request.is_in("app_servers") or request.is_in("workers"):
        request.settings["environment_file"] = f"/etc/{inventory.application.get('name', '')}/environment"
        if len({host.name for host in (*inventory.hosts("app_servers"), *inventory.hosts("workers"))}) > 1:
            request.services.append(CATCH_UP_UNIT)
    backup_hosts = (volume_backups.hosts(inventory, down).values() for down in ((), inventory.everyone))
    if any(request.host.name in hosts for hosts in backup_hosts):
        request.parts.append(probe.volume_backups)


def _parse(response: Response) -> Fields:
    refusals = {login: response.parts.get(login) for login in LOGINS.values()}
    return {
        "release": response.parsed("release", _release),
        "busy": response.parsed("busy", parse_busy) or {},
        "refused": {login: reason for login, reason in refusals.items() if reason is not None},
        "volume_backups": response.parsed(
            "volume_backups", lambda data: None if data is None else volume_backups.parse(data)
        ),
    }


def _check(audit: Audit) -> Fields:
    return {
        "app_servers": tuple(host.name for host in audit.inventory.hosts("app_servers")),
        "releases": hosts.releases(audit),
        "busy": busy.busy(audit),
        "pools": pools.pools(audit),
        "traffic": traffic.traffic(audit),
    }


STATUS = TierStatus(
    "app_servers", probe, request=_request, parse=_parse, check=_check, sections=screen.sections
)
