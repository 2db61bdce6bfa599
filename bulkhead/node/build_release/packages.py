"""Installs the packages of a release. pip builds what has no wheel, and keeps the wheels in its cache."""

from __future__ import annotations

import contextlib
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from bulkhead.node.build_release.environments import cached_environment
from bulkhead.node.build_release.hints import of_packages
from bulkhead.node.build_release.locks import DIRECTORY, Lock
from bulkhead.node.build_release.steps import run, say
from bulkhead.node.build_release.tools import DEBIAN_PYTHON, alone, compile_all, pip
from bulkhead.node.build_release.working_copy import WorkingCopy
from bulkhead.node.errors import Refusal


def install(
    home: Path,
    lock: Lock,
    key: Sequence[str],
    source: Path,
    target: Path,
    environment: Mapping[str, str],
    python: Path = DEBIAN_PYTHON,
    copy: WorkingCopy | None = None,
) -> Path:
    """Creates the virtual environment `target` as a copy of the cached one for `key`. Returns the cache
    directory."""
    cache = home / "environments"
    cache.mkdir(exist_ok=True)
    with alone(home / "environments.lock"):  # two operators may build at once
        cached = cached_environment(home, cache, lock, key, source, environment, python)
        say(f"packages: using environment {cached.name}")
        _copy(cached, target, copy or WorkingCopy(target.parent, "python"), environment)
    # Its scripts name their interpreter by its absolute path.
    for path in [target / "pyvenv.cfg", *(target / "bin").iterdir()]:
        if path.is_file() and not path.is_symlink() and b"\0" not in (content := path.read_bytes()):
            path.write_bytes(content.replace(bytes(cached / "venv"), bytes(target)))
    return cached


def _copy(cached: Path, target: Path, copy: WorkingCopy, environment: Mapping[str, str]) -> None:
    source = cached / "venv"
    created = (source / "pyvenv.cfg").stat().st_mtime_ns  # differs if the cache was rebuilt
    key = f"{cached.name}-{created}"
    target.mkdir()
    is_reused = copy.take(key)
    names = [str(path) for path in source.iterdir() if not (is_reused and path.name == "lib")]
    # Faster than shutil, and copies no data on XFS and Btrfs.
    run("copy", ["cp", "--archive", "--reflink=auto", *names, str(target)], environment, target)
    if not is_reused:
        copy.record(key, [target / "lib"])


def install_directories(
    home: Path,
    lock: Lock,
    source: Path,
    target: Path,
    release: str,
    environment: Mapping[str, str],
    python: Path = DEBIAN_PYTHON,
) -> None:
    """Installs local packages from the source. Only those inside the release can be editable."""
    application = target.parent / "app"
    # setuptools-scm and pbr derive a package's version from its Git history, which the release lacks.
    versions = dict.fromkeys(["SETUPTOOLS_SCM_PRETEND_VERSION", "PBR_VERSION"], f"0+{release}")
    for line in lock.directories:
        match = DIRECTORY.fullmatch(line)
        assert match is not None
        directory = (source / match["path"]).resolve()
        editable = ["--editable"] if match["editable"] and directory.is_relative_to(application) else []
        arguments = [
            "install",
            "--quiet",
            "--no-deps",
            "--no-compile",
            "--use-pep517",
            "--ignore-requires-python",
        ]
        arguments += [*editable, str(directory)]
        command = [*pip(home, python), "--python", f"{target}/bin/python", *arguments]
        before = set(directory.glob("*"))
        run("packages", command, {**environment, **versions}, application, of_packages, f"pip install {line}")
        if not editable:
            for leftover in set(directory.glob("*")) - before:  # setuptools builds in the source
                shutil.rmtree(leftover)
            compile_all(target, environment, python)


def check(
    home: Path,
    target: Path,
    environment: Mapping[str, str],
    same_as: Path | None,
    python: Path = DEBIAN_PYTHON,
) -> list[str]:
    """Raises Refusal if a package is missing. Returns version conflicts, which may be deliberate. `same_as`:
    a cached environment with the same packages, which needs to pass only once."""
    if same_as and (same_as / "passed").exists():
        return []
    result = subprocess.run(
        [*pip(home, python), "--python", f"{target}/bin/python", "check"],
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    if same_as and not result.returncode:
        with contextlib.suppress(FileNotFoundError):  # another build has removed it
            (same_as / "passed").touch()
    lines = result.stdout.splitlines() if result.returncode else []
    if missing := [line.rstrip(".") for line in lines if "which is not installed" in line]:
        raise Refusal(
            f"the lock is incomplete: {'; '.join(missing)}.\n"
            "  Lock the packages again, with all their dependencies."
        )
    return lines
