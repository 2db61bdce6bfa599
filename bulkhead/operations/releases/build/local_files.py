"""Files of a source that belong to a developer's machine or to the old server."""

import io
import os
import posixpath
import subprocess
import tempfile
from collections.abc import Collection, Sequence
from dataclasses import replace
from pathlib import Path

from dotenv.parser import parse_stream

from bulkhead.config.description.application import Application
from bulkhead.config.description.derived_settings import PROVIDED
from bulkhead.config.problem import listed
from bulkhead.node.app_check.variables import is_env_file
from bulkhead.operations.releases.build import git
from bulkhead.operations.releases.build.source import Source, SourceFile
from bulkhead.terminal.text import plural


def cluster_variables(application: Application, varying: Collection[str]) -> set[str]:
    """The variables that Bulkhead or the description sets. `varying`: those of `application_environment`."""
    return {*PROVIDED, *application.environment, *application.secrets, *application.aliases, *varying}


def without_variables(file: SourceFile, names: Collection[str]) -> SourceFile:
    """A .env file without these variables, so that no loader can prefer its values. Others are unchanged."""
    if file.mode == "l" or not is_env_file(posixpath.basename(file.path)):
        return file
    bindings = list(
        parse_stream(io.StringIO(file.content.decode("utf-8-sig", "surrogateescape"), newline=""))
    )
    if not any(binding.key in names for binding in bindings):
        return file
    text = "".join(binding.original.string for binding in bindings if binding.key not in names)
    return replace(file, content=text.encode(errors="surrogateescape"))


def untracked_warnings(source: Source, files: Sequence[SourceFile]) -> list[str]:
    """A dump or a .env file that nobody has added to .gitignore."""
    if not source.commit.endswith("-dirty"):
        return []
    tracked = git.tracked(source.root)
    # The files below a tracked symlink are its copies.
    names = [
        file.path for file in files if tracked.isdisjoint([file.path, *map(str, Path(file.path).parents)])
    ]
    if not names:
        return []
    return [
        f"WARNING: the release has {plural(len(names), 'file')} that Git does not track: {listed(names)}. "
        "Run `git add` for each, or list it in .gitignore."
    ]


def ignored_warnings(source: Source, files: Sequence[SourceFile]) -> list[str]:
    """Outside of a work tree, a release has every file, whatever .gitignore says."""
    root = source.root.resolve()
    is_tracked = any((directory / ".git").exists() for directory in (root, *root.parents))
    if source.commit or is_tracked or not any(file.path.endswith(".gitignore") for file in files):
        return []
    with tempfile.TemporaryDirectory() as repository:
        command = ["git", f"--git-dir={repository}", f"--work-tree={root}"]
        listing = [
            "ls-files",
            "-z",
            "--others",
            "--ignored",
            "--exclude-per-directory=.gitignore",
            "--directory",
        ]
        try:
            subprocess.run([*command, "init"], capture_output=True, check=True, env=git.environment())
            output = subprocess.check_output([*command, *listing], cwd=root, env=git.environment())
        except OSError, subprocess.CalledProcessError:
            return []  # such a source needs no Git
    paths = "\0".join(["", *(file.path for file in files), ""])
    ignored = [
        name
        for name in os.fsdecode(output).split("\0")[:-1]
        if (f"\0{name}" if name.endswith("/") else f"\0{name}\0") in paths
    ]
    if not ignored:
        return []
    return [
        f"WARNING: the release has files that .gitignore lists: {listed(ignored)}. To leave them out, run: "
        f"git init {root}"
    ]
