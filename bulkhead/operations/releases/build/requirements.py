"""Reads an application's requirements from pip, uv and Poetry files.

A lock is text with one requirement per line: a package with hashes, a Git commit, or a directory of the
source. Its paths are relative to the source's root.
"""

import os
import re
import tomllib
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from packaging.utils import canonicalize_name

from bulkhead.config.text_file import decode
from bulkhead.errors import SettingsError
from bulkhead.operations.releases.build import extras, indexes, poetry, uv
from bulkhead.operations.releases.build.source import NEVER_SOURCE, Source, read_toml

SEARCHED = ("uv.lock", "poetry.lock", "requirements.txt", "pyproject.toml")
LOCKS = {"uv.lock": uv.reader, "poetry.lock": poetry.reader}

COMMENT = re.compile(r"(^|\s+)#.*$", re.MULTILINE)
INCLUDED = re.compile(r"(?:-r|--requirement|(?P<limits>-c|--constraint))[ =]*(?P<file>\S+)")
EDITABLE = re.compile(r"(?:-e|--editable)[ =]*")
LINKS = re.compile(r"(?:-f|--find-links)[ =]*(?!\w+://)(\S+)")
NAMED_FILE = re.compile(r"[\w.\[\],-]+ ?@ ?(?=file:)")
PATH = re.compile(r"(?:file:(?://)?)?(?P<path>[^\s\[;]+)(?P<rest>.*)")
ARCHIVES = (".whl", ".zip", ".tar.gz", ".tar.bz2", ".tgz")
AT_COMMIT = re.compile(r"(\S+ ?@ ?)?git\+\S+@[0-9a-f]{40,64}(#\S*)?( *;.*)?")

_LOCK_FIRST = (
    "Run `uv lock` or `poetry lock`, and commit the file. For a member of a workspace, set "
    "application.source to the workspace, and application.directory to the member."
)
_HASH_FIRST = (
    "Pin them with `uv pip compile --generate-hashes --emit-index-url`, or use --index-url with an index "
    "that has all packages."
)
BUILD_TOOLS = ("flit", "hatch", "pdm", "poetry", "setuptools", "uv")


@dataclass(frozen=True)
class Requirements:
    file: str  # relative to the source's root
    lock: Callable[[str], str] | None  # by version of Python; None if the builder has to resolve `wanted`
    wanted: str = ""  # requirements for pip, in the project's directory
    options: tuple[str, ...] = ()  # pip's, for package indexes
    files: tuple[str, ...] = ()  # the file and those that it includes, relative to the source's root
    directories: tuple[str, ...] = ()  # packages of the source itself, relative to its root
    python: str = ""  # the Python versions that the project supports
    unlocked_sources: str = ""  # a message, if pip would ask the public index for private packages


def read(source: Source, given: str | None) -> Requirements:
    """`given`: the file's name in the project, and any `[EXTRA,GROUP]`; None to search for it."""
    given, wanted = extras.split(given) if given else (None, [])
    file = _find_file(source, given)
    name = os.path.relpath(file, source.root)
    if reader := LOCKS.get(file.name):
        project = _project_of(file, source)
        lines = reader(file, project, extras.selected(project / "pyproject.toml", wanted))
        all_lines = [_normalized(line, file.parent, source) for line in lines(None)]
        return Requirements(
            name,
            lambda python: _text(_normalized(line, file.parent, source) for line in lines(python)),
            directories=_directories(all_lines),
            python=_python(project / "pyproject.toml"),
        )
    if file.name == "pyproject.toml":
        selected = extras.selected(file, wanted)
        packages = _of_project(file, selected)
        unlocked = Requirements(
            name, None, unlocked_sources=_unlocked_sources(name, read_toml(file), selected)
        )
        if packages is not None:
            return replace(unlocked, wanted=_text(packages), python=_python(file))
        location = os.path.relpath(file.parent, source.project)
        directories = (os.path.relpath(file.parent, source.root),)
        suffix = f"[{','.join(selected.extras)}]" if selected.extras else ""
        groups = extras.requirements(read_toml(file), selected._replace(extras=()))
        return replace(unlocked, wanted=_text([f"-e {location}{suffix}", *groups]), directories=directories)
    if wanted:
        raise SettingsError(
            f"application.requirements names extras, but {name} has none.",
            hint=f"Remove the brackets, and add `-e .[{','.join(wanted)}]` to that file.",
        )
    return _of_text(source, file)


def require_locked_sources(requirements: Requirements) -> None:
    if requirements.unlocked_sources:
        raise SettingsError(
            f"{requirements.unlocked_sources}, so a build would ask the public index for private packages.",
            hint=_HASH_FIRST if requirements.files else _LOCK_FIRST,
        )


