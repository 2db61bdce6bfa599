"""The Python environment of a release, installed by pip from locked requirements.

A lock is text with one requirement per line: a version with hashes, a URL pinned to a commit, or a source
directory. pip builds what has no wheel, and keeps the wheels in its cache.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import json
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from bulkhead.node.build_release.hints import of_packages
from bulkhead.node.build_release.steps import run, say
from bulkhead.node.build_release.working_copy import WorkingCopy
from bulkhead.node.errors import Refusal

INTERPRETER = "/usr/bin/python3"
DEBIAN_PYTHON = Path(INTERPRETER)
KEPT_ENVIRONMENTS = 3
# Python never checks this bytecode: hosts cannot rewrite it, and a release's sources do not change.
COMPILE = ["-m", "compileall", "-q", "--invalidation-mode", "unchecked-hash"]
DIRECTORY = re.compile(r"(?P<editable>-e )?(?P<path>\.[^\s\[;]*)(?P<extras>\[[^\]]*\])?")
ORIGIN = "  # only from "  # after a requirement: its private index


@dataclass(frozen=True)
class Lock:
    options: tuple[str, ...] = ()  # package indexes
    hashed: tuple[str, ...] = ()
    direct: tuple[str, ...] = ()  # without a hash: Git commits, for example
    directories: tuple[str, ...] = ()  # of the source, relative to its root


def parse(text: str) -> Lock:
    lines = [line.strip() for line in text.splitlines() if line.strip() and not line.startswith("#")]
    directories = [line for line in lines if DIRECTORY.fullmatch(line)]
    hashed = [line for line in lines if " --hash=" in line]
    options = [line for line in lines if line.startswith("-") and line not in directories]
    rest = [line for line in lines if line not in {*options, *hashed, *directories}]
    return Lock(tuple(options), tuple(hashed), tuple(rest), tuple(directories))


def pip(home: Path, python: Path = DEBIAN_PYTHON) -> list[str]:
    """The builder's own pip; releases have none. Each Python version gets its own."""
    venv = home / f"pip-{version_of(python)}"
    if not (venv / "complete").exists():
        say("environment: preparing pip, once")
        subprocess.run([python, "-m", "venv", "--clear", str(venv)], check=True, stdout=sys.stderr)
        (venv / "complete").touch()
    return [str(venv / "bin/python"), "-m", "pip"]


def version_of(python: Path) -> str:
    if python == DEBIAN_PYTHON:
        return platform.python_version()
    return subprocess.run([python, "-V"], capture_output=True, text=True, check=True).stdout.split()[1]


def compile_all(place: Path, environment: Mapping[str, str], python: Path = DEBIAN_PYTHON) -> None:
    """Compiles bytecode and ignores errors: templates and files for other Pythons do not compile."""
    say(f"bytecode: {place}")
    subprocess.run(
        [str(python), *COMPILE, str(place)],
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        check=False,
    )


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
        cached = _cached_environment(home, cache, lock, key, source, environment, python)
        say(f"packages: using environment {cached.name}")
        (copy or WorkingCopy(target.parent)).create(cached, environment)
    # Its scripts name their interpreter by its absolute path.
    for path in [target / "pyvenv.cfg", *(target / "bin").iterdir()]:
        if path.is_file() and not path.is_symlink() and b"\0" not in (content := path.read_bytes()):
            path.write_bytes(content.replace(bytes(cached / "venv"), bytes(target)))
    return cached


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
    # Their tools take the version from Git, whose history the release does not have.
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


