"""The cache of virtual environments, one for each set of packages."""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from bulkhead.node.build_release import origins
from bulkhead.node.build_release.hints import of_packages
from bulkhead.node.build_release.locks import ORIGIN, Lock
from bulkhead.node.build_release.steps import run
from bulkhead.node.build_release.tools import compile_all, pip, version_of

KEPT_ENVIRONMENTS = 3


def cached_environment(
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
            ("hashed", origins.with_origins(lock, environment), ["--require-hashes"]),
            ("direct", lock.direct, []),
        ):
            for index in dict.fromkeys(line.partition(ORIGIN)[2] for line in lines):
                options, variables = list(lock.options), dict(environment)
                if index:
                    # In a file, this replaces all earlier indexes. The pip that installs a package's build
                    # tools does not read the file, so it gets the usual indexes from the environment.
                    options.append(f"--index-url {index}")
                    usual = _usual_indexes(pip(home, python), environment)
                    variables["PIP_EXTRA_INDEX_URL"] = " ".join([usual, *origins.indexes(lock)])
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
