"""Edits mappings in the operator's inventory files, and keeps their comments."""

import functools
import json
import math
import os
import re
import textwrap
from collections.abc import Collection, Iterator, Mapping, Sequence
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
        self._newline = next((newline for newline in ("\r\n", "\n", "\r") if newline in text), "\n")
        self._lines = re.sub("\r\n?", "\n", text).removesuffix("\n").split("\n")
        if separator := re.search("[\x85\u2028\u2029]", text):  # YAML would count lines differently
            raise SettingsError(
                f"Cannot edit {file}: it has the line separator U+{ord(separator[0]):04X}.",
                hint="Remove it, or write it as an escape in double quotes.",
            )

    def entry(self, *path: str) -> str:
        """Its text with the key, without indentation. Empty if it is missing."""
        start, end, _ = self._find(path)
        return textwrap.dedent("".join(f"{line}\n" for line in self._lines[start:end]))

    def set(self, text: str, *path: str) -> None:
        """Replaces or adds the entry. `text` includes the key, or is empty to remove the entry."""
        start, end, column = self._find(path)
        self._lines[start:end] = textwrap.indent(text, " " * column).splitlines()

    def comments(self, *path: str) -> dict[str, str]:
        """The comment after each value of the mapping at `path`, by key."""
        ends = {name: value.end_mark for name, (_, value) in self._entries(path).items()}
        rests = {
            name: "".join(self._lines[end.line : end.line + 1])[end.column :] for name, end in ends.items()
        }
        return {name: rest.partition("#")[2].strip() for name, rest in rests.items()}

    def put(self, values: Mapping[str, str], *path: str, without_comment: str = "") -> None:
        """Sets texts in the mapping at `path`. A replaced value keeps its place, and any other comment than
        `without_comment`."""
        if not values:
            return
        with self._expecting(path, {}) as mapping:
            text, pieces, position = "\n".join(self._lines), [], 0
            stale = re.compile(rf" +# {re.escape(without_comment)} *$", re.MULTILINE)
            for name, (_, node) in self._entries(path).items():
                if name in values:
                    start = node.start_mark.index
                    blank = " " if text[start - 1] == ":" else ""
                    pieces += [text[position:start], blank, _text(values[name])]
                    # The end mark of a block scalar is on the line after it.
                    position = start + len(text[start : node.end_mark.index].rstrip())
                    if comment := stale.match(text, position):
                        position = comment.end()
            self._lines = "".join([*pieces, text[position:]]).split("\n")
            if new := [name for name in values if name not in mapping]:
                self._open(path)
                self.set("".join(f"{_key(name)}: {_text(values[name])}\n" for name in new), *path, new[0])
            mapping.update(values)

    def remove(self, names: Collection[str], *path: str) -> None:
        """Removes keys from the mapping at `path`."""
        if not names:
            return
        with self._expecting(path, {}) as mapping:
            self._open(path)
            keys, end = [key for key, _ in self._entries(path).values()], self._find(path)[1]
            for key in reversed(keys):
                start = key.start_mark.line
                if key.value in names:
                    del self._lines[start : self._end(start, end, key.start_mark.column)]
                end = start
            for name in names:
                mapping.pop(name, None)
            if not mapping:
                start = self._find(path)[0]
                self._lines[start] = self._lines[start].replace(":", ": {}", 1)

    def extend(self, names: Sequence[str], *path: str) -> None:
        """Adds names to the list at `path`."""
        if not names:
            return
        with self._expecting(path, []) as items:
            items.extend(names)
            self._open(path)
            entry = self.entry(*path)
            item = re.search(r"^ *(?=- )", entry, re.MULTILINE)
            self.set(entry + "".join(f"{item[0] if item else '  '}- {_key(name)}\n" for name in names), *path)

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
        _composed("\n".join(self._lines))  # SecretsFile would blame a line of the unchanged file
        return SecretsFile(self._file, self.text).values

    def _node(self, *path: str) -> yaml.Node | None:
        node = _composed("\n".join(self._lines))
        for name in path:
            node = next((value for key, value in node.value if key.value == name), None) if node else None
        return node

    def _entries(self, path: tuple[str, ...]) -> dict[str, tuple[yaml.Node, yaml.Node]]:
        """The nodes of the keys and values of a mapping, in the file's order."""
        node = self._node(*path)
        pairs = node.value if isinstance(node, yaml.MappingNode) else []
        return {key.value: (key, value) for key, value in pairs}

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
        node: Any = _composed("\n".join(self._lines))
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
            end = self._end(start, end, column)
        return start, end, column

    def _end(self, start: int, end: int, column: int) -> int:
        """The end of an entry, without the blank lines after it and the comments on what follows."""
        while end > start + 1:
            line = self._lines[end - 1]
            if line.strip() and not line[: column + 1].lstrip().startswith("#"):
                break
            end -= 1
        return end


@functools.lru_cache(maxsize=1)  # an edit looks up several places in the same text
def _composed(text: str) -> yaml.Node | None:
    node: yaml.Node | None = yaml.compose(text)
    return node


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
