"""Collector for the disk budget."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator

from bulkhead.node._disk import protected_paths, reserve_bytes, room_bytes
from bulkhead.node.metrics.gauges import Sample, gauge
from bulkhead.node.probing import Settings


def collect(_settings: Settings) -> Iterator[Sample]:
    """Names each file system by a directory, because this service's sandbox has other mount points."""
    paths = {os.stat(path).st_dev: path for path in reversed(protected_paths())}
    for path in paths.values():
        if reserve_bytes(path):
            yield gauge("disk_room_bytes", room_bytes(path), path=path)
            yield gauge("disk_size_bytes", shutil.disk_usage(path).total, path=path)