def deciding(files: Iterable[tuple[str, bytes]], requirements: Requirements) -> Iterator[bytes]:
    """Yields the file contents that affect how unlocked requirements resolve. `files`: the source's files."""
    for path, content in files:
        name = path.rpartition("/")[2]
        if path in requirements.files:
            yield content
        elif not requirements.directories:
            continue
        elif name == "pyproject.toml":
            yield _package_sections(content)
        elif name in ("setup.py", "setup.cfg") or re.search(r"(requirements|constraints).*\.(txt|in)$", path):
            yield content


def _package_sections(content: bytes) -> bytes:
    """Returns the parts of a pyproject.toml that affect its packages, or all of it if it is invalid."""
    try:
        project = tomllib.loads(content.decode())
    except ValueError:
        return content
    tools = {tool: project.get("tool", {}).get(tool) for tool in BUILD_TOOLS}
    return repr((project.get("project"), project.get("build-system"), tools)).encode()


def _find_file(source: Source, given: str | None) -> Path:
    project = source.project
    above = [project, *(location for location in project.parents if location.is_relative_to(source.root))]
    names = [given] if given else SEARCHED
    candidates = [location / name for location in above for name in names]
    if not given:
        # A uv workspace has one lock, above its members.
        locks = [location / "uv.lock" for location in above if uv.has_member(location / "uv.lock", project)]
        candidates = [*locks, *candidates]
    for file in candidates:
        if file.is_file() and (file.name != "pyproject.toml" or _names_packages(file)):
            return file
    if given:
        problem = f"{given} (application.requirements) is not in {source.name}"
    else:
        problem = f"{source.name} has none of {', '.join(SEARCHED)} with the application's packages"
        if source.directory:
            problem += f" in {source.directory}"
    others = sorted(
        path.relative_to(project).as_posix()
        for path in project.rglob("*.txt")
        if "requirements" in path.relative_to(project).as_posix()
        and not NEVER_SOURCE & set(path.relative_to(project).parts)
    )
    if others:
        hint = f"Set application.requirements to the file. The source has: {', '.join(others[:10])}."
    elif (project / "Pipfile.lock").is_file():
        hint = "Export and commit one: pipenv requirements --hash > requirements.txt"
    else:
        hint = "List the packages in requirements.txt, for example: pip freeze > requirements.txt"
    raise SettingsError(f"{problem}.", hint=hint)


def _names_packages(file: Path) -> bool:
    project = read_toml(file)
    return "project" in project or "poetry" in project.get("tool", {})


def _project_of(lock: Path, source: Source) -> Path:
    """The directory of the pyproject.toml that a lock belongs to: the application's, or one above it."""
    for location in (source.project, *source.project.parents):
        if (location / "pyproject.toml").is_file():
            return location
        if location == lock.parent:
            break
    raise SettingsError(
        f"{lock} has no pyproject.toml beside it.",
        hint="Add the file to the source, or set application.requirements to another file.",
    )


def _python(file: Path) -> str:
    project = read_toml(file)
    poetry_python = project.get("tool", {}).get("poetry", {}).get("dependencies", {}).get("python", "")
    return str(project.get("project", {}).get("requires-python", poetry_python))


def _of_project(file: Path, selected: extras.Selection) -> list[str] | None:
    """Returns the dependencies, or None if the project is itself a package. Like uv, it assumes that when
    there is a build system."""
    project = read_toml(file)
    tables = project.get("project", {})
    if not tables and project.get("tool", {}).get("poetry", {}).get("package-mode") is False:
        raise SettingsError(f"{file.parent} has no poetry.lock.", hint="Run `poetry lock` there.")
    if "build-system" in project or "dependencies" in tables.get("dynamic", ()):
        return None
    return _dependencies(project, selected)


def _dependencies(project: dict[str, Any], selected: extras.Selection) -> list[str]:
    return [*project.get("project", {}).get("dependencies", ()), *extras.requirements(project, selected)]


def _unlocked_sources(name: str, project: dict[str, Any], selected: extras.Selection) -> str:
    """pip ignores the tables in which uv, Poetry and PDM say where a package comes from."""
    tools = project.get("tool", {})
    table = tools.get("uv", {})
    wanted = {
        canonicalize_name(re.split(r"[^\w.-]", line.strip())[0]) for line in _dependencies(project, selected)
    }
    is_dynamic = "dependencies" in project.get("project", {}).get("dynamic", ())
    private = [key for key in table.get("sources", ()) if is_dynamic or canonicalize_name(key) in wanted]
    if private:
        return f"{name} has its own source for {', '.join(private)}, but no lock"
    entries = [
        *(entry for entry in table.get("index", ()) if not entry.get("explicit")),
        *(entry for tool in ("poetry", "pdm") for entry in tools.get(tool, {}).get("source", ())),
    ]
    urls = [
        *(entry.get("url") for entry in entries),
        table.get("index-url"),
        *table.get("extra-index-url", ()),
    ]
    return f"{name} has its own package index, but no lock" if indexes.options(filter(None, urls)) else ""


