"""Keeps the current release running, for a converge."""

from __future__ import annotations

from bulkhead.node.release import host, instances, remove, services, static, systemd, timers
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.release.services import Process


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
    changed = instances.enable_only(node, release) or bool(down) or changed
    if down:
        services.wait_accepting(node.pools, release)
    print("changed" if changed else "unchanged")
