"""Reads poetry.lock, of Poetry 1 and 2, without Poetry (ADR 57)."""

import re
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from packaging.markers import InvalidMarker, Marker
from packaging.requirements import Requirement
from packaging.specifiers import InvalidSpecifier, SpecifierSet
from packaging.utils import canonicalize_name

from bulkhead.errors import SettingsError
from bulkhead.operations.releases.build import indexes
from bulkhead.operations.releases.build.extras import Selection, requirements
from bulkhead.operations.releases.build.source import read_toml

Package = Mapping[str, Any]
# Poetry also writes ^1.2 and ~1.2, and 1.2 for ==1.2.
VERSIONS = re.compile(r"(\^|~=|~|[<>=!]=|[<>])?\s*([\w.*+!-]+)")


@dataclass(frozen=True)
class Wanted:
    name: str
    versions: str = ""
    marker: str = ""
    extras: frozenset[str] = frozenset()
    python: str = "*"  # the Python versions that need it


class _MarkerError(Exception):
    """Its argument is the package's name."""


def reader(file: Path, project: Path, selected: Selection) -> Callable[[str | None], list[str]]:
    """Returns a function that gives the lock's lines for a Python version, or for all versions with None."""
    lock, pyproject = read_toml(file), read_toml(project / "pyproject.toml")
    packages: dict[str, list[Package]] = {}
    for package in lock.get("package", ()):
        packages.setdefault(canonicalize_name(package["name"]), []).append(package)
    wanted = list(_main(pyproject, selected))
    for dependency in wanted:
        if not any(
            allows(dependency.versions, package["version"]) for package in packages.get(dependency.name, ())
        ):
            raise SettingsError(
                f"{file} does not match {project / 'pyproject.toml'}, which requires "
                f"{dependency.name} {dependency.versions}".rstrip()
                + ".",
                hint=f"Run `poetry lock` in {project}.",
            )
    hashes = lock.get("metadata", {}).get("files", {})  # where Poetry before 1.3 has them
    root = ["-e ."] if _is_package(pyproject, project) else []

    def lines(python: str | None) -> list[str]:
        try:
            chosen = _required(wanted, packages, python)
        except _MarkerError as error:
            raise SettingsError(
                f"{file} has an invalid marker for {error}.",
                hint=f"Run `poetry lock` in {project}.",
            ) from None
        pinned = [
            _line(package, package.get("files") or hashes.get(package["name"], ())) for package in chosen
        ]
        return [*_indexes(chosen), *root, *pinned]

    return lines


def _main(pyproject: Mapping[str, Any], selected: Selection) -> Iterator[Wanted]:
    """Yields the project's dependencies, including the selected extras and groups."""
    project, tool = pyproject.get("project", {}), pyproject.get("tool", {}).get("poetry", {})
    for text in (*project.get("dependencies", ()), *requirements(pyproject, selected)):
        requirement = Requirement(text)
        versions, marker = str(requirement.specifier), str(requirement.marker or "")
        yield Wanted(canonicalize_name(requirement.name), versions, marker, frozenset(requirement.extras))
    if "dependencies" not in project:
        optional = [name for extra in selected.extras for name in tool.get("extras", {}).get(extra, ())]
        yield from _dependencies(tool.get("dependencies", {}), {*map(canonicalize_name, optional)})
    for group in selected.groups:
        yield from _dependencies(tool.get("group", {}).get(group, {}).get("dependencies", {}))


def _dependencies(table: Mapping[str, Any], optional: Collection[str] = ()) -> Iterator[Wanted]:
    """`optional`: the optional packages to include."""
    for name, value in table.items():
        for constraint in value if isinstance(value, list) else [value]:
            constraint = constraint if isinstance(constraint, dict) else {"version": constraint}
            is_extra = "extra ==" in constraint.get("markers", "") or canonicalize_name(name) in optional
            if name != "python" and (is_extra or not constraint.get("optional")):
                versions, extras = constraint.get("version", ""), frozenset(constraint.get("extras", ()))
                platform = f'sys_platform == "{constraint["platform"]}"' if "platform" in constraint else ""
                marker = " and ".join(f"({part})" for part in (constraint.get("markers"), platform) if part)
                yield Wanted(canonicalize_name(name), versions, marker, extras, constraint.get("python", "*"))


