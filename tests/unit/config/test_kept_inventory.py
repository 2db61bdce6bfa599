"""A lab's inventory is cached until one of its sources changes."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from bulkhead.config.sources.kept_inventory import NAME, kept


class Lab:
    """A project with one source, and how often it was read."""

    def __init__(self, root: Path) -> None:
        self.root, self.state, self.source = root, root / "state", root / "inventory/hosts.yml"
        for file in (self.source, self.state / "x"):
            file.parent.mkdir()
        self.source.write_text("one")
        self.reads = 0

    def read(self) -> Mapping[str, Any]:
        self.reads += 1
        return {"content": self.source.read_text()}

    def content(self) -> Any:
        return kept(self.read, self.root)["content"]


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Lab:
    created = Lab(tmp_path)
    monkeypatch.setenv("ANSIBLE_INVENTORY", f"{created.source.parent},{tmp_path / 'none'}")
    monkeypatch.setenv("BULKHEAD_STATE", str(created.state))
    return created


def test_cache_is_refreshed_when_a_source_changes(lab: Lab) -> None:
    assert [lab.content(), lab.content(), lab.reads] == ["one", "one", 1]
    lab.source.write_text("two")
    assert [lab.content(), lab.content(), lab.reads] == ["two", "two", 2]
    (lab.root / "ansible.cfg").write_text("[defaults]")
    assert [lab.content(), lab.reads] == ["two", 3]


def test_cache_is_private_and_leaves_no_temporary_file(lab: Lab) -> None:
    lab.content()
    assert [(file.name, file.stat().st_mode & 0o777) for file in lab.state.iterdir()] == [(NAME, 0o600)]


@pytest.mark.parametrize("damage", ["", "[]", "{}", '{"sources": 1}'])
def test_corrupt_cache_is_rebuilt(damage: str, lab: Lab) -> None:
    (lab.state / NAME).write_text(damage)
    assert [lab.content(), lab.content(), lab.reads] == ["one", "one", 1]


def test_live_environment_is_never_cached(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("BULKHEAD_STATE")
    assert [lab.content(), lab.content(), lab.reads] == ["one", "one", 2]
    assert list(lab.state.iterdir()) == []
