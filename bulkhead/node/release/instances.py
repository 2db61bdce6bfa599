"""Starts and stops the instances of services, and decides which of them get the work (ADR 5)."""

from __future__ import annotations

import os
from collections.abc import Collection, Sequence
from pathlib import Path

from bulkhead.node.application.gates import CONSUMER, NEXT, PAUSED, USE_NEXT
from bulkhead.node.files import replace, sync_directory
from bulkhead.node.release import host, services, systemd
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.release.services import Process, Service
from bulkhead.node.waiting import attempts

CLOSE_SECONDS = 5  # then an instance whose gate is still open is stopped


def start(node: ApplicationHost, wanted: Sequence[Service], instance: str, *, wait: bool = True) -> None:
    if not wanted:
        return
    systemd.systemctl("start", "--no-block", *(service.unit(instance) for service in wanted))
    if wait:
        wait_ready(node, wanted, instance)


def restart(wanted: Sequence[Service], instance: str) -> None:
    """Each finishes its work first, without delaying the others. They may not be ready yet afterwards."""
    if wanted:
        systemd.systemctl("restart", *(service.unit(instance) for service in wanted), check=False)


def wait_ready(node: ApplicationHost, wanted: Sequence[Service], instance: str) -> None:
    # An older release may lack a command that came later, and a rollback must succeed without it.
    is_newest = node.received(instance) >= max(map(node.received, node.installed()))
    required = [service for service in wanted if is_newest or not isinstance(service, Process)]
    services.wait_ready(required, instance)


def stop_others(node: ApplicationHost, kinds: Collection[Service], instance: str | None) -> bool:
    """Waits until they have finished their work. Returns whether any ran."""
    units = [service.unit(other) for service, other in _others(node, kinds, instance)]
    if units:
        print(f"stopping {' '.join(units)}: finishing current work", flush=True)
        systemd.systemctl("stop", *units)
    return bool(units)


def _others(
    node: ApplicationHost, kinds: Collection[Service], instance: str | None, *, stopping: bool = True
) -> list[tuple[Service, str]]:
    return [
        (service, other)
        for (service, other), (state, _) in host.running(node).items()
        if service in kinds and other != instance and (stopping or state != "deactivating")
    ]


def invocations(node: ApplicationHost, kinds: Collection[Service], release: str) -> dict[str, str]:
    """The ID of each running unit, which changes when it starts again."""
    running = host.running(node)
    units = [service.unit(release) for service in kinds if (service, release) in running]
    shown = systemd.shown(units, "InvocationID") if units else {}
    return {unit: properties["InvocationID"] for unit, properties in shown.items()}


# --- gates --------------------------------------------------------------------------------------------------


def serving(node: ApplicationHost) -> str | None:
    """The instance whose pools get the requests."""
    return f"{node.current}{NEXT}" if (node.runtime / USE_NEXT).exists() else node.current


def serve(node: ApplicationHost, instance: str) -> None:
    """Makes the instance's release the current one, also for the next boot."""
    release = instance.removesuffix(NEXT)
    if node.current != release:
        # Both start at boot for a moment. The one that `current` points to gets the requests.
        systemd.start_at_boot(_missing_at_boot(node, release))
        move(node.current_link, release)
    enable_only(node, release)
    # Not `sync`, which would wait for a dead filer.
    sync_directory(node.directory)
    sync_directory(systemd.BOOT_LINKS)
    _write_gate(node, USE_NEXT, None if instance == release else "")


def consumer(node: ApplicationHost) -> str | None:
    """The release whose workers get the tasks, or None if all do."""
    try:
        return (node.runtime / CONSUMER).read_text()
    except FileNotFoundError:
        return None


def consume(node: ApplicationHost, release: str | None) -> None:
    _write_gate(node, CONSUMER, release)


def pause_timers(node: ApplicationHost, *, is_paused: bool) -> None:
    _write_gate(node, PAUSED, "" if is_paused else None)


def reset_gates(node: ApplicationHost) -> None:
    for name in (CONSUMER, USE_NEXT, PAUSED):
        _write_gate(node, name, None)


def _write_gate(node: ApplicationHost, name: str, text: str | None) -> None:
    if text is None:
        (node.runtime / name).unlink(missing_ok=True)
    else:
        node.runtime.mkdir(exist_ok=True)
        node.runtime.chmod(0o755)
        replace(node.runtime / name, text, 0o644)


def hand_over(node: ApplicationHost, wanted: Sequence[Service], instance: str) -> None:
    """Waits until this instance takes the work, and no other does. Call it after opening its gate."""
    services.wait_accepting(wanted, instance)
    others = _others(node, wanted, instance, stopping=False)
    still_open = [(service, other) for service, other in others if service.has_gate]
    for _ in attempts(seconds=CLOSE_SECONDS, poll_seconds=services.GATE_POLL_SECONDS):
        still_open = [(service, other) for service, other in still_open if service.is_accepting(other)]
        if not still_open:
            break
    ungated = [(service, other) for service, other in others if service.competes]
    if units := [service.unit(other) for service, other in (*still_open, *ungated)]:
        systemd.systemctl("stop", "--no-block", *units)


# --- links --------------------------------------------------------------------------------------------------


def move(link: Path, release: str) -> None:
    """Points the link at the release atomically."""
    temporary = link.with_name(f".{link.name}.new")
    temporary.unlink(missing_ok=True)
    temporary.symlink_to(f"releases/{release}")
    os.replace(temporary, link)


def link_next(node: ApplicationHost, release: str) -> str:
    """Returns the name of the release's second instance, whose units find their files under that name."""
    link = node.releases / f"{release}{NEXT}"
    if not link.is_symlink():
        link.symlink_to(release)
    return link.name


def _missing_at_boot(node: ApplicationHost, release: str) -> list[str]:
    enabled = host.enabled(node)
    return [service.unit(release) for service in node.services if (service, release) not in enabled]


def enable_only(node: ApplicationHost, release: str) -> bool:
    """Makes this release the only one that starts at boot. Returns whether anything changed."""
    others = [service.unit(other) for service, other in host.enabled(node) if other != release]
    missing = _missing_at_boot(node, release)
    systemd.start_at_boot(missing)
    systemd.not_at_boot(others)
    return bool(others or missing)
