"""Records which hosts have missed a deploy, and whether this host is one of them (ADR 44).

A mark has a `serial`, the live `release` with its `sha256`, and `missed`: for each host that was left out,
digests of the settings that it must have. The mark with the highest serial is valid. While it is
`paused`, a migration may be running, so those hosts serve no release at all.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from bulkhead.node.application.service_environment import digests, read
from bulkhead.node.files import replace, sync_directory
from bulkhead.node.release import host, settings, systemd
from bulkhead.node.release.host import ApplicationHost

DeployMark = dict[str, Any]

NO_MARK: DeployMark = {"serial": 0, "missed": {}}
# In the application's directory: the last mark that this host has complied with, and one that it has not yet.
APPLIED, PENDING = "mark.json", "mark.pending.json"
# In a release. None of its units starts while this file exists.
STALE = "stale"


def load(node: ApplicationHost, name: str) -> DeployMark:
    """Empty if there is none."""
    try:
        return dict(json.loads((node.directory / name).read_text()))
    except FileNotFoundError:
        return {}


def save(node: ApplicationHost, name: str, mark: DeployMark) -> None:
    replace(node.directory / name, json.dumps(mark), 0o600)
    sync_directory(node.directory)


def newest(node: ApplicationHost) -> DeployMark:
    return load(node, PENDING) or load(node, APPLIED) or NO_MARK


def complete(node: ApplicationHost) -> None:
    """Records that this host has caught up."""
    if (node.directory / PENDING).exists():
        (node.directory / PENDING).replace(node.directory / APPLIED)
        sync_directory(node.directory)


def leave_service(node: ApplicationHost) -> None:
    try:
        for release in {instance for _, instance in host.enabled(node)} | set(filter(None, [node.current])):
            (node.releases / release / STALE).touch()
    finally:
        if units := [service.unit(release) for service, release in host.running(node)]:
            systemd.systemctl("stop", "--no-block", *units)


def fingerprint(node: ApplicationHost, own: settings.Settings) -> dict[str, str]:
    """Digests of the application's settings, its description, and the login that every rotation changes."""
    login = {"DATABASE_USER": read(Path(node.environment_file)).get("DATABASE_USER", "")}
    description = {f"application.{name}": digest for name, digest in node.description.items()}
    return digests(own) | description | digests({"values": login})


def publish(node: ApplicationHost, mark: DeployMark) -> None:
    """Stores a deploy's mark. Its `missed` has only the settings that vary by host, with None if unset."""
    common = fingerprint(node, settings.of_release(node, mark["release"]))
    missed = {
        absent: {name: digest for name, digest in (common | own).items() if digest}
        for absent, own in mark["missed"].items()
    }
    save(node, APPLIED, mark | {"missed": missed, "sha256": node.require(mark["release"])["sha256"]})


def end_pause(node: ApplicationHost) -> None:
    """Lets the hosts that were left out of a pause catch up with this one."""
    if (mark := load(node, APPLIED)).get("paused") and (release := node.current):
        live = {"release": release, "sha256": node.require(release)["sha256"]}
        save(node, APPLIED, mark | live | {"serial": mark["serial"] + 1, "paused": False})


def listing(node: ApplicationHost) -> dict[str, Any]:
    mark, pending = newest(node), load(node, PENDING)
    return {
        "mark": {"serial": mark["serial"], "missed": sorted(mark["missed"])},
        "behind": {name: pending.get(name) for name in ("release", "changed", "error")} if pending else None,
    }
