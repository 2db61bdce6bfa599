"""Edits mappings in the operator's inventory files, and keeps their comments."""

from __future__ import annotations

import os
import textwrap
from pathlib import Path

import yaml

from bulkhead.config import places
from bulkhead.config.sources import inventory_files
from bulkhead.errors import SettingsError


def defining(variable: str) -> Path | None:
    names = os.environ.get("ANSIBLE_INVENTORY") or places.lab_environment()["ANSIBLE_INVENTORY"]
    return inventory_files.defining((places.project() / name for name in names.split(",")), variable)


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
