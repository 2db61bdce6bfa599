"""Collector for the work that waits for `bulkhead patch`."""

from __future__ import annotations

import functools
import time
from collections.abc import Iterator

from bulkhead.node.metrics.gauges import Sample, gauge
from bulkhead.node.probing import Settings
from bulkhead.node.updates import APT_STATE, is_restartable, outdated_units, pending, reboot_reasons

# The service starts during a boot or a converge, which apt would slow down.
_NOT_BEFORE = time.monotonic() + 120


def collect(_settings: Settings) -> Iterator[Sample]:
    if time.monotonic() < _NOT_BEFORE:
        return
    state = tuple(path.stat().st_mtime_ns for path in APT_STATE if path.exists())
    for package in _security_updates(state):
        yield gauge("patch_pending", 1, name=f"update of {package}")
    if reboot_reasons():
        yield gauge("patch_pending", 1, name="reboot")
    elif any(map(is_restartable, outdated_units())):
        yield gauge("patch_pending", 1, name="restart of services")


@functools.lru_cache(maxsize=1)
def _security_updates(_apt_state: tuple[int, ...]) -> list[str]:
    return [update.name for update in pending() if update.security]
