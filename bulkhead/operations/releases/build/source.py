"""The files of an application's source, from a directory or a Git repository."""

import contextlib
import os
import subprocess
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from bulkhead.config import places
from bulkhead.config.description.application import Application
from bulkhead.errors import SettingsError
from bulkhead.node.credentials import without_credentials
from bulkhead.operations.releases.build import git

# Excluded if the source is not in a Git work tree. In a work tree, .gitignore decides.
NEVER_SOURCE = {".git", ".hg", ".venv", "__pycache__", "node_modules"}
# Always excluded: the secrets and releases of an operator's project inside the source.
OPERATORS = {".ansible", ".lab", ".releases", places.VAULT_PASSWORD}
LFS_POINTER = b"version https://git-lfs.github.com/spec/v1\n"


@dataclass(frozen=True)
class SourceFile:
    path: str  # relative to the source, with slashes
    mode: str  # x: executable, f: plain, l: symbolic link
    content: bytes  # of a link: its target


@dataclass(frozen=True)
class Source:
    root: Path
    directory: str  # of the project, relative to the root; empty for the root itself
    commit: str  # with "-dirty" if files differ from it; empty outside of Git
    name: str  # for messages: a path, or a URL without credentials

    @property
    def project(self) -> Path:
        return self.root / self.directory


@contextlib.contextmanager
def opened(application: Application, revision: str = "") -> Iterator[Source]:
    """Yields the application's source. A source from a URL stays at one commit until the block exits.

    `revision`: a commit, tag or branch to use instead of the description's. A work tree is not modified.
    """
    ref = revision.removesuffix("-dirty")
    if git.is_url(application.source):
        with git.checkout(application.source, ref or application.ref) as (root, commit):
            yield _source(root, application, commit, without_credentials(application.source))
        return
    root = places.source(application.source)
    if not root.is_dir():
        raise SettingsError(
            f"The application's source {root} is not a directory.",
            hint="Correct application.source in the inventory: a directory, or the URL of a Git repository.",
        )
    if application.ref:
        raise SettingsError(
            f"application.ref is {application.ref!r}, but the source {root} is a directory, whose files are "
            "deployed as they are.",
            hint=f"Remove application.ref, or set application.source to file://{root.resolve()}",
        )
    current = git.commit_of(root)
    # A work tree with the same commit may still have the uncommitted changes of that time.
    if revision in ("", current):
        yield _source(root, application, current, str(root))
        return
    location = root.resolve()
    top = next((parent for parent in (location, *location.parents) if (parent / ".git").exists()), None)
    if top is None:
        raise SettingsError(
            f"The application's source {root} is not in a Git repository, so it has no revision {ref}.",
            hint="Set application.source to a clone, or to the repository's URL.",
        )
    with git.checkout(f"file://{top}", ref) as (checked_out, commit):
        yield _source(checked_out / location.relative_to(top), application, commit, str(root))


def _source(root: Path, application: Application, commit: str, name: str) -> Source:
    source = Source(root, (application.directory or "").strip("/"), commit, name)
    if not source.project.is_dir():
        at = f" at {application.ref or commit[:12]}" if git.is_url(application.source) else ""
        folders = ", ".join(sorted(entry.name for entry in root.glob("[!.]*") if entry.is_dir())[:10])
        raise SettingsError(
            f"There is no directory {application.directory} in {name}{at}.",
            hint=f"Correct application.directory in the inventory. The source has: {folders or 'none'}.",
        )
    return source


def read_toml(file: Path) -> dict[str, Any]:
    try:
        return tomllib.loads(file.read_text())
    except (tomllib.TOMLDecodeError, UnicodeDecodeError) as error:
        raise SettingsError(f"{file} is not valid TOML: {error}", hint="Correct the file.") from None


def source_files(source: Path, root: Path | None = None) -> list[SourceFile]:
    """Returns a release's files, sorted by path. `root`: the source's root, if `source` is a subdirectory.
    Symlinks to other parts of the source become copies."""
    files = []
    for path in sorted(source_paths(source)):
        if OPERATORS & {*path.split("/")}:
            continue
        full = source / path
        if full.is_symlink():
            target, location = str(full.readlink()), full.resolve()
            if not Path(target).is_absolute() and location.is_relative_to(source.resolve()):
                files.append(SourceFile(path, "l", target.encode()))
            elif root and location.is_relative_to(root.resolve()) and location.exists():
                files += _copied(path, location)
            else:
                raise SettingsError(
                    f"{full} is a symlink to {target}, outside the application's source.",
                    hint="Copy the file into the source: a release must contain everything that it needs.",
                )
        else:
            files.append(SourceFile(path, "x" if os.access(full, os.X_OK) else "f", full.read_bytes()))
    pointers = [file.path for file in files if file.content.startswith(LFS_POINTER)]
    if pointers:
        more = f" and {len(pointers) - 1} more" if len(pointers) > 1 else ""
        raise SettingsError(
            f"{source / pointers[0]}{more}: only the Git LFS pointer is checked out, not the content.",
            hint="Install Git LFS (apt install git-lfs && git lfs install). For a local directory, "
            f"also run: git -C {source} lfs pull",
        )
    return files


def _copied(path: str, location: Path) -> list[SourceFile]:
    """Returns the file or directory at `location`, renamed to `path`."""
    if location.is_dir():
        return [replace(file, path=f"{path}/{file.path}") for file in source_files(location)]
    return [SourceFile(path, "x" if os.access(location, os.X_OK) else "f", location.read_bytes())]


def source_paths(source: Path) -> Iterator[str]:
    names = list(_git_paths(source))
    if names:
        # Git also lists files that were deleted in the work tree.
        return (name for name in dict.fromkeys(names) if os.path.lexists(source / name))
    # No work tree, or a directory that Git ignores: every file belongs to the source.
    environments = {file.parent for file in source.rglob("pyvenv.cfg")} - {source}
    return (
        path.relative_to(source).as_posix()
        for path in source.rglob("*")
        if (path.is_file() or path.is_symlink())
        and path.suffix != ".pyc"
        and not NEVER_SOURCE & set(path.relative_to(source).parts)
        and not environments & set(path.parents)
    )


def _git_paths(source: Path) -> Iterator[str]:
    """Yields the files that Git would commit, including submodules; none outside a work tree. A Git error is
    never ignored, because the ignored files may contain secrets."""
    if not any((location / ".git").exists() for location in (source.resolve(), *source.resolve().parents)):
        return
    command = ["git", "-C", str(source), "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    try:
        output = subprocess.run(command, capture_output=True, check=True, env=git.environment())
    except FileNotFoundError:
        raise SettingsError(
            f"{source} is in a Git work tree, but Git is not installed here.", hint="apt install git"
        ) from None
    except subprocess.CalledProcessError as error:
        raise SettingsError(
            f"Git cannot list the files of {source}: {error.stderr.decode(errors='replace').strip()}",
            hint=f"To reproduce it, run: {' '.join(command)}",
        ) from None
    for name in os.fsdecode(output.stdout).split("\0")[:-1]:
        location = source / name
        if location.is_symlink() or not location.is_dir():
            yield name
        elif (location / ".git").exists():  # a submodule, or another repository
            yield from (f"{name.rstrip('/')}/{inner}" for inner in _git_paths(location))
        elif not any(location.iterdir()):
            raise SettingsError(
                f"The submodule {location} is empty: it was not checked out.",
                hint=f"Run: git -C {source} submodule update --init --recursive",
            )