def _of_text(source: Source, file: Path) -> Requirements:
    files: dict[Path, None] = {}
    lines = [_normalized(line, base, source) for line, base in _lines(file, source, files)]
    options = [line for line in lines if line.startswith("-") and not EDITABLE.match(line)]
    packages = [line for line in lines if line not in options]
    hashed = [line for line in packages if " --hash=" in line]
    directories = _directories(packages)
    rest = [line for line in packages if line not in hashed and not _directories([line])]
    is_locked = bool(hashed) and all(map(AT_COMMIT.fullmatch, rest))
    text, name = _text([*options, *packages]), os.path.relpath(file, source.root)
    is_ambiguous = not is_locked and any(line.startswith("--extra-index-url") for line in options)
    return Requirements(
        name,
        (lambda _python: text) if is_locked else None,
        wanted=f"-r {os.path.relpath(file, source.project)}\n",
        options=tuple(options),
        files=tuple(os.path.relpath(path, source.root) for path in files),
        directories=directories,
        unlocked_sources=f"{name} has --extra-index-url, but no hashes" if is_ambiguous else "",
    )


def _lines(file: Path, source: Source, files: dict[Path, None]) -> Iterator[tuple[str, Path]]:
    """Yields the requirements and options of a file and its includes, each with its directory."""
    if file in files:
        return
    files[file] = None
    text = re.sub(r"\\\r?\n", " ", decode(file.read_bytes(), errors="surrogateescape"))
    for line in (" ".join(raw.split()) for raw in COMMENT.sub("", text).splitlines()):
        included = INCLUDED.fullmatch(line)
        if included and "://" not in included["file"]:
            other = Path(os.path.normpath(file.parent / included["file"]))
            if not other.is_file():
                raise SettingsError(
                    f"{file} includes {included['file']}, which does not exist.",
                    hint="Add the file to the source, or remove the line.",
                )
            _require_inside(other, source, str(file))
            inner = _lines(other, source, files)
            if included["limits"]:
                list(inner)  # pip reads them; here only their names count
            else:
                yield from inner
        elif line and line != "--require-hashes":
            yield line, file.parent


def _normalized(line: str, base: Path, source: Source) -> str:
    """Returns the line with paths relative to the source's root. Packages from Git are never editable,
    because a release contains no repositories."""
    if links := LINKS.fullmatch(line):
        location = Path(os.path.normpath(base / links[1]))
        return f"--find-links ./{os.path.relpath(location, source.root)}" if location.exists() else line
    editable = EDITABLE.match(line)
    if line.startswith("-") and not editable:
        return line
    requirement = line[editable.end() :] if editable else NAMED_FILE.sub("", line)
    match = PATH.fullmatch(requirement)
    if match is None or re.match(r"\w+\+|\w+://", requirement.removeprefix("file://")):
        return requirement
    location = Path(os.path.normpath(base / match["path"]))
    is_path = match["path"].startswith((".", "/")) or requirement.startswith("file:") or "/" in match["path"]
    if NAMED_FILE.match(line) and not location.exists():
        raise SettingsError(
            f"{line}: {location} does not exist. `pip freeze` writes such paths in conda environments.",
            hint="List the packages with their versions: pip list --format=freeze > requirements.txt",
        )
    if not (
        editable or (is_path and location.exists()) or match["path"].endswith(ARCHIVES) or location == base
    ):
        return requirement
    _require_inside(location, source, line)
    return f"{'-e ' if editable else ''}./{os.path.relpath(location, source.root)}{match['rest']}"


def _require_inside(location: Path, source: Source, requirement: str) -> None:
    root = Path(os.path.normpath(source.root))
    if not location.is_relative_to(root):
        common = Path(os.path.commonpath([location, source.project]))
        raise SettingsError(
            f"{requirement} refers to {location}, outside the application's source {source.name}.",
            hint=f"Set application.source to the directory that contains both, {common}, and "
            f"application.directory to {os.path.relpath(source.project, common)}.",
        )
    if not location.exists():
        raise SettingsError(
            f"{requirement}: {location} does not exist.", hint="Correct the application's requirements."
        )


def _directories(lines: Iterable[str]) -> tuple[str, ...]:
    matches = [PATH.fullmatch(EDITABLE.sub("", line, count=1)) for line in lines if " --hash=" not in line]
    return tuple(
        os.path.normpath(match["path"])
        for match in matches
        if match and match["path"].startswith(".") and not match["path"].endswith(ARCHIVES)
    )


def _text(lines: Iterable[str]) -> str:
    return "".join(f"{line}\n" for line in dict.fromkeys(lines))
