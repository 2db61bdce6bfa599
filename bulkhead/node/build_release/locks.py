"""Parses a lock, and resolves one from requirements.

A lock is text with one requirement per line: a version with hashes, a URL pinned to a commit, or a source
directory.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from bulkhead.node.build_release.hints import of_packages
from bulkhead.node.build_release.steps import run
from bulkhead.node.build_release.tools import DEBIAN_PYTHON, pip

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
