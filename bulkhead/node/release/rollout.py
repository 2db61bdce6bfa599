"""This host's record of an unfinished switch, and the timer that ends it if its controller is gone."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path

from bulkhead.node.errors import Refusal
from bulkhead.node.files import replace, sync_directory
from bulkhead.node.instance import SUFFIX
from bulkhead.node.processes import capture
from bulkhead.node.release import systemd
from bulkhead.node.release.host import ApplicationHost

LEASE_SECONDS = 120
RETRY_SECONDS = 10  # while another command holds the lock
_UNIT = f"bulkhead-rollout{SUFFIX}"
_EXPIRE = (f"/usr/local/lib/bulkhead/release{SUFFIX}", "expire")


@dataclass(frozen=True)
class Rollout:
    release: str  # it runs with its staged settings
    before: str | None  # the current release at the start
    fallback: str | None  # where the host goes when the lease expires. None: it completes the switch
    changes_settings: bool = False  # of the current release
    invocations: dict[str, str] = field(default_factory=dict)  # systemd's, of units with the old settings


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


def start_lease() -> None:
    end_lease()
    timer = [f"--on-active={LEASE_SECONDS}", f"--on-unit-inactive={RETRY_SECONDS}"]
    options = ["--quiet", "--collect", f"--unit={_UNIT}", "--timer-property=AccuracySec=1", *timer]
    result = capture(["systemd-run", *options, *_EXPIRE])
    if result.returncode:
        raise Refusal(f"cannot start {_UNIT}.timer: {result.stderr.strip()}")


def renew_lease() -> None:
    systemd.systemctl("try-restart", f"{_UNIT}.timer", check=False)


def end_lease() -> None:
    systemd.systemctl("stop", f"{_UNIT}.timer", check=False)


def close(node: ApplicationHost) -> None:
    _file(node).unlink(missing_ok=True)
    sync_directory(node.directory)
    end_lease()
