"""Checks out Git repositories on the controller, with the operator's own credentials."""

import contextlib
import difflib
import fcntl
import hashlib
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from bulkhead.errors import SettingsError
from bulkhead.node.credentials import git_environment, is_ambiguous, separated, without_credentials

URL = re.compile(r"(https?|ssh|git|file)://.+|[\w.-]+@[\w.-]+:.+")
COMMIT = re.compile(r"[0-9a-f]{7,64}")
# Git sets these for its hooks, where they point to another repository.
OF_HOOKS = ("GIT_DIR", "GIT_INDEX_FILE", "GIT_PREFIX", "GIT_WORK_TREE")
# Errors of a server that cannot send a single commit.
ALL_OR_NOTHING = re.compile(
    r"unadvertised object|not our ref|shallow|couldn't find remote ref", re.IGNORECASE
)
IS_CLOSED = r"could not read (?:Username|Password)|Authentication failed|HTTP Basic: Access denied"


def is_url(source: str) -> bool:
    return URL.fullmatch(source) is not None


def environment() -> dict[str, str]:
    """Returns the environment for Git commands. It selects English, because the errors are parsed."""
    kept = {name: value for name, value in os.environ.items() if name not in OF_HOOKS}
    return {**kept, "LC_ALL": "C.UTF-8"}


def commit_of(directory: Path) -> str:
    """Returns a work tree's commit, with "-dirty" if the directory differs from it, even by a new file.
    Empty outside a repository, and if the commit lacks the directory."""
    changes = ("status", "--porcelain", "--untracked-files=normal", "--ignore-submodules=none", "--", ".")
    if not _output(directory, "ls-tree", "HEAD"):
        return ""
    return _output(directory, "rev-parse", "HEAD").strip() + "-dirty" * bool(_output(directory, *changes))


def tracked(directory: Path) -> set[str]:
    return set(_output(directory, "ls-files", "-z", "--recurse-submodules").split("\0")[:-1])


def _output(directory: Path, *arguments: str) -> str:
    """Empty outside a repository."""
    command = ["git", "--no-optional-locks", "-C", str(directory), *arguments]
    try:
        return os.fsdecode(subprocess.run(command, capture_output=True, check=True, env=environment()).stdout)
    except OSError, subprocess.CalledProcessError:
        return ""


