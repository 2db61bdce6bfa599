"""Static files of all releases on a host, where nginx finds those that the current release does not have."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from bulkhead.node.errors import Refusal
from bulkhead.node.release import host, static

OLD, NEW = "aaaaaaaaaaaa", "bbbbbbbbbbbb"
Add = Callable[..., Path]


@pytest.fixture
def node(tmp_path: Path) -> host.ApplicationHost:
    settings = {
        "application": "shop", "directory": str(tmp_path), "environment_file": "", "migrate": [],
        "migrate_deadline_seconds": 1, "groups": [],
    }  # fmt: skip
    return host.ApplicationHost(
        settings, [{"static": {"url": "/static/", "directory": "staticfiles"}}, {"queues": []}]
    )


@pytest.fixture
def add(node: host.ApplicationHost) -> Add:
    def added(release: str, received: float, **files: str) -> Path:
        directory = node.releases / release / "app/staticfiles"
        (directory / "css").mkdir(parents=True)
        for name, text in files.items():
            (directory / "css" / name).write_text(text)
        record = {"sha256": "1", "received": received}
        (node.releases / release / "received.json").write_text(json.dumps(record))
        return directory

    return added


def served(node: host.ApplicationHost) -> dict[str, str]:
    return {path.name: path.read_text() for path in (node.static_link / "static/css").iterdir()}


def test_files_of_all_releases_are_served_and_the_newest_wins(node: host.ApplicationHost, add: Add) -> None:
    add(OLD, 1, only_old="1", both="old")
    add(NEW, 2, only_new="2", both="new")
    static.collect(node)
    assert served(node) == {"only_old": "1", "only_new": "2", "both": "new"}


def test_a_name_may_change_between_file_and_directory(node: host.ApplicationHost, add: Add) -> None:
    (add(OLD, 1, page="old") / "css/icons").mkdir()
    (node.releases / OLD / "app/staticfiles/css/icons/a").write_text("old")
    add(NEW, 2, icons="new")
    static.collect(node)
    assert served(node) == {"page": "old", "icons": "new"}


def test_symlinks_in_a_release_are_followed(node: host.ApplicationHost, add: Add) -> None:
    directory = add(OLD, 1)
    (directory / "real").write_text("text")
    (directory / "css/link").symlink_to("../real")
    static.collect(node)
    assert served(node) == {"link": "text"}


def test_files_are_removed_with_their_release(node: host.ApplicationHost, add: Add) -> None:
    add(OLD, 1, only_old="1", both="old")
    add(NEW, 2, both="new")
    static.collect(node)
    (node.releases / NEW / "received.json").unlink()
    static.collect(node)
    assert served(node) == {"only_old": "1", "both": "old"}
    assert len(list(node.directory.glob("static-*"))) == 1


def test_collect_is_idempotent(node: host.ApplicationHost, add: Add) -> None:
    add(OLD, 1, only_old="1")
    static.collect(node)
    before = node.static_link.lstat().st_ino
    static.collect(node)
    assert node.static_link.lstat().st_ino == before


def test_another_archive_of_a_release_replaces_its_files(node: host.ApplicationHost, add: Add) -> None:
    directory = add(OLD, 1, both="old")
    static.collect(node)
    (directory / "css/both").unlink()
    (directory / "css/both").write_text("repaired")
    (node.releases / OLD / "received.json").write_text(json.dumps({"sha256": "2", "received": 2}))
    static.collect(node)
    assert served(node) == {"both": "repaired"}


def test_a_release_without_the_directory_is_refused(node: host.ApplicationHost, add: Add) -> None:
    tree = add(OLD, 1).parents[1]
    static.require(node, OLD, tree)
    node.static["directory"] = "public"
    with pytest.raises(Refusal, match="no directory public"):
        static.require(node, OLD, tree)


def test_a_host_without_static_files_has_no_directory_for_them(node: host.ApplicationHost, add: Add) -> None:
    add(OLD, 1)
    static.collect(node)
    node.static = {}
    static.collect(node)
    assert [path.name for path in node.directory.iterdir()] == ["releases"]


def test_links_through_a_writable_directory_are_not_followed(
    node: host.ApplicationHost, add: Add, tmp_path: Path
) -> None:
    directory = add(NEW, 1, own="1")
    (tmp_path / "writable").mkdir()
    (tmp_path / "secret").touch()
    (tmp_path / "writable/planted").symlink_to(tmp_path / "secret")
    (directory.parent / "data").symlink_to(tmp_path / "writable")
    (directory / "css/stolen").symlink_to("../../data/planted")
    (directory / "css/alias").symlink_to("own")
    static.collect(node)
    assert served(node) == {"own": "1", "alias": "1"}
