"""Collectors for backups and restore drills. bulkhead/cluster/backups.py and volume_backups.py describe the
files that they read."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from bulkhead.node.application import probe as application_probe
from bulkhead.node.databases import probe
from bulkhead.node.metrics.gauges import Sample, gauge
from bulkhead.node.probes import node
from bulkhead.node.probing import Settings

REPOSITORY = "/var/lib/pgbackrest"


def database(settings: Settings) -> Iterator[Sample]:
    yield gauge("backup_enabled", settings["enabled"])
    if not settings["enabled"]:
        return
    files = probe.backups(settings)
    state, drill = files["state"] or {}, files["drill"] or {}
    yield gauge("restore_drill_success_timestamp_seconds", _time(drill.get("proven")))
    yield gauge("restore_drill_failure_timestamp_seconds", _time(drill.get("failed")))
    if state.get("leads"):  # a standby's file has the values from when it was the primary
        if wal := files.get("wal"):
            yield gauge("wal_queued_bytes", wal["queued_bytes"])
            yield gauge("wal_dropped_bytes", wal["dropped_bytes"])
        for name, repository in state["repositories"].items():
            yield from _repository(name, repository)


def _repository(name: str, repository: Mapping[str, Any]) -> Iterator[Sample]:
    backups = repository["backups"]
    last = backups[-1] if backups else {}
    full_sizes = [backup["repository_bytes"] for backup in backups if backup["kind"] == "full"]
    yield gauge("backup_last_timestamp_seconds", last.get("ended", 0), repository=name)
    yield gauge("backup_running", bool(repository["running"]), repository=name)
    yield gauge("backup_failed", bool(repository["error"]), repository=name)
    yield gauge("backup_history_lost", bool(last.get("starts_over")), repository=name)
    yield gauge("backup_full_bytes", max(full_sizes, default=0), repository=name)
    yield gauge("wal_archive_gap", bool(repository["lost_since"]), repository=name)
    if repository["archived"]:
        yield gauge("wal_archived_timestamp_seconds", repository["archived"], repository=name)


def space(settings: Settings) -> Iterator[Sample]:
    yield gauge("backup_free_bytes", node.usage(REPOSITORY)["space"]["free"], repository=settings["host"])


def volumes(settings: Settings) -> Iterator[Sample]:
    """Takes volumes and repositories from the settings, because the state outlives removed ones."""
    states = application_probe.volume_backups(settings) or {}
    for volume in settings["volumes"]:
        state = states.get(volume, {})
        if not state and volume in settings.get("standby", ()):
            continue
        yield gauge("volume_drill_success_timestamp_seconds", _time(state.get("proven")), volume=volume)
        yield gauge("volume_drill_failed", bool(state.get("failed")), volume=volume)
        for name in settings["repositories"]:
            store = state.get("stores", {}).get(name, {})
            labels = {"volume": volume, "repository": name}
            error, loss = store.get("error", ""), store.get("suspect", "")
            is_running = (state.get("running") or {}).get("store") == name
            yield gauge("volume_backup_last_timestamp_seconds", store.get("last") or 0, **labels)
            yield gauge("volume_backup_running", is_running, **labels)
            yield gauge("volume_backup_failed", error not in ("", loss), **labels)
            yield gauge("volume_files_lost", bool(loss), **labels)


def _time(drill: Mapping[str, Any] | None) -> float:
    return float(drill["at"]) if drill else 0
