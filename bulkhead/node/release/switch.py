"""Lets a release take over from the one that serves, and keeps the current one running."""

from __future__ import annotations

import os
import pathlib
from collections.abc import Collection

from bulkhead.node.errors import Refusal
from bulkhead.node.files import sync_directory
from bulkhead.node.instance import command_line
from bulkhead.node.release import host, marks, remove, services, settings, slices, static, systemd, timers
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.release.reload import reload
from bulkhead.node.release.services import KINDS, Pool, Process, Single


def start(node: ApplicationHost, release: str) -> None:
    """Starts a release while the server is drained. It gets no requests until `switch`, which waits for it
    to be ready, or stops it if another release is chosen."""
    node.require(release)
    units = [service.unit(release) for service in node.services if not service.drains]
    systemd.refresh(units)
    systemd.systemctl("start", "--no-block", *units)
    for (service, other), (state, _) in host.running(node).items():
        if other != release and state == "active":
            service.close_websockets(other)


def switch(
    node: ApplicationHost,
    release: str,
    sha256: str | None,
    later: Collection[str] = (),
    *,
    revert: bool = False,
) -> None:
    """Services of a kind in `later` stay on their release until the next switch."""
    record = node.require(release)
    if sha256 and record["sha256"] != sha256:
        raise Refusal(
            f"release {release} on this host came from sha256 {record['sha256']}, "
            f"expected {sha256}; run: {command_line('deploy')}"
        )
    before = node.current
    if before == release:
        change_settings(node, release, revert=revert)
    (node.releases / release / marks.STALE).unlink(missing_ok=True)
    systemd.refresh(node.units(release))
    if node.drained:
        print("drained: background work stays stopped until `release undrain`", flush=True)
    wanted = [service for service in node.wanted if service.kind not in later]
    if wanted:
        systemd.systemctl("start", "--no-block", *(service.unit(release) for service in wanted))
    # From now on both start at boot. The one that `current` points to gets the requests.
    systemd.start_at_boot(missing_at_boot(node, release, later))
    # An older release may lack a command that came later, and a rollback must succeed without it.
    is_newest = record["received"] >= max(node.received(other) for other in node.installed())
    required = [service for service in wanted if is_newest or not isinstance(service, Process)]
    try:
        services.wait_ready(required, release)
    except (Refusal, KeyboardInterrupt):
        if before != release:
            systemd.not_at_boot(node.units(release))
            systemd.systemctl("stop", *node.units(release), check=False)
            print(
                f"release {release} was stopped; serving: {before or 'nothing, there was no release'}",
                flush=True,
            )
        raise
    if before != release:
        settings.commit(node, release)
        settings.finish(node, release)
        if before:
            move(node.previous_link, before)
        move(node.current_link, release)
    services.wait_accepting(wanted, release)
    enable_only(node, release, later)
    # After a power failure this host starts with this release. Not `sync`, which would wait for a dead filer.
    sync_directory(node.directory)
    sync_directory(systemd.BOOT_LINKS)
    marks.complete(node)
    old = [
        service.unit(other)
        for service, other in host.running(node)
        if other != release and service.kind not in later
    ]
    if old:
        print(f"stopping {' '.join(old)}: finishing current work", flush=True)
        systemd.systemctl("stop", *old)
        # A command that runs once in the cluster can start only now.
        services.wait_ready([single for single in required if isinstance(single, Single)], release)
    slices.unpin(node)
    # An instance that failed earlier stays listed until it is reset.
    systemd.systemctl("reset-failed", *node.units("*"), check=False)
    print(f"serving {release}", flush=True)


def change_settings(node: ApplicationHost, release: str, *, revert: bool) -> None:
    """Reloads the current release with its staged settings. Restores the old settings if that fails."""
    if revert:
        if settings.revert(node, release):
            reload(node, KINDS)
        return
    if settings.commit(node, release):
        try:
            reload(node, KINDS)
            pools = [
                pool for pool, other in host.running(node) if isinstance(pool, Pool) and other == release
            ]
            services.wait_ready(pools, release)
        except Refusal:
            change_settings(node, release, revert=True)
            raise
    settings.finish(node, release)


def ensure(node: ApplicationHost, *, changed: bool = False) -> None:
    """Starts the current release and makes it the only one that starts at boot. The role calls this."""
    changed = remove.forget_services(node) or changed
    changed = timers.ensure(node.timers) or changed
    static.collect(node)
    release = node.current
    if not release:
        print("changed" if changed else "unchanged: no release is current")
        return
    node.require(release)
    up = host.running(node)
    down = [service for service in node.wanted if (service, release) not in up]
    if down:
        systemd.refresh([service.unit(release) for service in down])
        # A new command may need the next release: `bulkhead status` shows whether it runs.
        commands = [service.unit(release) for service in down if isinstance(service, Process)]
        others = [service.unit(release) for service in down if not isinstance(service, Process)]
        if commands:
            systemd.systemctl("start", "--no-block", *commands)
        if others:
            systemd.systemctl("start", *others)
    changed = enable_only(node, release) or bool(down) or changed
    if down:
        services.wait_accepting(node.wanted, release)
    print("changed" if changed else "unchanged")


def move(link: pathlib.Path, release: str) -> None:
    """Points the link at the release atomically."""
    temporary = link.with_name(f".{link.name}.new")
    temporary.unlink(missing_ok=True)
    temporary.symlink_to(f"releases/{release}")
    os.replace(temporary, link)


def missing_at_boot(node: ApplicationHost, release: str, later: Collection[str] = ()) -> list[str]:
    started = host.enabled(node)
    return [
        service.unit(release)
        for service in node.services
        if service.kind not in later and (service, release) not in started
    ]


def enable_only(node: ApplicationHost, release: str, later: Collection[str] = ()) -> bool:
    """Makes this release the only one that starts at boot. Returns whether anything changed."""
    others = [
        service.unit(other)
        for service, other in host.enabled(node)
        if other != release and service.kind not in later
    ]
    missing = missing_at_boot(node, release, later)
    systemd.start_at_boot(missing)
    systemd.not_at_boot(others)
    return bool(others or missing)
