"""What `bulkhead status` reads on a database host."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import subprocess
from typing import Any

from bulkhead.node.files import PKI
from bulkhead.node.probing import LIMIT, LoginError, Settings, fetch, fetch_json, output

LEDGER_PAGE = 100  # entries
WATCHDOG = pathlib.Path("/dev/watchdog")


def patroni(settings: Settings) -> dict[str, Any]:
    """Patroni's status, and the findings of bulkhead/node/databases/postgres_watch.py."""
    watch = pathlib.Path("/run/postgres-watch/state.json")
    return {
        "member": fetch_json(settings, 8008, "/patroni"),
        "cluster": fetch_json(settings, 8008, "/cluster"),
        "watch": json.loads(watch.read_text()) if watch.exists() else {},
        "watchdog_armed": is_watchdog_armed(),
    }


def is_watchdog_armed() -> bool | None:
    """Whether Patroni has the watchdog device open, which its API does not report. None: unknown."""
    if not WATCHDOG.exists():
        return False
    try:
        pid = output("systemctl", "show", "--property=MainPID", "--value", "patroni.service").strip()
        descriptors = list(pathlib.Path("/proc", pid, "fd").iterdir())
    except (OSError, RuntimeError, subprocess.TimeoutExpired):
        return None
    return any(os.path.realpath(descriptor) == str(WATCHDOG) for descriptor in descriptors)


def backups(_settings: Settings) -> dict[str, Any]:
    """The results of the last backup check and restore drill (bulkhead/cluster/backups.py)."""
    files = {
        "state": pathlib.Path("/run/postgres-backup/state.json"),
        "drill": pathlib.Path("/var/lib/postgresql/restore/drill.json"),
        "wal": pathlib.Path("/run/postgres-watch/wal.json"),
    }
    return {name: json.loads(file.read_text()) if file.exists() else None for name, file in files.items()}


def etcd(settings: Settings) -> dict[str, Any]:
    """Whether it is healthy, and whether it is the leader. The metrics need no login."""
    is_leader = "etcd_server_is_leader 1" in fetch(settings, 2381, "/metrics").decode().splitlines()
    return {"health": fetch_json(settings, 2379, "/health"), "leads": is_leader}


def etcd_members(settings: Settings) -> Any:
    """Tries without a login first, because a login needs a quorum. From etcd 3.5.28 on, it is required."""
    with contextlib.suppress(LoginError, KeyError, ValueError):
        return fetch_json(settings, 2379, "/v3/cluster/member/list", "{}")["members"]
    return etcd_session(settings).call("cluster/member/list")["members"]


def etcd_session(settings: Settings) -> Any:
    from bulkhead.node.etcd_gateway import Gateway

    logins = settings["secrets"].get("etcd_operator_password")
    if not logins:
        raise RuntimeError("etcd_operator_password is not in the inventory: bulkhead secrets")
    gateway = Gateway(f"{settings['node_address']}:2379", PKI + "ca.crt", LIMIT.seconds)
    gateway.sign_in("operator", *(login["password"] for login in logins))
    return gateway


def operations(settings: Settings) -> dict[str, Any]:
    """The environment's lock, and its ledger from the application's last deploy or rollback on."""
    from bulkhead.node.databases import ledger  # slow import

    gateway = etcd_session(settings)
    # The latest entries first, in pages: the number of operations since the last deploy is not known before.
    latest: dict[str, Any] = {"limit": LEDGER_PAGE, "sort_order": "DESCEND", "sort_target": "KEY"}
    end = ledger.END
    by_revision: dict[int, list[Any]] = {}
    reached_deploy = False
    while end and not reached_deploy:
        page = ledger.rows(gateway, end=end, **latest)
        end = page[-1].key if len(page) == LEDGER_PAGE else ""
        for row in page:
            revision, entry = row.revision, row.entry
            if reached_deploy and revision not in by_revision:
                break
            by_revision.setdefault(revision, []).insert(0, entry)
            reached_deploy = reached_deploy or (
                entry["event"] == "began"
                and entry["operation"] in ("deploy", "rollback")
                and entry.get("suffix", "") == settings.get("suffix", "")
            )
    return {"lock": ledger.lock(gateway), "operations": sorted(by_revision.items())}
