"""The files of a project, as text and as parsed Python."""

import ast
import fnmatch
import os
import re
import subprocess
import warnings
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path, PurePosixPath

from bulkhead.config.text_file import decode

LARGEST_BYTES = 20_000_000  # a lock file can be large
SKIPPED = {
    *(".git", ".hg", ".tox", ".venv", "venv", "env", "__pycache__", "node_modules", "site-packages"),
    *("build", "dist"),
}


class Tree:
    """A project's directory. Paths are relative to it, and symlinks that point outside it are ignored."""

    def __init__(self, root: Path) -> None:
        self.root = root.resolve()
        self.files = frozenset(self._walk())
        self._by_name: dict[str, list[PurePosixPath]] = {}
        for path in self.files:
            self._by_name.setdefault(path.name, []).append(path)
        self.text = cache(self._text)
        self.module = cache(self._module)
        self.unparsed: dict[PurePosixPath, int] = {}  # with the line of the first error

    def _walk(self) -> Iterator[PurePosixPath]:
        ignored = self._ignored()
        for directory, names, files in os.walk(self.root):
            here = PurePosixPath(Path(directory).relative_to(self.root).as_posix())
            names[:] = [name for name in names if name not in SKIPPED and here / name not in ignored]
            yield from (path for name in files if (path := here / name) not in ignored)

    def _ignored(self) -> set[PurePosixPath]:
        """What Git ignores is not deployed, so it must not shape the description."""
        if not (self.root / ".git").exists():
            return set()
        command = ["git", "ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory"]
        output = subprocess.run(command, cwd=self.root, capture_output=True, check=False).stdout
        return set(map(PurePosixPath, os.fsdecode(output).split("\0")))

    def _text(self, path: PurePosixPath) -> str:
        """The file's text, or nothing if it cannot be read."""
        full = self.root / path
        try:
            if path not in self.files or not full.resolve().is_relative_to(self.root) or not full.is_file():
                return ""
            content = b"" if full.stat().st_size > LARGEST_BYTES else full.read_bytes()
            return re.sub("\r\n?", "\n", decode(content, errors="replace"))
        except OSError:
            return ""

    def _module(self, path: PurePosixPath) -> ast.Module:
        """The file as parsed Python; without statements if it is not valid."""
        try:
            with warnings.catch_warnings(action="ignore"):
                return ast.parse(self.text(path))
        except (SyntaxError, ValueError, RecursionError, MemoryError) as error:
            self.unparsed[path] = getattr(error, "lineno", None) or 1
            return ast.Module()

    def find(self, module: str, bases: Sequence[PurePosixPath]) -> PurePosixPath | None:
        """The file of a Python module below one of the directories."""
        name = module.replace(".", "/")
        candidates = (base / path for base in bases for path in (f"{name}.py", f"{name}/__init__.py"))
        return next((candidate for candidate in candidates if candidate in self.files), None)

    def below(self, directory: PurePosixPath, pattern: str) -> list[PurePosixPath]:
        """Files that match the pattern, the nearest to the directory first."""
        names = fnmatch.filter(self._by_name, pattern.rpartition("/")[2])  # a source may have many uploads
        paths = (path for name in names for path in self._by_name[name])
        matches = [path for path in paths if path.is_relative_to(directory) and path.match(pattern)]
        return sorted(matches, key=lambda path: (len(path.parts), path))
