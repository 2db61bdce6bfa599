"""Checks, without changing anything, whether a converge has work for the release program."""

from __future__ import annotations

from bulkhead.node.errors import Refusal
from bulkhead.node.release import host, marks, remove, rollout, settings, static, timers
from bulkhead.node.release.host import ApplicationHost


def verify(node: ApplicationHost) -> None:
    """Raises Refusal if `release settings` or `release ensure` would change anything."""
    differences = {
        "environment files": not settings.is_installed(node),
        "static files": not static.is_collected(node),
        "obsolete units": bool(remove.obsolete_units(node)),
        "a missed deploy": bool(marks.load(node, marks.PENDING)),
        "an unfinished switch": bool(rollout.load(node)),
        "timers": bool(timers.stopped(node.timers)),
    }
    if release := node.current:
        node.require(release)
        running = host.running(node)
        differences["services"] = any((service, release) not in running for service in node.wanted)
        differences["boot links"] = host.enabled(node) != {(service, release) for service in node.services}
    if names := [name for name, differs in differences.items() if differs]:
        raise Refusal(f"these need a converge: {', '.join(names)}")
