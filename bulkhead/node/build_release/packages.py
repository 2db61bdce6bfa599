"""The Python environment of a release, installed by pip from locked requirements.

A lock is text with one requirement in each line: with hashes; a URL at a certain commit; or a directory of
the source. pip builds what has no wheel, and keeps the wheels in its cache.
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
from bulkhead.node.errors import Refusal

INTERPRETER = "/usr/bin/python3"
DEBIAN_PYTHON = Path(INTERPRETER)
KEPT_ENVIRONMENTS = 3
# Python never checks this bytecode: nodes cannot rewrite it, and a release's sources do not change.
COMPILE = ["-m", "compileall", "-q", "--invalidation-mode", "unchecked-hash"]
DIRECTORY = re.compile(r"(?P<editable>-e )?(?P<path>\.[^\s\[;]*)(?P<extras>\[[^\]]*\])?")


@dataclass(frozen=True)
class Lock:
    options: tuple[str, ...] = ()  # package indexes
    hashed: tuple[str, ...] = ()
    direct: tuple[str, ...] = ()  # without a hash: commits of Git, for example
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
    own = home / f"pip-{version_of(python)}"
    if not (own / "complete").exists():
        say("environment: preparing pip, once")
        subprocess.run([python, "-m", "venv", "--clear", str(own)], check=True, stdout=sys.stderr)
        (own / "complete").touch()
    return [str(own / "bin/python"), "-m", "pip"]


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
) -> Path:
    """Makes the environment `target`: a copy of the one that this builder has for the same `key`. Returns the
    directory in which that one is kept."""
    kept = home / "environments"
    kept.mkdir(exist_ok=True)
    with alone(home / "environments.lock"):  # two operators may build at once
        own = _kept_environment(home, kept, lock, key, source, environment, python)
        say(f"packages: those of {own.name}")
        # Faster than shutil, and copies no data on XFS and Btrfs.
        run("copy", ["cp", "--archive", "--reflink=auto", f"{own}/venv", str(target)], environment, home)
    # Its scripts name their interpreter by its whole path.
    for path in [target / "pyvenv.cfg", *(target / "bin").iterdir()]:
        if path.is_file() and not path.is_symlink() and b"\0" not in (content := path.read_bytes()):
            path.write_bytes(content.replace(bytes(own / "venv"), bytes(target)))
    return own


def install_directories(
    home: Path,
    lock: Lock,
    source: Path,
    target: Path,
    release: str,
    environment: Mapping[str, str],
    python: Path = DEBIAN_PYTHON,
) -> None:
    """Installs packages of the source itself. Only those in the release can be editable there."""
    application = target.parent / "app"
    # Their tools take the version from Git, whose history the release does not have.
    versions = dict.fromkeys(["SETUPTOOLS_SCM_PRETEND_VERSION", "PBR_VERSION"], f"0+{release}")
    for line in lock.directories:
        found = DIRECTORY.fullmatch(line)
        assert found is not None
        place = (source / found["path"]).resolve()
        editable = ["--editable"] if found["editable"] and place.is_relative_to(application) else []
        words = [
            "install",
            "--quiet",
            "--no-deps",
            "--no-compile",
            "--use-pep517",
            "--ignore-requires-python",
        ]
        words += [*editable, str(place)]
        command = [*pip(home, python), "--python", f"{target}/bin/python", *words]
        before = set(place.glob("*"))
        run("packages", command, {**environment, **versions}, application, of_packages, f"pip install {line}")
        if not editable:
            for left in set(place.glob("*")) - before:  # setuptools builds in the source
                shutil.rmtree(left)
            compile_all(target, environment, python)


def check(
    home: Path,
    target: Path,
    environment: Mapping[str, str],
    same_as: Path | None,
    python: Path = DEBIAN_PYTHON,
) -> list[str]:
    """Refuses an environment in which a package is missing. Returns conflicts of versions, which locks may
    have on purpose. `same_as`: a kept environment with the same packages, which has to pass only once."""
    if same_as and (same_as / "passed").exists():
        return []
    done = subprocess.run(
        [*pip(home, python), "--python", f"{target}/bin/python", "check"],
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    if same_as and not done.returncode:
        with contextlib.suppress(FileNotFoundError):  # another build has removed it
            (same_as / "passed").touch()
    lines = done.stdout.splitlines() if done.returncode else []
    if lacking := [line.rstrip(".") for line in lines if "which is not installed" in line]:
        raise Refusal(
            f"the lock is not complete: {'; '.join(lacking)}.\n"
            "  Lock the packages again, with all that they require."
        )
    return lines


def _kept_environment(
    home: Path,
    kept: Path,
    lock: Lock,
    key: Sequence[str],
    source: Path,
    environment: Mapping[str, str],
    python: Path,
) -> Path:
    inputs = [str(python), version_of(python), Path(__file__).read_text(), *key]
    own = kept / hashlib.sha256("\0".join(inputs).encode()).hexdigest()[:24]
    if not (own / "complete").exists():
        shutil.rmtree(own, ignore_errors=True)
        own.mkdir()
        made = own / "venv"
        run("environment", [str(python), "-m", "venv", "--without-pip", str(made)], environment, own)
        command = [*pip(home, python), "--python", f"{made}/bin/python", "install", "--quiet", "--no-deps"]
        command += ["--no-compile", "--use-pep517"]
        # pip takes hashes for all requirements or for none.
        for name, lines, words in (
            ("hashed", lock.hashed, ["--require-hashes"]),
            ("direct", lock.direct, []),
        ):
            if lines:
                file = own / f"{name}.txt"
                file.write_text("\n".join([*lock.options, *lines, ""]))
                words = [*words, "--requirement", str(file)]
                run("packages", [*command, *words], environment, source, of_packages, "pip install")
        compile_all(made, environment, python)
    (own / "complete").touch()
    os.utime(own)
    newest = sorted(kept.iterdir(), key=lambda path: path.stat().st_mtime, reverse=True)
    for old in newest[KEPT_ENVIRONMENTS:]:
        shutil.rmtree(old)
    return own


def resolve(
    home: Path,
    wanted: str,
    project: Path,
    source: Path,
    environment: Mapping[str, str],
    python: Path = DEBIAN_PYTHON,
) -> str:
    """The lock for requirements without hashes. `source` has `project`, and both may be written to."""
    with tempfile.TemporaryDirectory(dir=home) as place:
        # Beside the files that it includes.
        requirements = project / ".bulkhead-requirements.txt"
        requirements.write_text(wanted)
        report = Path(place) / "report.json"
        words = ["install", "--dry-run", "--ignore-installed", "--quiet", "--use-pep517"]
        words += ["--report", str(report), "--requirement", str(requirements)]
        run(
            "resolving",
            [*pip(home, python), *words],
            environment,
            project,
            of_packages,
            "pip install --dry-run",
        )
        found = json.loads(report.read_text())["install"]
    return "".join(sorted(f"{line_of(item, source)}\n" for item in found))


def line_of(item: Mapping[str, Any], source: Path) -> str:
    """The line of a lock for one package in a report of pip."""
    name, version = item["metadata"]["name"], item["metadata"]["version"]
    found = item["download_info"]
    url, path = found["url"], unquote(found["url"].removeprefix("file://"))
    within = f"#subdirectory={found['subdirectory']}" if found.get("subdirectory") else ""
    if "dir_info" in found:
        editable = "-e " if found["dir_info"].get("editable") else ""
        return f"{editable}./{os.path.relpath(path, source)}"
    if "vcs_info" in found:
        vcs = found["vcs_info"]
        named = f"{name} @ " if "://" in url.replace(":///", "") else ""  # pip refuses it for local paths
        return f"{named}{vcs['vcs']}+{url}@{vcs['commit_id']}{within}"
    sha256 = found["archive_info"].get("hashes", {}).get("sha256")
    if not sha256 and url.startswith("file://"):
        sha256 = hashlib.sha256(Path(path).read_bytes()).hexdigest()
    checked = f" --hash=sha256:{sha256}" if sha256 else ""  # some package indexes have none
    if not item.get("is_direct"):
        return f"{name}=={version}{checked}"
    if url.startswith("file://") and Path(path).is_relative_to(source):
        return f"./{os.path.relpath(path, source)}{checked}"
    return f"{name} @ {url}{within}{checked}"


@contextlib.contextmanager
def alone(path: Path) -> Iterator[None]:
    with open(path, "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
