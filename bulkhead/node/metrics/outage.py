"""Collector for the time that this host was down before its last boot."""

from __future__ import annotations

import functools
from collections.abc import Iterator
from pathlib import Path

from bulkhead.node.metrics.gauges import Sample, gauge
from bulkhead.node.probing import Settings, output

# Only their times of modification count.
ALIVE = Path("/var/lib/bulkhead-metrics/alive")
BEFORE_BOOT = ALIVE.with_name("alive-before-boot")


@functools.cache
def boot_time() -> int:
    """That of systemd, which a container has too."""
    shown = output("systemctl", "show", "--value", "--timestamp=unix", "--property=UserspaceTimestamp")
    return int(shown.strip().removeprefix("@"))


def boots(_settings: Settings) -> Iterator[Sample]:
    if ALIVE.exists() and ALIVE.stat().st_mtime < boot_time():
        ALIVE.replace(BEFORE_BOOT)
    ALIVE.touch()
    yield gauge("boot_timestamp_seconds", boot_time())
    if BEFORE_BOOT.exists():
        yield gauge("down_timestamp_seconds", round(BEFORE_BOOT.stat().st_mtime))