def _cached_environment(
    home: Path,
    cache: Path,
    lock: Lock,
    key: Sequence[str],
    source: Path,
    environment: Mapping[str, str],
    python: Path,
) -> Path:
    inputs = [str(python), version_of(python), Path(__file__).read_text(), *key]
    cached = cache / hashlib.sha256("\0".join(inputs).encode()).hexdigest()[:24]
    if not (cached / "complete").exists():
        shutil.rmtree(cached, ignore_errors=True)
        cached.mkdir()
        venv = cached / "venv"
        run("environment", [str(python), "-m", "venv", "--without-pip", str(venv)], environment, cached)
        command = [*pip(home, python), "--python", f"{venv}/bin/python", "install", "--quiet", "--no-deps"]
        command += ["--no-compile", "--use-pep517"]
        # pip takes hashes for all requirements or for none.
        for name, lines, arguments in (
            ("hashed", lock.hashed, ["--require-hashes"]),
            ("direct", lock.direct, []),
        ):
            for index in dict.fromkeys(line.partition(ORIGIN)[2] for line in lines):
                options, variables = list(lock.options), dict(environment)
                if index:
                    # In a file, this replaces all other indexes. The pip that installs a package's build
                    # tools does not read the file, so it gets the usual indexes from the environment.
                    options = [f"--index-url {index}"]
                    variables["PIP_EXTRA_INDEX_URL"] = _usual_indexes(pip(home, python), environment)
                file = cached / f"{name}.txt"
                group = [line for line in lines if line.partition(ORIGIN)[2] == index]
                file.write_text("\n".join([*options, *group, ""]))
                install = [*command, *arguments, "--requirement", str(file)]
                run("packages", install, variables, source, of_packages, "pip install")
        compile_all(venv, environment, python)
    (cached / "complete").touch()
    os.utime(cached)
    newest = sorted(cache.iterdir(), key=lambda path: path.stat().st_mtime, reverse=True)
    for old in newest[KEPT_ENVIRONMENTS:]:
        shutil.rmtree(old)
    return cached


def _usual_indexes(program: Sequence[str], environment: Mapping[str, str]) -> str:
    """The indexes of pip's configuration and environment, separated by spaces."""
    listing = subprocess.check_output([*program, "config", "list"], env=environment, text=True)
    settings = re.findall(r"(?m)^\S+\.(extra-)?index-url='(.*)'$", listing)
    urls = [value.replace("\\n", " ") for _, value in settings]
    if all(is_extra for is_extra, _ in settings):  # only its help names pip's default
        wide = {**environment, "COLUMNS": "500"}
        usage = subprocess.check_output([*program, "install", "--help"], env=wide, text=True)
        urls += re.findall(r"--index-url .*?\(default (\S+)\)", usage)
    return " ".join(urls)


def resolve(
    home: Path,
    wanted: str,
    project: Path,
    source: Path,
    environment: Mapping[str, str],
    python: Path = DEBIAN_PYTHON,
) -> str:
    """The lock for requirements without hashes. `source` contains `project`, and both may be modified."""
    with tempfile.TemporaryDirectory(dir=home) as scratch:
        # Beside the files that it includes.
        requirements = project / ".bulkhead-requirements.txt"
        requirements.write_text(wanted)
        report = Path(scratch) / "report.json"
        arguments = ["install", "--dry-run", "--ignore-installed", "--quiet", "--use-pep517"]
        arguments += ["--report", str(report), "--requirement", str(requirements)]
        run(
            "resolving",
            [*pip(home, python), *arguments],
            environment,
            project,
            of_packages,
            "pip install --dry-run",
        )
        resolved = json.loads(report.read_text())["install"]
    return "".join(sorted(f"{line_of(item, source)}\n" for item in resolved))


def line_of(item: Mapping[str, Any], source: Path) -> str:
    """The lock line for one package in pip's installation report."""
    name, version = item["metadata"]["name"], item["metadata"]["version"]
    download = item["download_info"]
    url, path = download["url"], unquote(download["url"].removeprefix("file://"))
    subdirectory = f"#subdirectory={download['subdirectory']}" if download.get("subdirectory") else ""
    if "dir_info" in download:
        editable = "-e " if download["dir_info"].get("editable") else ""
        return f"{editable}./{os.path.relpath(path, source)}"
    if "vcs_info" in download:
        vcs = download["vcs_info"]
        named = f"{name} @ " if "://" in url.replace(":///", "") else ""  # pip refuses it for local paths
        return f"{named}{vcs['vcs']}+{url}@{vcs['commit_id']}{subdirectory}"
    sha256 = download["archive_info"].get("hashes", {}).get("sha256")
    if not sha256 and url.startswith("file://"):
        sha256 = hashlib.sha256(Path(path).read_bytes()).hexdigest()
    hash_option = f" --hash=sha256:{sha256}" if sha256 else ""  # some package indexes have none
    if not item.get("is_direct"):
        return f"{name}=={version}{hash_option}"
    if url.startswith("file://") and Path(path).is_relative_to(source):
        return f"./{os.path.relpath(path, source)}{hash_option}"
    return f"{name} @ {url}{subdirectory}{hash_option}"


@contextlib.contextmanager
def alone(path: Path) -> Iterator[None]:
    with open(path, "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
