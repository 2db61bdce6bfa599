"""Mistakes in the files of an inventory, which Ansible reports without their place or not at all."""

from collections.abc import Iterable, Iterator
from fnmatch import fnmatch
from pathlib import Path
from typing import Any

from bulkhead.config import secrets_file
from bulkhead.config.file_limits import require_shallow, require_small
from bulkhead.config.places import FILES
from bulkhead.errors import SettingsError

SUFFIXES = ("", ".yml", ".yaml", ".json")  # of the files that Ansible reads as variables


def check(sources: Iterable[Path], *, groups: str) -> None:
    """Raises SettingsError for the first file that is not YAML, and for a description without content.
    `groups` is a pattern for the groups and hosts whose files are read."""
    files = [file for source in sources for file in _files(source, groups)]
    variables = {file: secrets_file.check(file) for file in files}
    # Otherwise the inventory would silently have Bulkhead's example.
    own = [file for file in files if not file.is_relative_to(FILES)]
    for file in own:
        if file.name == "hosts.yml" and not file.read_text().strip("-\r\n "):
            raise SettingsError(
                f"{file} is empty.", hint="List the hosts and their groups (docs/your-own-hosts.md)."
            )
    if not any("application" in variables[file] for file in own):
        for file in own:
            if file.stem == "application":
                raise SettingsError(
                    f"{file} describes no application.",
                    hint="Remove the file, then run: bulkhead app.inspect DIRECTORY",
                )


def variable(sources: Iterable[Path], name: str) -> Any:
    """A variable of group_vars/all, or None. Needs no hosts, and ignores encrypted files."""
    file = defining(sources, name)
    return secrets_file.check(file)[name] if file else None


def defining(sources: Iterable[Path], name: str) -> Path | None:
    """The last file that sets the variable for all hosts."""
    files = [file for source in sources for file in _files(source, "all")]
    return next((file for file in reversed(files) if name in secrets_file.check(file)), None)


def own_files(sources: Iterable[Path]) -> list[Path]:
    """The operator's files, without Bulkhead's and those that the lab generates. Raises SettingsError
    for one that is unsafe to parse."""
    own = (source for source in sources if not source.is_relative_to(FILES) and ".lab" not in source.parts)
    files = [file for source in own for file in _files(source, "*")]
    for file in files:
        require_small(file)
        require_shallow(file.read_text("utf-8", errors="replace"), file)
    return files


def _files(source: Path, groups: str) -> Iterator[Path]:
    files = [source / "hosts.yml"]
    for path in sorted(source.glob("*_vars/*")):
        if fnmatch(path.stem, groups):
            files += sorted(path.rglob("*")) if path.is_dir() else [path]
    for file in files:
        is_read = file.suffix in SUFFIXES and not file.name.endswith("~")
        if file.is_file() and is_read and not file.name.startswith("."):
            yield file
