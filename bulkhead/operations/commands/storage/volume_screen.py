"""`bulkhead volumes`: the usage, quota and write latency of every volume, from each host that mounts it."""

import json
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass
from typing import Any

from rich.console import Group
from rich.table import Table
from rich.text import Text

from bulkhead.cluster.connections import cluster
from bulkhead.config.environment import Volume
from bulkhead.config.problem import listed
from bulkhead.errors import Error, HostError
from bulkhead.operations.commands.storage.cluster import DOCS, StorageCluster
from bulkhead.status.audit import Finding
from bulkhead.status.codes import Code
from bulkhead.status.render import verdict
from bulkhead.status.report import exit_code_of
from bulkhead.status.units import byte_count
from bulkhead.status.widgets import BAD, columns
from bulkhead.terminal import screen

SLOW_MILLISECONDS = 200.0
GIGABYTE = 10**9
# The application puts new repositories elsewhere once a volume uses more than this fraction of its inodes.
MOST_INODES = 0.9


@dataclass(frozen=True)
class VolumeUse:
    id: str
    filer: str | None
    state: str
    quota_bytes: int
    used_bytes: int | None
    repositories: int
    kept: int
    # host -> latency of a small write in ms, or the error. Empty for a volume that accepts no writes.
    writes: Mapping[str, float | str]
    # None if no host has reported it; 0 inodes if the file system has no fixed number of them.
    inodes: int | None = None
    used_inodes: int | None = None

    @property
    def inodes_used(self) -> float | None:
        """The fraction of its inodes in use."""
        return self.used_inodes / self.inodes if self.inodes and self.used_inodes is not None else None

    @property
    def findings(self) -> list[Finding]:
        filer_hint = (
            f"Check {self.filer}: bulkhead status. If it has failed: docs/storage.md"
            if self.filer
            else f"Check the server of {self.id}, which is not in this inventory"
        )
        findings = [
            Finding.of(Code.volume_write_failed, self.id, f"{self.id}: {host}: {result}", filer_hint)
            for host, result in self.writes.items()
            if isinstance(result, str)
        ]
        slow = [
            f"{host} ({result:.0f} ms)"
            for host, result in self.writes.items()
            if isinstance(result, float) and result > SLOW_MILLISECONDS
        ]
        if slow:
            message = f"{self.id}: writes are slow from {listed(slow)}"
            findings.append(Finding.of(Code.volume_write_slow, self.id, message, filer_hint))
        if self.used_bytes is not None and self.used_bytes >= self.quota_bytes:
            message = f"{self.id} is full: new repositories go elsewhere"
            hint = f"Raise its quota_gigabytes, or: bulkhead repos.move OWNER/NAME VOLUME ({DOCS})"
            findings.append(Finding.of(Code.volume_full, self.id, message, hint))
        if self.inodes_used is not None and self.inodes_used > MOST_INODES:
            message = (
                f"{self.id} has used {self.inodes_used:.0%} of its inodes: new repositories go elsewhere"
            )
            hint = (
                f"Inodes cannot be added. Move repositories: bulkhead repos.move OWNER/NAME VOLUME ({DOCS})"
            )
            findings.append(Finding.of(Code.volume_inodes_low, self.id, message, hint))
        return findings


def combine(
    volumes: Iterable[Volume], measurements: Mapping[str, Mapping[str, Any] | Error]
) -> list[VolumeUse]:
    """One row for each volume of the inventory, from the reports of all hosts."""
    first: Mapping[str, Any] = next(
        (result for result in measurements.values() if not isinstance(result, Error)), {}
    )
    rows = []
    for volume in volumes:
        if volume.state == "retired":
            continue
        writes: dict[str, float | str] = {}
        reports: list[Mapping[str, Any]] = []
        for host, result in measurements.items():
            if isinstance(result, Error):
                reason = result.reason if isinstance(result, HostError) else result.message
                writes[host] = reason.splitlines()[0]
                continue
            report = result["volumes"].get(volume.id)
            if report is None:
                writes[host] = "this volume is not configured there; converge the host"
            elif "error" in report:
                writes[host] = str(report["error"])
            else:
                reports.append(report)
                if report["write_milliseconds"] is not None:
                    writes[host] = float(report["write_milliseconds"])
        # Hosts report at slightly different times: the largest number is the latest.
        latest = max(reports, key=lambda report: int(report["used_bytes"]), default={})
        rows.append(
            VolumeUse(
                volume.id,
                volume.filer,
                volume.state,
                volume.quota_gigabytes * GIGABYTE,
                latest.get("used_bytes"),
                int(first.get("repositories", {}).get(volume.id, {}).get("count", 0)),
                int(first.get("kept", {}).get(volume.id, 0)),
                writes,
                latest.get("inodes"),
                latest.get("used_inodes"),
            )
        )
    return rows


def run(*, as_json: bool = False) -> int:
    with cluster() as (inventory, connections):
        measurements = StorageCluster(inventory, connections, None).measure()
        rows = combine(inventory.checked_volumes(), measurements)
    findings = tuple(finding for row in rows for finding in row.findings)
    code = exit_code_of(findings)
    if as_json:
        data = {
            "volumes": [asdict(row) for row in rows],
            "findings": [finding.data() for finding in findings],
            "exit_code": code,
        }
        print(json.dumps(data, indent=2))
    else:
        screen.console().print(Group(table(rows), verdict(findings)), crop=False)
    return code


def table(volumes: Iterable[VolumeUse]) -> Table:
    rendered = columns(
        "volume", "state", "used", "quota", "inodes", "repositories", "old copies", "small write"
    )
    for row in volumes:
        times = [result for result in row.writes.values() if isinstance(result, float)]
        failing = [host for host, result in row.writes.items() if isinstance(result, str)]
        write = f"{min(times):.1f} to {max(times):.1f} ms" if times else ""
        if failing:
            write = f"{write}{', ' if write else ''}fails from {listed(failing)}"
        rendered.add_row(
            row.id,
            row.state,
            byte_count(row.used_bytes),
            byte_count(row.quota_bytes),
            f"{row.inodes_used:.0%}" if row.inodes_used is not None else "",
            str(row.repositories),
            str(row.kept) if row.kept else "",
            Text(write, style=BAD if failing else ""),
        )
    return rendered
