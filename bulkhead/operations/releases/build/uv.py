"""Reads uv.lock, with uv itself."""

import os
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet
from packaging.utils import canonicalize_name
from uv import find_uv_bin

from bulkhead.errors import SettingsError
from bulkhead.operations.releases.build import indexes
from bulkhead.operations.releases.build.extras import Selection
from bulkhead.operations.releases.build.source import read_toml

EXPORT = ["export", "--frozen", "--no-header", "--no-annotate", "--offline", "--no-progress"]


def has_member(lock: Path, project: Path) -> bool:
    """Whether the lock belongs to a workspace that includes this project."""
    if not lock.is_file():
        return False
    sources = [package.get("source", {}) for package in read_toml(lock).get("package", ())]
    path = os.path.relpath(project, lock.parent)
    return any(path in (source.get("editable"), source.get("virtual")) for source in sources)


def reader(file: Path, project: Path, selected: Selection) -> Callable[[str | None], list[str]]:
    """Returns a function that gives the lock's lines. pip later selects those for the Python version."""
    lock = read_toml(file)
    _require_match(file, project, lock)
    options = [f"--extra={name}" for name in selected.extras]
    options += [f"--group={name}" for name in selected.groups]
    options += [] if "dev" in selected.groups else ["--no-dev"]
    result = subprocess.run(
        # Without the project's settings for uv, which may require another version of it.
        [find_uv_bin(), *EXPORT, "--no-config", *options],
        cwd=project,
        env={**os.environ, "UV_PYTHON_DOWNLOADS": "never"},
        capture_output=True,
        text=True,
        check=False,
    )
    if result.returncode:
        raise SettingsError(
            f"uv cannot read {file}: {result.stderr.strip().removeprefix('error: ')}",
            hint=f"Run `uv lock` in {project}.",
        )
    registries = {
        f"{package['name']}=={package.get('version')}": package.get("source", {}).get("registry", "")
        for package in lock["package"]
    }
    lines = indexes.options(url for url in registries.values() if "://" in url)  # the others are directories
    for line in result.stdout.replace("\\\n", "").splitlines():
        lines.append(" ".join(line.split()) + indexes.origin(registries.get(line.partition(" ")[0], "")))
    return lambda _python: lines


def _require_match(file: Path, project: Path, lock: dict[str, Any]) -> None:
    """uv can check this too, but may need a package index and the project's own Python to do so."""
    pyproject = read_toml(project / "pyproject.toml").get("project", {})
    name = canonicalize_name(pyproject.get("name", ""))
    locked = next((package for package in lock.get("package", ()) if package["name"] == name), None)
    if locked is None:
        return
    entries = locked.get("metadata", {}).get("requires-dist", ())
    for text in pyproject.get("dependencies", ()):
        requirement = Requirement(text)
        if not any(_same(entry, requirement) for entry in entries):
            raise SettingsError(
                f"{file} does not match {project / 'pyproject.toml'}, which requires {text}.",
                hint=f"Run `uv lock` in {project}.",
            )


def _same(entry: dict[str, Any], requirement: Requirement) -> bool:
    # Packages from Git or a directory have no versions there.
    from_index = not entry.keys() & {"git", "url", "path", "directory", "editable", "virtual"}
    return entry["name"] == canonicalize_name(requirement.name) and (
        not from_index or SpecifierSet(entry.get("specifier", "")) == requirement.specifier
    )
