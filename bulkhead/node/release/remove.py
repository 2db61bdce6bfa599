"""Removes releases that nothing uses, and services that the inventory no longer has."""

from __future__ import annotations

import contextlib
import pathlib
import shutil
import subprocess
import time
from collections.abc import Collection
from subprocess import DEVNULL

from bulkhead.node.application.memory_use import DROP_IN
from bulkhead.node.release import host, layers, runs, slices, static, systemd
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.waiting import attempts

POOL_UNIT = "# Managed by the role gunicorn."  # the header of the role's files; others are left alone
WORKER_UNITS = ("# Managed by the role celery.", "# Managed by the role processes.")
RUN_SECONDS = 10
TRASH = ".removed-"  # prefix of directories beside the releases


def prune(node: ApplicationHost, keep: int, spare_too: Collection[str] = (), *, wait: bool = True) -> None:
    """Without `wait`, the files are deleted in the background, which takes seconds for each release."""
    used = (
        {node.current, node.previous}
        | in_use(node)
        | set(runs.running(node).values())
        | (set(spare_too) & set(node.installed()))
        | {release for _, release in host.running(node)}
        | {release for _, release in host.enabled(node)}
    )
    records = {release: node.require(release) for release in node.installed() if release not in used}
    spare = sorted(records, key=lambda release: records[release]["received"], reverse=True)
    for release in spare[max(0, keep - len(used - {None})) :]:
        # Delete the record first, so that a partly removed release does not count as installed.
        (node.releases / release / "received.json").unlink()
        _discard(node, node.releases / release, wait)
        print(f"removed {release}", flush=True)
    for layer in layers.unused(node):
        _discard(node, layer, wait)
    if trash := [str(path) for path in node.releases.glob(f"{TRASH}*")]:  # also from before a reboot
        detach = [] if wait else ["setsid", "--fork", "nice", "-n", "19"]
        # The caller's SSH session stays open while any process has its streams.
        subprocess.run(
            [*detach, "rm", "-rf", "--", *trash], stdin=DEVNULL, stdout=DEVNULL, stderr=DEVNULL, check=False
        )
    static.collect(node)


def _discard(node: ApplicationHost, directory: pathlib.Path, wait: bool) -> None:
    if wait:  # needs no free space
        shutil.rmtree(directory)
    else:
        directory.rename(node.releases / f"{TRASH}{directory.name}-{time.time_ns()}")


def in_use(node: ApplicationHost) -> set[str]:
    """Releases that some process was started from, by its command line or environment. A Git session that
    started before a switch runs the old release's hooks until it closes."""
    process_data = b""
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        for name in ("cmdline", "environ"):
            with contextlib.suppress(OSError):  # it has exited
                process_data += (process / name).read_bytes() + b"\0"
    return {release for release in node.installed() if f"{node.releases}/{release}/".encode() in process_data}


def retire(node: ApplicationHost, pools: Collection[str], dry_run: bool) -> None:
    """Removes pools that get no more traffic from load balancers. Each finishes its work and frees its port.
    `pools` names those to keep, because a dry run of Ansible has not written the settings."""
    units = systemd.BOOT_LINKS.parent
    keep = {f"{node.application}-{name}" for name in pools} or {service.prefix for service in node.services}
    installed = {
        template.name.removesuffix("@.service")
        for template in units.glob(f"{node.application}-*@.service")
        if template.read_text().startswith(POOL_UNIT)
    }
    obsolete = sorted(installed - keep)
    if not obsolete:
        print("unchanged")
        return
    if not dry_run:
        # Stop the socket first: a late connection would start the service again.
        systemd.systemctl("stop", *(f"{prefix}.socket" for prefix in obsolete))
        systemd.systemctl("stop", *(f"{prefix}{rest}" for prefix in obsolete for rest in ("@*", "-ready@*")))
        for prefix in obsolete:
            slices.remove_drop_in(units / f"{prefix}@.service.d" / DROP_IN)
            for rest in (".*", "@*.service", "-ready@*"):
                for file in (*systemd.BOOT_LINKS.glob(prefix + rest), *units.glob(prefix + rest)):
                    file.unlink()
        systemd.systemctl("daemon-reload")
    print(f"{'would remove' if dry_run else 'removed'} {' '.join(obsolete)}")


def obsolete_units(node: ApplicationHost) -> list[pathlib.Path]:
    """Unit files of queues, processes and timers that the application no longer has."""
    units = systemd.BOOT_LINKS.parent
    described = {f"{service.prefix}@.service" for service in node.services}
    described |= {unit for timer in node.timers for unit in (timer.unit, timer.service)}
    return [
        file
        for file in sorted(units.glob(f"{node.application}-*"))
        if file.is_file() and file.name not in described and file.read_text().startswith(WORKER_UNITS)
    ]


def forget_services(node: ApplicationHost) -> bool:
    """Stops and removes the obsolete units. Each finishes its work. Returns whether there were any."""
    obsolete = obsolete_units(node)
    if not obsolete:
        return False
    instances = [file.name.replace("@.", "@*.") for file in obsolete if "@" in file.name]
    timers = [file.name for file in obsolete if file.suffix == ".timer"]
    if timers:
        systemd.systemctl("disable", "--now", *timers)
        _wait_for_runs([timer.removesuffix(".timer") + ".service" for timer in timers])
    if instances:
        systemd.systemctl("stop", *instances)
    for pattern in instances:
        for link in systemd.BOOT_LINKS.glob(pattern):
            link.unlink()
    for file in obsolete:
        slices.remove_drop_in(file.with_name(f"{file.name}.d") / DROP_IN)
        file.unlink()
    systemd.systemctl("daemon-reload")
    # A timer that was due since its settings were removed has failed.
    systemd.systemctl("reset-failed", *(file.name.replace("@.", "@*.") for file in obsolete), check=False)
    print(f"removed {' '.join(file.name for file in obsolete)}", flush=True)
    return True


def _wait_for_runs(services: Collection[str]) -> None:
    """A run that has just started is about to fail for lack of its settings. A longer one continues."""
    for _ in attempts(seconds=RUN_SECONDS, poll_seconds=systemd.POLL_SECONDS):
        states = {unit["ActiveState"] for unit in systemd.shown(services, "ActiveState").values()}
        if states <= {"inactive", "failed"}:
            return
