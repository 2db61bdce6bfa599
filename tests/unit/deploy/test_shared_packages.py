"""Releases share the files of unchanged packages, on the builder and on hosts."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from bulkhead.cluster.waiting import poll_until
from bulkhead.node.build_release.archive import pack
from bulkhead.node.build_release.working_copy import WorkingCopy
from bulkhead.node.errors import Refusal
from bulkhead.node.platforms import this_platform
from bulkhead.node.release import host, receive, remove
from bulkhead.node.release.packages import NEEDS_FULL_ARCHIVE

FIRST, SECOND = "1" * 12, "2" * 12
MODULE = "venv/lib/site-packages/shelf/__init__.py"
ENVIRONMENT = {"PATH": os.environ["PATH"]}

Step = Callable[[Path], object]


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


class Builder:
    def __init__(self, home: Path) -> None:
        self.home, self.cached = home, home / "environments/key"
        write(self.cached / MODULE, "version = 1\n")
        write(self.cached / "venv/lib/site-packages/shelf/data with spaces", "data")
        write(self.cached / "venv/pyvenv.cfg", "")

    def build(self, release: str, step: Step = lambda _: None) -> dict[str, Any]:
        tree = self.home / "releases" / release
        write(tree / "app/views.py", release)
        write(tree / "release.json", json.dumps({**this_platform(), "id": release, "application": "shop"}))
        copy = WorkingCopy(tree)
        copy.create(self.cached, ENVIRONMENT)
        step(tree)
        packed = pack(tree, copy, self.home / f"{release}.tar.zst", ENVIRONMENT)
        copy.keep()
        shutil.rmtree(tree)
        return {**packed, "id": release}


@pytest.fixture
def builder(tmp_path: Path) -> Builder:
    return Builder(tmp_path / "builder")


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> host.ApplicationHost:
    def run(command: list[Any], **options: Any) -> Any:
        return None if command[0] == "sync" else subprocess.run(command, **{"check": False, **options})

    monkeypatch.setattr(receive, "subprocess", SimpleNamespace(run=run))
    (tmp_path / "shop/releases").mkdir(parents=True)
    unused = dict.fromkeys(("environment_file", "migrate", "migrate_deadline_seconds", "groups"))
    return host.ApplicationHost({"application": "shop", "directory": tmp_path / "shop", **unused}, [])


def install(node: host.ApplicationHost, built: dict[str, Any], *, head: bool = False) -> Path:
    file = node.directory / "archive"
    file.write_bytes(Path(built["archive"]).read_bytes()[: built["head_bytes" if head else "bytes"]])
    receive.receive(node, built["id"], built["sha256"], str(file), built["head_sha256"] if head else "")
    return node.releases / str(built["id"])


def files_of(tree: Path) -> dict[Path, bytes]:
    files = (path for path in tree.rglob("*") if path.is_file() and path.name != "received.json")
    return {path.relative_to(tree): path.read_bytes() for path in files}


def test_second_build_copies_no_package_and_gives_the_same_archive(
    builder: Builder, capsys: pytest.CaptureFixture[str]
) -> None:
    first = builder.build(FIRST)
    assert "venv/lib" in capsys.readouterr().err
    assert builder.build(FIRST) == first
    assert "venv/lib" not in capsys.readouterr().err


def edit_in_secret(tree: Path) -> None:
    before = (tree / MODULE).stat()
    (tree / MODULE).write_text("version = 2\n")
    os.utime(tree / MODULE, ns=(before.st_atime_ns, before.st_mtime_ns))


STEPS: dict[str, Step] = {
    "edit": edit_in_secret,
    "delete": lambda tree: (tree / MODULE).unlink(),
    "chmod": lambda tree: (tree / MODULE).chmod(0o755),
    "add": lambda tree: write(tree / "venv/lib/site-packages/shelf/more/extra.py", ""),
}


@pytest.mark.parametrize("step", STEPS)
def test_build_step_changes_only_its_own_release(
    builder: Builder, node: host.ApplicationHost, step: str
) -> None:
    first = builder.build(FIRST)
    before = files_of(install(node, first))
    expected = {}
    second = builder.build(SECOND, lambda tree: (STEPS[step](tree), expected.update(files_of(tree))))
    assert expected.items() <= files_of(install(node, second, head=step == "add")).items()
    assert (second["packages"] == first["packages"]) is (step == "add")
    assert files_of(node.releases / FIRST) == before
    assert builder.build(FIRST) == first


def test_copy_that_changed_between_builds_is_discarded(builder: Builder) -> None:
    first = builder.build(FIRST)
    (kept,) = (builder.home / "releases").iterdir()
    (kept / MODULE.removeprefix("venv/")).write_text("version = 22\n")
    assert builder.build(FIRST) == first


def test_head_gives_the_same_tree_as_the_full_archive(
    builder: Builder, node: host.ApplicationHost, tmp_path: Path
) -> None:
    first = install(node, builder.build(FIRST))
    built = builder.build(SECOND)
    second = install(node, built, head=True)
    assert (second / MODULE).samefile(first / MODULE)
    assert node.require(SECOND)["sha256"] == built["sha256"]
    (tmp_path / "full").mkdir()
    receive.unpack(built["archive"], SECOND, tmp_path / "full")
    assert files_of(second) == files_of(tmp_path / "full" / SECOND)


@pytest.mark.parametrize("wait", [True, False])
def test_prune_leaves_the_other_release_complete(
    builder: Builder, node: host.ApplicationHost, wait: bool
) -> None:
    write(node.releases / f"{remove.TRASH}interrupted/file", "")
    install(node, builder.build(FIRST))
    second = install(node, builder.build(SECOND), head=True)
    before = files_of(second)
    remove.prune(node, 1, wait=wait)
    assert node.installed() == [SECOND]
    assert poll_until(
        lambda: os.listdir(node.releases) == [SECOND], seconds=0 if wait else 60, poll_seconds=0.05
    )
    assert files_of(second) == before


def test_partly_removed_release_can_be_received_again(builder: Builder, node: host.ApplicationHost) -> None:
    tree = install(node, builder.build(FIRST))
    before = files_of(tree)
    (tree / "received.json").unlink()
    (tree / MODULE).unlink()
    assert files_of(install(node, builder.build(FIRST))) == before


@pytest.mark.parametrize("step", ["edit", "delete", "chmod", "prune"])
def test_head_is_refused_without_intact_packages(
    builder: Builder, node: host.ApplicationHost, step: str
) -> None:
    faults: dict[str, Step] = {
        **STEPS,
        "edit": lambda tree: (tree / MODULE).write_text("version = 2\n"),
        "prune": shutil.rmtree,
    }
    faults[step](install(node, builder.build(FIRST)))
    built = builder.build(SECOND)
    with pytest.raises(Refusal, match=NEEDS_FULL_ARCHIVE):
        install(node, built, head=True)
    assert SECOND not in node.installed()
    assert (install(node, built) / MODULE).read_text() == "version = 1\n"


def test_corrupt_head_is_refused(builder: Builder, node: host.ApplicationHost) -> None:
    install(node, builder.build(FIRST))
    with pytest.raises(Refusal, match="sha256"):
        install(node, {**builder.build(SECOND), "head_sha256": "0" * 64}, head=True)