class Repository:
    """A clone of a remote repository in this user's cache."""

    def __init__(self, url: str) -> None:
        if is_ambiguous(url):
            raise SettingsError(
                "application.source is a URL with a slash in its password.",
                hint="Percent-encode the password: write the slash as %2F.",
            )
        self.url, self._credentials = separated(url)
        # Git would prompt once for each command, in the middle of the deploy's output.
        self._environment = git_environment(self._credentials, {"GIT_TERMINAL_PROMPT": "0", **environment()})
        if url.startswith("file:"):
            # Git refuses submodules from local directories otherwise.
            self._environment = _configured(self._environment, "protocol.file.allow", "always")
        cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "bulkhead/sources"
        self.path = cache / hashlib.sha256(self.url.encode()).hexdigest()[:16]

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        command = ["git", "-C", str(self.path), *arguments]
        try:
            return subprocess.run(
                command, capture_output=True, text=True, errors="replace", check=False, env=self._environment
            )
        except FileNotFoundError:
            raise SettingsError(
                f"The application's source is {self.url}, but Git is not installed here.",
                hint="apt install git",
            ) from None

    def require(self, *arguments: str) -> str:
        result = self.run(*arguments)
        if result.returncode:
            raise self._unreachable(result.stderr)
        return result.stdout.strip()

    def fetch(self, ref: str) -> str:
        """Fetches a branch, tag or commit, and returns its commit."""
        single = self.run("fetch", "--quiet", "--depth=1", "--no-tags", "--force", "origin", ref)
        if not single.returncode:
            return self.require("rev-parse", "FETCH_HEAD^{commit}")
        if not ALL_OR_NOTHING.search(single.stderr):
            raise self._unreachable(single.stderr)
        if ref != "HEAD" and not COMMIT.fullmatch(ref) and "couldn't find remote ref" in single.stderr:
            raise self._unknown(ref)
        shallow = (self.path / ".git/shallow").exists()
        branches = "+refs/heads/*:refs/remotes/origin/*"
        self.require(
            "fetch", "--quiet", "--tags", "--force", *(["--unshallow"] if shallow else []), "origin", branches
        )
        for name in (f"refs/tags/{ref}", f"refs/remotes/origin/{ref}", ref):
            parsed = self.run("rev-parse", "--quiet", "--verify", f"{name}^{{commit}}")
            if not parsed.returncode:
                return parsed.stdout.strip()
        raise self._unknown(ref)

    def check_out(self, commit: str) -> None:
        # Without an index, Git rewrites every file. That replaces pointers from before Git LFS was set up.
        (self.path / ".git/index").unlink(missing_ok=True)
        self.require("checkout", "--quiet", "--force", "--detach", commit)
        self.require("clean", "--quiet", "-ffdx")
        if (self.path / ".gitmodules").exists():
            self.require("submodule", "--quiet", "sync", "--recursive")
            self.require("submodule", "--quiet", "update", "--init", "--recursive", "--force")

    def _unreachable(self, output: str) -> SettingsError:
        lines = [
            line for line in output.strip().splitlines() if line.startswith(("fatal:", "error:", "ERROR:"))
        ]
        reason = "; ".join(line.partition(":")[2].strip() for line in lines[:2]) or output.strip()
        if re.search(IS_CLOSED, output):
            submodule = re.search(r"clone of '([^']+)'", output)
            return self._denied(without_credentials(submodule[1]) if submodule else self.url)
        return SettingsError(
            f"The application's source {self.url} cannot be fetched: {without_credentials(reason)}",
            hint=f"Check application.source, and your access to it: git ls-remote {self.url}",
        )

    def _denied(self, url: str) -> SettingsError:
        if self._credentials:
            return SettingsError(
                f"{url} rejected the user name and password in application.source.",
                hint="Correct them. A token needs permission to read the repository.",
            )
        return SettingsError(
            f"{url} asks for a password: the repository is private, or the URL is wrong.",
            hint="Use its SSH URL, or save the password for Git on this machine: "
            f"git config --global credential.helper store && git ls-remote {url}",
        )

    def _unknown(self, ref: str) -> SettingsError:
        refs = self.run("ls-remote", "--heads", "--tags", "--refs", "origin").stdout
        names = [line.partition("\trefs/")[2].partition("/")[2] for line in refs.splitlines()]
        if ref == "HEAD":
            return SettingsError(
                f"{self.url} has no default branch.",
                hint=f"Set application.ref. The repository has: {', '.join(names[:10]) or 'no branch'}.",
            )
        known = ", ".join(difflib.get_close_matches(ref, names, 5, 0.5) or names[:10]) or "no branch"
        return SettingsError(
            f"{self.url} has no branch, tag or commit {ref!r}.",
            hint=f"Correct it in the command or in application.ref. The repository has: {known}.",
        )


@contextlib.contextmanager
def checkout(url: str, ref: str | None) -> Iterator[tuple[Path, str]]:
    """Yields a work tree of the branch, tag or commit, and its commit. The tree stays locked meanwhile."""
    repository = Repository(url)
    repository.path.mkdir(parents=True, exist_ok=True)
    with open(repository.path.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        repository.require("init", "--quiet")
        repository.require("config", "remote.origin.url", repository.url)
        commit = repository.fetch(ref or "HEAD")
        repository.check_out(commit)
        yield repository.path, commit


def _configured(environment: dict[str, str], key: str, value: str) -> dict[str, str]:
    number = int(environment.get("GIT_CONFIG_COUNT", "0"))
    return {
        **environment,
        f"GIT_CONFIG_KEY_{number}": key,
        f"GIT_CONFIG_VALUE_{number}": value,
        "GIT_CONFIG_COUNT": str(number + 1),
    }
