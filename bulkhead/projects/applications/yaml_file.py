"""Edits mappings in the operator's inventory files, and keeps their comments."""

from __future__ import annotations

import json
import math
import os
import re
import textwrap
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import yaml

from bulkhead.config import places
from bulkhead.config.secrets_file import SecretsFile
from bulkhead.config.sources import inventory_files
from bulkhead.config.sources.ansible_values import first_template
from bulkhead.errors import SettingsError


def defining(variable: str) -> Path | None:
    return inventory_files.defining(_sources(), variable)


def own_files() -> list[Path]:
    return inventory_files.own_files(_sources())


def _sources() -> list[Path]:
    names = os.environ.get("ANSIBLE_INVENTORY") or places.lab_environment()["ANSIBLE_INVENTORY"]
    return [places.project() / name for name in names.split(",")]


class YamlFile:
    """A `path` is the keys that lead to an entry. Only mappings with one key on each line can be edited."""

    def __init__(self, file: Path) -> None:
        self._file = file
        text = file.read_bytes().decode("utf-8-sig") if file.exists() else "---"
        self._newline = "\r\n" if "\r\n" in text else "\n"
        self._lines = text.replace("\r\n", "\n").removesuffix("\n").split("\n")

    def entry(self, *path: str) -> str:
        """Its text with the key, without indentation. Empty if it is missing."""
        start, end, _ = self._find(path)
        return textwrap.dedent("".join(f"{line}\n" for line in self._lines[start:end]))

    def set(self, text: str, *path: str) -> None:
        """Replaces or adds the entry. `text` includes the key, or is empty to remove the entry."""
        start, end, column = self._find(path)
        self._lines[start:end] = textwrap.indent(text, " " * column).splitlines()

    def put(self, name: str, value: str, *path: str) -> None:
        """Sets a text in the mapping at `path`. A replaced value keeps its place and its comment."""
        with self._expecting(path, {}) as mapping:
            if name not in mapping:
                self._open(path)
                self.set(f"{_key(name)}: {_text(value)}", *path, name)
            elif node := self._node(*path, name):
                text, start = "\n".join(self._lines), node.start_mark.index
                # The end mark of a block scalar is on the line after it.
                end = start + len(text[start : node.end_mark.index].rstrip())
                blank = " " if text[start - 1] == ":" else ""
                self._lines = f"{text[:start]}{blank}{_text(value)}{text[end:]}".split("\n")
            mapping[name] = value

    def remove(self, name: str, *path: str) -> None:
        """Removes a key from the mapping at `path`."""
        with self._expecting(path, {}) as mapping:
            del mapping[name]
            self._open(path)
            self.set("", *path, name)
            if not mapping:
                start = self._find(path)[0]
                self._lines[start] = self._lines[start].replace(":", ": {}", 1)

    def append(self, name: str, *path: str) -> None:
        """Adds a name to the list at `path`."""
        with self._expecting(path, []) as names:
            names.append(name)
            self._open(path)
            entry = self.entry(*path)
            item = re.search(r"^ *(?=- )", entry, re.MULTILINE)
            self.set(f"{entry}{item[0] if item else '  '}- {_key(name)}", *path)

    @contextmanager
    def _expecting(self, path: tuple[str, ...], empty: Any) -> Iterator[Any]:
        """Yields the data at `path`, for the block to change like the text. Verifies that both agree, because
        an anchor can carry an edit to other places."""
        try:
            expected = parent = self._values()
            for name in path[:-1]:
                parent = parent[name]
            parent[path[-1]] = (parent.get(path[-1]) or empty).copy()
            yield parent[path[-1]]
            is_exact = self._values() == expected
        except yaml.YAMLError:
            is_exact = False
        if not is_exact:
            raise SettingsError(
                f"Cannot edit {'.'.join(path)} in {self._file}.",
                hint="Write it without anchors and aliases, with one item on each line.",
            )

    def _values(self) -> dict[str, Any]:
        yaml.compose(self.text)  # SecretsFile would blame a line of the file, which is still unchanged
        return SecretsFile(self._file, self.text).values

    def _node(self, *path: str) -> yaml.Node | None:
        node: yaml.Node | None = yaml.compose("\n".join(self._lines))
        for name in path:
            node = next((value for key, value in node.value if key.value == name), None) if node else None
        return node

    def _open(self, path: tuple[str, ...]) -> None:
        """Creates the entry, or rewrites one in brackets or braces with one item on each line."""
        node = self._node(*path)
        if node is None:
            self.set(f"{path[-1]}:", *path)
        elif getattr(node, "flow_style", False):
            self.set(_as_block(self.entry(*path)), *path)

    @property
    def text(self) -> str:
        return "".join(line + self._newline for line in self._lines)

    def _find(self, path: tuple[str, ...]) -> tuple[int, int, int]:
        """The entry's range of lines and its column."""
        node = yaml.compose("\n".join(self._lines))
        start, end, column = 0, len(self._lines), -2
        for name in path:
            pairs = node.value if node else []
            if node and (
                getattr(node, "flow_style", False) or (pairs and not isinstance(node, yaml.MappingNode))
            ):
                raise SettingsError(
                    f"Cannot edit {'.'.join(path)} in {self._file}:{node.start_mark.line + 1}.",
                    hint="Write that mapping without braces, with one key on each line.",
                )
            column = pairs[0][0].start_mark.column if pairs else column + 2
            key, node = next((pair for pair in pairs if pair[0].value == name), (None, None))
            start = key.start_mark.line if key else end
            end = min([end, *(other.start_mark.line for other, _ in pairs if other.start_mark.line > start)])
            while end > start + 1 and self._is_outside(self._lines[end - 1], column):
                end -= 1
        return start, end, column

    @staticmethod
    def _is_outside(line: str, column: int) -> bool:
        """Whether it is blank, or a comment on what follows."""
        return not line.strip() or line[: column + 1].lstrip().startswith("#")


def _key(name: str) -> str:
    """YAML would read a name such as NO or NULL as another type."""
    return name if yaml.safe_load(name) == name else json.dumps(name)


def _text(value: str) -> str:
    """The value on one line, such that neither YAML nor Ansible interprets it."""
    quoted: str = yaml.safe_dump(value, default_style='"', allow_unicode=True, width=math.inf).strip()
    return f"!unsafe {quoted}" if first_template(value) or value.startswith("#jinja2:") else quoted


def _as_block(entry: str) -> str:
    """Comments stay behind the key or item that they follow."""
    root = yaml.compose(entry)
    assert root is not None
    ((key, node),) = root.value
    lines, position = [f"{key.value}:"], key.end_mark.index

    def add_comments(text: str) -> None:
        for comment in re.finditer("#.*", text):
            is_inline = "\n" not in text[: comment.start()]
            lines[-1] += f"  {comment[0]}" if is_inline else f"\n  {comment[0]}"

    add_comments(entry[node.end_mark.index :])
    for item in node.value:
        first, last = item if isinstance(item, tuple) else (item, item)
        add_comments(entry[position : first.start_mark.index])
        position = last.end_mark.index
        text = entry[first.start_mark.index : position].replace("\n", "\n    ")
        lines.append(f"  {text}" if isinstance(item, tuple) else f"  - {text}")
    add_comments(entry[position : node.end_mark.index])
    return "".join(f"{line}\n" for line in lines)
