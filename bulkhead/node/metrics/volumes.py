"""Collectors for volumes: a small write as the application's user, their usage, and their replication."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator

from bulkhead.node.filers import state
from bulkhead.node.metrics.gauges import Sample, gauge
from bulkhead.node.probing import Settings

DIRECTORY = "/srv/volumes"
GIGABYTE = 10**9
WRITE_SECONDS = 10
# In a process of its own, because every call on the mount of a dead filer blocks.
PROBE = """
LC_ALL=C dd if=/dev/zero of="$1/$2" bs=512 count=1 conv=fsync 2>&1; written=$?
rm -f "$1/$2" && [ $written = 0 ] && stat --file-system --format='%S %b %f %c %d' "$1"
"""
# dd's own time leaves out the start of the processes, which is slow on a busy host.
OUTPUT = re.compile(r"copied, (\S+) s, .*\n([\d ]+)\n")


def pair(settings: Settings) -> Iterator[Sample]:
    """On a filer of a pair."""
    own = state.read()
    yield gauge("filer_serving", own.is_serving, volume=settings["volume"])
    yield gauge("filer_in_sync", own.in_sync, volume=settings["volume"])


class Volumes:
    def __init__(self) -> None:
        self._probes: dict[str, subprocess.Popen[str]] = {}

    def collect(self, settings: Settings) -> Iterator[Sample]:
        for volume in settings["volumes"]:
            name = volume["id"]
            output = OUTPUT.search(self._probe(name, settings))
            yield gauge("volume_writable", bool(output), volume=name)
            if not output:
                continue
            block_bytes, blocks, free_blocks, inodes, free_inodes = map(int, output[2].split())
            yield gauge("volume_write_seconds", float(output[1]), volume=name)
            yield gauge("volume_used_bytes", (blocks - free_blocks) * block_bytes, volume=name)
            yield gauge("volume_quota_bytes", volume["quota_gigabytes"] * GIGABYTE, volume=name)
            yield gauge("volume_inodes_used_ratio", 1 - free_inodes / inodes if inodes else 0, volume=name)

    def _probe(self, volume: str, settings: Settings) -> str:
        """The probe's output; empty if it hangs. Starts none while the last one still hangs."""
        if volume in self._probes and self._probes[volume].poll() is None:
            return ""
        self._probes[volume] = probe = subprocess.Popen(
            ["sh", "-c", PROBE, "sh", f"{DIRECTORY}/{volume}", f".bulkhead-probe-{settings['host']}"],
            user=settings["user"],
            group=settings["user"],
            extra_groups=[],
            stdout=subprocess.PIPE,
            text=True,
        )
        try:
            return probe.communicate(timeout=WRITE_SECONDS)[0]
        except subprocess.TimeoutExpired:
            return ""
