"""The inputs of a release: reads, hashes and archives them."""

import hashlib
import io
import json
import os
import tarfile
from collections.abc import Collection, Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from bulkhead.config import places
from bulkhead.config.description.application import Application
from bulkhead.errors import SettingsError
from bulkhead.node import build_release, layers
from bulkhead.operations.releases.build import local_files, modules, requirements, source
from bulkhead.operations.releases.build.requirements import Requirements
from bulkhead.operations.releases.build.source import Source, SourceFile, source_files
from bulkhead.operations.releases.manifest import Platform

BUILD_PROGRAM = Path(build_release.__file__).parent


@dataclass(frozen=True)
class Inputs:
    files: list[SourceFile]  # relative to the source's root
    directory: str  # of the project; empty for the source's root
    commit: str
    requirements: Requirements
    warnings: Sequence[str] = ()


def read(application: Application, revision: str = "", varying: Collection[str] = ()) -> Inputs:
    """Raises SettingsError if the source cannot be used. Contacts no host. `varying`: the names of
    `application_environment`."""
    with source.opened(application, revision) as opened:
        required = requirements.read(opened, application.requirements)
        files = {file.path: file for file in _below(opened, opened.directory)}
        for path in (*required.directories, *required.files):
            if path not in files and not (opened.root / path).is_relative_to(opened.project):
                files |= {file.path: file for file in _below(opened, path)}
        warnings = local_files.ignored_warnings(opened, list(files.values()))
        warnings += local_files.untracked_warnings(opened, list(files.values()))
        requirements.require_locked_sources(required)
        modules.refuse_copies(files, opened.name)
        given = local_files.cluster_variables(application, varying)
        files = {path: local_files.without_variables(file, given) for path, file in files.items()}
        files |= {file.path: file for file in _added(application, opened.directory)}
        in_order = [files[path] for path in sorted(files)]
        return Inputs(in_order, opened.directory, opened.commit, required, warnings)


def _added(application: Application, directory: str) -> list[SourceFile]:
    """Returns the overlay's files, with their paths in the source."""
    if application.overlay is None:
        return []
    overlay = places.project() / application.overlay
    if not overlay.is_dir():
        raise SettingsError(
            f"The application's overlay {overlay} is not a directory.",
            hint="Correct application.overlay in the inventory, or remove it.",
        )
    files = source_files(overlay)
    modules.refuse_copies((file.path for file in files), str(overlay))
    return [replace(file, path=os.path.join(directory, file.path)) for file in files]


def _below(opened: Source, path: str) -> list[SourceFile]:
    location = opened.root / path
    if location.is_file():
        return [SourceFile(path, "f", location.read_bytes())]
    return [
        SourceFile(os.path.normpath(f"{path}/{file.path}") if path else file.path, file.mode, file.content)
        for file in source_files(location, opened.root)
    ]


def release_id(
    application: Application,
    files: Sequence[SourceFile],
    platform: Platform,
    lock: str = "",
    python: str = "",
) -> str:
    """The same inputs give the same id on every machine. `python`: the version, unless it is Debian's."""
    digest = hashlib.sha256()
    inputs = {
        "name": application.name,
        "directory": application.directory,
        "lock": lock,
        "python": python,
        "frontends": [frontend.model_dump() for frontend in application.frontends],
        "environment": dict(application.environment),
        "build": [list(command) for command in application.build],
        "packages": debian_packages(application),
        "writable": sorted(application.links),
        "platform": asdict(platform),
        "modules": modules.files(),
        # A change of the build program may change the result.
        "build_program": [
            hashlib.sha256(file.read_bytes()).hexdigest()
            for file in (*sorted(BUILD_PROGRAM.glob("*.py")), Path(layers.__file__))
        ],
    }
    digest.update(json.dumps(inputs, sort_keys=True).encode())
    for file in files:
        line = [file.path, file.mode, hashlib.sha256(file.content).hexdigest()]
        digest.update(json.dumps(line).encode())
    return digest.hexdigest()[:12]


def debian_packages(application: Application) -> list[str]:
    """Returns the Debian packages that a build may depend on."""
    return sorted({*application.packages, *application.build_packages})


def lock_key(inputs: Inputs, platform: Platform, python: str = "") -> str:
    """Returns the cache key of the lock for requirements without hashes."""
    digest = hashlib.sha256(json.dumps([inputs.requirements.wanted, asdict(platform)]).encode())
    digest.update(".".join(python.split(".")[:2]).encode())
    files = ((file.path, file.content) for file in inputs.files if file.mode != "l")
    for content in requirements.deciding(files, inputs.requirements):
        digest.update(hashlib.sha256(content).digest())
    return digest.hexdigest()[:12]


def source_layers(files: Sequence[SourceFile]) -> dict[str, bytes]:
    """Returns tar files of the source, by their SHA-256."""
    by_path = {file.path: file for file in files}
    entries = (layers.Entry(file.path, file.mode, len(file.content), "") for file in files)
    archives = (_tar(by_path[entry.path] for entry in layer) for layer in layers.split(entries, depth=1))
    return {hashlib.sha256(archive).hexdigest(): archive for archive in archives}


def _tar(files: Iterable[SourceFile]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for file in files:
            entry = tarfile.TarInfo(file.path)
            entry.mode = 0o755 if file.mode == "x" else 0o644
            if file.mode == "l":
                entry.type, entry.linkname = tarfile.SYMTYPE, os.fsdecode(file.content)
                tar.addfile(entry)
            else:
                entry.size = len(file.content)
                tar.addfile(entry, io.BytesIO(file.content))
    return buffer.getvalue()
