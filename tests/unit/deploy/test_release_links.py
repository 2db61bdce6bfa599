"""Directories of a release that the application writes to."""

import os
import subprocess
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from bulkhead.config.description.application import parse
from bulkhead.node.errors import Refusal
from bulkhead.node.release import links


def test_writable_directories_are_linked_idempotently(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    created: list[str] = []
    monkeypatch.setattr(subprocess, "run", lambda command, **_: created.append(command[-1]))
    node: Any = SimpleNamespace(
        user="shop", links={"data": "/var/lib/shop/data", "a/b": "/mnt/b", "old": "/mnt/old"}
    )
    (tmp_path / "app/data/from-source").mkdir(parents=True)
    (tmp_path / "app/old").symlink_to("/mnt/older")
    for _ in range(2):
        links.create(node, tmp_path)
        for directory, target in node.links.items():
            assert os.readlink(tmp_path / "app" / directory) == target
    assert created == [*node.links.values()] * 2


def test_root_changes_nothing_through_an_earlier_link(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(subprocess, "run", lambda *_, **__: None)
    node: Any = SimpleNamespace(user="shop", links={"data": f"{tmp_path}/writable", "a/b": "/mnt/b"})
    for directory in ("release/app", "writable/b"):
        (tmp_path / directory).mkdir(parents=True)
    (tmp_path / "release/app/a").symlink_to("data")
    with pytest.raises(Refusal, match="a/b"):
        links.create(node, tmp_path / "release")
    assert not (tmp_path / "writable/b").is_symlink()


def test_links_come_from_writable_and_media() -> None:
    application, problems = parse(
        {
            "name": "shop",
            "source": "../shop",
            "wsgi": "shop:app",
            "writable": ["data/"],
            "media": {"url": "/media/", "volume": "uploads", "directory": "shop/media"},
        }
    )
    assert application, problems
    assert application.links == {
        "data": "/var/lib/shop/writable/data",
        "shop/media": "/srv/volumes/uploads/media",
    }
