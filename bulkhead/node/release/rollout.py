"""This host's record of an unfinished switch, and the timer that ends it if its controller is gone."""

from __future__ import annotations

import dataclasses
import json
from dataclasses import asdict, dataclass, field
from pathlib import Path

from bulkhead.node.files import replace, sync_directory
from bulkhead.node.instance import SUFFIX
from bulkhead.node.release import systemd
from bulkhead.node.release.host import ApplicationHost

LEASE_SECONDS = 120  # as in roles/release/templates/bulkhead-rollout.timer.j2
TIMER = f"bulkhead-rollout{SUFFIX}.timer"


@dataclass(frozen=True)
class Rollout:
    release: str  # it runs with its staged settings
    before: str | None  # the current release at the start
    fallback: str | None  # where the host goes when the lease expires. None: it completes the switch
    changes_settings: bool = False  # of the current release
    invocations: dict[str, str] = field(default_factory=dict)  # systemd's, of units with the old settings
    # After a pause, the schema decides where the host goes. This is the entry point that can be asked.
    paused: str = ""


def _file(node: ApplicationHost) -> Path:
    return node.directory / "rollout.json"


def load(node: ApplicationHost) -> Rollout | None:
    try:
        return Rollout(**json.loads(_file(node).read_text()))
    except FileNotFoundError:
        return None


def save(node: ApplicationHost, rollout: Rollout) -> None:
    replace(_file(node), json.dumps(asdict(rollout)))
    sync_directory(node.directory)


def note_invocations(node: ApplicationHost, invocations: dict[str, str]) -> None:
    if (rollout := load(node)) and rollout.changes_settings:
        save(node, dataclasses.replace(rollout, invocations=rollout.invocations | invocations))


def start_lease() -> None:
    """A boot starts it again. A host that still needs a converge has no timer, but must allow a rollback."""
    unit, link = systemd.BOOT_LINKS.with_name(TIMER), systemd.BOOT_LINKS / TIMER
    if unit.exists():
        systemd.systemctl("restart", TIMER)
        if not link.is_symlink():
            link.symlink_to(unit)
            sync_directory(systemd.BOOT_LINKS)


def renew_lease() -> None:
    systemd.systemctl("try-restart", TIMER, check=False)


def release_lease() -> None:
    systemd.not_at_boot([TIMER])
    systemd.systemctl("stop", TIMER, check=False)


def has_expired() -> bool:
    return systemd.shown([TIMER], "SubState")[TIMER]["SubState"] in ("running", "elapsed")


def close(node: ApplicationHost) -> None:
    _file(node).unlink(missing_ok=True)
    sync_directory(node.directory)
    release_lease()