def _required(
    wanted: list[Wanted], packages: Mapping[str, list[Package]], python: str | None
) -> list[Package]:
    """Returns the wanted packages and their transitive dependencies."""
    pending = [package for package in wanted if _is_required(package, python, frozenset())]
    extras: dict[str, frozenset[str]] = {}
    chosen: dict[str, list[Package]] = {}
    while pending:
        dependency = pending.pop()
        if dependency.name not in packages or (
            dependency.name in extras and dependency.extras <= extras[dependency.name]
        ):
            continue
        extras[dependency.name] = extras.get(dependency.name, frozenset()) | dependency.extras
        for package in chosen.setdefault(
            dependency.name, _matching(packages[dependency.name], dependency, python)
        ):
            others = _dependencies(package.get("dependencies", {}))
            pending += [other for other in others if _is_required(other, python, extras[dependency.name])]
    return [package for name in sorted(chosen) for package in chosen[name]]


def _is_required(wanted: Wanted, python: str | None, extras: frozenset[str]) -> bool:
    try:
        return _applies(wanted.marker, python, extras) and (python is None or allows(wanted.python, python))
    except InvalidMarker:
        raise _MarkerError(wanted.name) from None


def _applies(marker: str, python: str | None, extras: frozenset[str]) -> bool:
    if not marker:
        return True
    if python is None:
        return "extra ==" not in marker or any(f'"{extra}"' in marker for extra in extras)
    environment = {
        "implementation_name": "cpython",
        "implementation_version": python,
        "os_name": "posix",
        "platform_python_implementation": "CPython",
        "platform_system": "Linux",
        "python_full_version": python,
        "python_version": ".".join(python.split(".")[:2]),
        "sys_platform": "linux",
    }
    return any(Marker(marker).evaluate({**environment, "extra": extra}) for extra in extras or {""})


def _matching(versions: list[Package], wanted: Wanted, python: str | None) -> list[Package]:
    """A lock can have several versions of a package, for different Pythons and platforms."""
    if python is None or len(versions) == 1:
        return versions
    matching = []
    for package in versions:
        marker = package.get("markers", "")
        marker = marker.get("main", "") if isinstance(marker, dict) else marker
        limits = Wanted(wanted.name, marker=marker, python=package.get("python-versions", "*"))
        if _is_required(limits, python, frozenset(re.findall(r'extra == "(.+?)"', marker))):
            matching.append(package)
    return ([package for package in matching if allows(wanted.versions, package["version"])] or matching)[-1:]


def allows(versions: str, version: str) -> bool:
    """Whether the version is in a range as Poetry writes it. Unknown forms allow every version."""
    try:
        return any(
            all(
                SpecifierSet(_standard(*clause)).contains(version, prereleases=True)
                for clause in VERSIONS.findall(part)
            )
            for part in versions.split("||")
        )
    except InvalidSpecifier:
        return True


def _standard(operator: str, version: str) -> str:
    if version == "*":
        return ""
    if operator not in ("^", "~"):
        return f"{operator or '=='}{version}"
    numbers = [int(part) for part in re.findall(r"\d+", version.partition("-")[0])]
    # The component that must not change: the second of ~1.2.3, and the first non-zero one of ^1.2.3.
    fixed = min(len(numbers), 2) - 1
    if operator == "^":
        fixed = next((index for index, number in enumerate(numbers) if number), len(numbers) - 1)
    return f">={version},<{'.'.join(map(str, [*numbers[:fixed], numbers[fixed] + 1]))}"


def _line(package: Package, files: list[Mapping[str, str]]) -> str:
    name, source = package["name"], package.get("source", {})
    if source.get("type") == "git":
        within = f"#subdirectory={source['subdirectory']}" if source.get("subdirectory") else ""
        return f"{name} @ git+{source['url']}@{source['resolved_reference']}{within}"
    if source.get("type") == "directory":
        return f"{'-e ' if package.get('develop') else ''}./{source['url']}"
    hashes = "".join(f" --hash={file['hash']}" for file in files)
    if source.get("type") == "file":
        return f"./{source['url']}{hashes}"
    if source.get("type") == "url":
        return f"{name} @ {source['url']}{hashes}"
    return f"{name}=={package['version']}{hashes}{indexes.origin(source.get('url', ''))}"


def _indexes(packages: list[Package]) -> list[str]:
    sources = [package.get("source", {}) for package in packages]
    return indexes.options(source["url"] for source in sources if source.get("type") == "legacy")


def _is_package(pyproject: Mapping[str, Any], project: Path) -> bool:
    """Whether `poetry install` installs the project itself. Many sites have no package of the project's name,
    and nobody notices that this step fails."""
    tool = pyproject.get("tool", {}).get("poetry", {})
    name = pyproject.get("project", {}).get("name") or tool.get("name") or ""
    if "build-system" not in pyproject or not tool.get("package-mode", True) or not name:
        return False
    module = canonicalize_name(name).replace("-", "_")
    paths = [project / module, project / "src" / module, project / f"{module}.py"]
    return "packages" in tool or any(path.exists() for path in paths)
