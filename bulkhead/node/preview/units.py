"""A preview's processes. All are transient units, so a converge knows nothing of them.

Role previews adds their sandbox, network rules and limits in drop-ins, by the start of their names.
"""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from pathlib import Path

from bulkhead.node.application.readiness import check
from bulkhead.node.errors import Refusal
from bulkhead.node.preview import disk
from bulkhead.node.preview.slots import INSIDE, Preview, Slot, settings
from bulkhead.node.processes import capture
from bulkhead.node.release import journal, systemd
from bulkhead.node.waiting import attempts

FRONT_USER = "bulkhead-preview-front"
SOCKETS = Path("/run/bulkhead-preview-sockets")  # a directory for each name that the front end serves
CONFIGURATION = "/etc/bulkhead/previews"
SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
START_SECONDS = 120
RESTARTS = ("Restart=always", "RestartSec=1", "RestartSteps=6", "RestartMaxDelaySec=300")


def name(slot: Slot, kind: str) -> str:
    return f"bulkhead-preview-slot-{kind}-{slot.number}.service"


def command_line(
    slot: Slot, kind: str, command: Sequence[object], *properties: str, options: Sequence[str] = ()
) -> list[str]:
    """Root's command that starts a unit whose /srv is the slot's disk, and not production's."""
    tmp = slot.own / "tmp"
    common = (
        f"BindPaths={slot.root}:/srv {tmp}:/tmp {tmp}:/var/tmp",
        "ReadWritePaths=/srv /tmp /var/tmp",
        f"RequiresMountsFor={slot.root}",
        "StartLimitIntervalSec=0",
    )
    return [
        *("systemd-run", "--quiet", "--collect", "--expand-environment=no", *options),
        *(f"--unit={name(slot, kind)}", f"--slice=previews-{slot.number}.slice"),
        f"--description={kind} of preview {slot.number}",
        *(f"--property={setting}" for setting in (*common, *properties)),
        "--",
        *map(str, command),
    ]


def is_loaded(slot: Slot, kind: str) -> bool:
    """Whether it runs, or waits for its restart."""
    return state(slot, kind) not in ("inactive", "failed")


def state(slot: Slot, kind: str) -> str:
    return systemd.systemctl("is-active", name(slot, kind), check=False).strip()


def start(slot: Slot, kind: str, command: Sequence[object], *properties: str) -> None:
    """Does nothing if it runs."""
    if is_loaded(slot, kind):
        return
    result = capture(command_line(slot, kind, command, *RESTARTS, *properties))
    if result.returncode:
        # Not with its log: that of the database may quote rows of an earlier copy.
        raise Refusal(f"{name(slot, kind)} did not start: {result.stderr.strip()}")


def stop(slot: Slot, *kinds: str) -> None:
    """Without `kinds`, all of the slot's units."""
    systemd.systemctl("stop", *(name(slot, kind) for kind in kinds or ["*"]), check=False)


def start_cache(slot: Slot) -> None:
    """It needs no password, because only the slot's user can reach its port."""
    if not settings()["has_cache"]:
        return
    options = {
        "bind": "127.0.0.1",
        "port": 0,
        "tls-port": slot.ports["cache"],
        "tls-cert-file": INSIDE / "etc/server.crt",
        "tls-key-file": INSIDE / "etc/server.key",
        "tls-auth-clients": "no",
        "save": "",
        "maxmemory": "32mb",
        "maxmemory-policy": "allkeys-lru",
        "supervised": "systemd",
    }
    arguments = [part for option, value in options.items() for part in (f"--{option}", value)]
    start(slot, "cache", ["valkey-server", *arguments], f"User={slot.user}", "Type=notify")


def publish(slot: Slot, preview: Preview) -> None:
    """From now on, its name gets the login instead of 404."""
    directory = SOCKETS / preview.name
    directory.mkdir(parents=True, exist_ok=True)
    shutil.chown(directory, slot.user, FRONT_USER)
    directory.chmod(0o750)


def unpublish(preview: Preview) -> None:
    if (SOCKETS / preview.name).exists():
        shutil.rmtree(SOCKETS / preview.name)


def start_web(slot: Slot, preview: Preview, release: str) -> None:
    """Starts Gunicorn, and nginx for its files and slow clients."""
    web, tree = settings()["web"], Path("/srv", settings()["application"], "releases", release)
    # Through `env`, because systemd-run would look for the program in the host's /srv.
    gunicorn = [
        "env",
        f"PATH={tree}/venv/bin:{SYSTEM_PATH}",
        "gunicorn",
        f"--config={CONFIGURATION}/gunicorn.py",
    ]
    start(
        slot,
        "web",
        [*gunicorn, f"--bind=127.0.0.1:{slot.ports['web']}", web["entry"]],
        f"User={slot.user}",
        f"WorkingDirectory={tree}/app",
        f"EnvironmentFile={slot.own}/etc/environment",
        f"Environment=RELEASE_ID={release} PYTHONUNBUFFERED=1",
        "KillMode=mixed",
    )
    publish(slot, preview)
    socket = SOCKETS / preview.name / "http.sock"
    start(
        slot,
        "files",
        ["nginx", "-e", "stderr", "-c", f"{CONFIGURATION}/slot-{slot.number}.conf"],
        f"User={slot.user}",
        # With the same group, the application could write to /run through this process's entry in /proc.
        "Group=nogroup",
        f"SupplementaryGroups={slot.user}",
        f"BindPaths={socket.parent}:{INSIDE}/socket",
        f"ReadWritePaths={INSIDE}/socket",
        f"ExecStartPre=rm -f {INSIDE}/socket/{socket.name}",  # nginx leaves it when it is killed
    )


def wait_ready(slot: Slot, preview: Preview, started: float) -> None:
    """The unit's log before `started` may be another preview's."""
    unit, socket = name(slot, "web"), SOCKETS / preview.name / "http.sock"
    role = {"ready_path": settings()["web"]["ready_path"], "check_host": preview.host_name}
    exception, reason = journal.RepeatedException(unit), ""
    for _ in attempts(seconds=START_SECONDS, poll_seconds=systemd.POLL_SECONDS):
        is_ready, reason = check(role, str(socket))
        if is_ready:
            return
        if int(systemd.shown([unit], "NRestarts")[unit]["NRestarts"]):
            reason = "Gunicorn exited"
            break
        if disk.is_full(slot) or (" returned 500" in reason and exception.is_certain()):
            break
    log = journal.last_output(unit, f"--since=@{started:.3f}")
    raise Refusal(f"the release does not serve: {reason.partition(': <')[0]}\n{log}")  # without a page's HTML
