"""The controller keeps the releases that a rollback may need, and the latest of the others."""

import json
import os
from pathlib import Path
from typing import Any

import pytest
from rollout_fakes import NEW, OLD, TARGET, node

from bulkhead.operations.commands.deploy import prune
from bulkhead.operations.commands.deploy.plan import DEPLOY, build_plan


def kept(store: Path) -> list[str]:
    return sorted(archive.name.removesuffix(".tar.zst") for archive in store.glob("*.tar.zst"))


def add(store: Path, *releases: str) -> None:
    """Adds releases as if they were built in this order."""
    for at, release in enumerate(releases):
        (store / f"{release}.tar.zst").write_bytes(b"archive")
        manifest = store / f"{release}.json"
        manifest.write_text("{}")
        os.utime(manifest, (at, at))


def record_deploy(store: Path, environment: str, release: str, before: dict[str, str | None]) -> None:
    entry: dict[str, Any] = {"event": "began", "operation": "deploy", "environment": environment}
    with (store / "operations.jsonl").open("a") as lines:
        lines.write(json.dumps({**entry, "release": release, "before": before}) + "\n")


A, B, C, D = ("a" * 12, "b" * 12, "c" * 12, "d" * 12)


def test_newest_releases_are_kept_and_removals_are_reported(tmp_path: Path) -> None:
    add(tmp_path, A, B, C, D, OLD, NEW)
    folder = tmp_path / "timelines"
    folder.mkdir()
    for day in range(1, 6):
        (folder / f"2026110{day}T000000Z-deploy-{NEW}.svg").write_text("<svg/>")
    output: list[str] = []
    prune.local_store(tmp_path, [NEW, OLD], 3, output.append)
    assert kept(tmp_path) == sorted([D, OLD, NEW])
    assert sorted(tmp_path.glob("*.json")) == sorted(tmp_path / f"{name}.json" for name in (D, OLD, NEW))
    assert sorted(name.name[:8] for name in folder.iterdir()) == ["20261103", "20261104", "20261105"]
    assert output == [f"Removed from {tmp_path}: releases {C}, {B}, {A} and 2 old timelines"]
    prune.local_store(tmp_path, [NEW, OLD], 3, output.append)
    assert len(output) == 1


def test_releases_in_use_by_any_environment_are_kept(tmp_path: Path) -> None:
    add(tmp_path, A, B, C, D, OLD, NEW)
    record_deploy(tmp_path, "staging", D, {"app1": C})
    record_deploy(tmp_path, "staging", B, {"app1": A, "app2": None})
    with (tmp_path / "operations.jsonl").open("a") as lines:
        lines.write('{"event": "began", "operat')  # the disk was full
    prune.local_store(tmp_path, [NEW, OLD], 2, lambda _line: None)
    assert kept(tmp_path) == sorted([A, B, OLD, NEW])


def test_rollback_targets_of_all_hosts_are_spared() -> None:
    hosts = {"app1": node("app1", OLD, previous=A), "app2": node("app2", B, previous=C)}
    assert prune.spared(build_plan(DEPLOY, TARGET, hosts)) == sorted([NEW, OLD, A, B, C])


def test_failed_prune_of_the_store_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    add(tmp_path, A, B, C)

    def fail(*_arguments: object, **_options: object) -> None:
        raise PermissionError("not yours")

    monkeypatch.setattr(Path, "unlink", fail)
    output: list[str] = []
    prune.local_store(tmp_path, [], 2, output.append)
    assert output == [f"Could not remove old releases from {tmp_path}: not yours"]
