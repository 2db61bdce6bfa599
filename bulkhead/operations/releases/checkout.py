"""Keeps a checkout of the project from undoing what another checkout has applied.

A few hosts record the last change to each file of the inventory and the overlays. A checkout has that change
if it has made it, if its file is the same, or if the file's history in Git passes through it.
"""

import hashlib
import json
import secrets
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from typing import Any

from bulkhead.cluster import ledger
from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Host, Inventory, store_of
from bulkhead.config.places import FILES, project
from bulkhead.config.role import is_deployer
from bulkhead.errors import Error, RefusedError
from bulkhead.operations.releases.build import git
from bulkhead.operations.releases.build.source import source_paths

RECORD = "/var/lib/bulkhead/applied.json"
WRITE = f"mkdir -p /var/lib/bulkhead && cat >{RECORD}.new && sync {RECORD}.new && mv {RECORD}.new {RECORD}"
OWN_CHANGES = "applied"  # in the release store: the IDs of the changes that this checkout has made
COPIES = 5
SECONDS = 10.0
COMMITS = 500  # of one file
ABSENT = ""  # as a digest


@dataclass(frozen=True)
class Change:
    id: str
    digest: str
    previous: str  # the digest that it replaced
    operation: str
    by: str
    at: str


class Checkout:
    def __init__(self, inventory: Inventory, connections: Connections) -> None:
        """Reads the hosts' record. Unreachable hosts are left out, and a new cluster has none."""
        self._inventory, self._connections = inventory.cluster, connections
        self._own = store_of(inventory) / OWN_CHANGES
        hosts = {host.name: host for group in ("app_servers", "workers") for host in inventory.hosts(group)}
        self._hosts = [hosts[name] for name in sorted(hosts)[:COPIES]] if self._files() else []
        outputs = connections.map_hosts(self._hosts, self._read) if self._hosts else {}
        self._copies = {host: json.loads(text) for host, text in outputs.items() if isinstance(text, str)}
        newest: dict[str, Any] = max(
            self._copies.values(), key=lambda copy: copy.get("serial", 0), default={}
        )
        self._serial: int = newest.get("serial", 0)
        self._changes = {path: Change(**change) for path, change in newest.get("files", {}).items()}

    def _read(self, host: Host) -> str:
        command = f"if test -s {RECORD}; then cat {RECORD}; else echo {{}}; fi"
        return self._connections.run(
            host, "applied" if is_deployer() else command, timeout_seconds=SECONDS
        ).stdout

    def _files(self) -> dict[str, str]:
        """The digest of each file, by its path in the project."""
        root, inventory = project(), self._inventory
        overlays = (own.application.get("overlay") for own in inventory.per_application)
        places = {root / name for name in (*inventory.sources.split(","), *filter(None, overlays))}
        directories = {place.parent if place.is_file() else place for place in places}
        return {
            file.relative_to(root).as_posix(): _digest(file.read_bytes())
            for directory in directories - {FILES / "inventories/shared"}
            if directory.is_dir() and directory.is_relative_to(root)
            for file in map(directory.joinpath, source_paths(directory))
            if file.is_file() and not (file.name.startswith(".") or file.name.endswith(("~", ".pyc")))
        }

    def missing(self) -> dict[str, Change]:
        """The changes that this checkout would undo, by path."""
        files, own = self._files(), self._own.read_text().split() if self._own.exists() else []
        return {
            path: change
            for path, change in sorted(self._changes.items())
            if files.get(path, ABSENT) != change.digest
            and change.id not in own
            and not _is_in_history(path, change)
        }

    def require_current(self, overwrite: str) -> None:
        """`overwrite`: the command that applies this checkout anyway."""
        if missing := self.missing():
            is_shallow = _git("rev-parse", "--is-shallow-repository") == b"true\n"
            update = "git pull --unshallow (in CI, set fetch-depth: 0)" if is_shallow else "git pull"
            raise RefusedError(
                "This checkout would undo changes from another one. Nothing was changed."
                + described(missing),
                hint=f"Once those are committed and pushed, run: {update}\n"
                f"  If they are lost or unwanted, run: {overwrite}",
            )

    def record(self, operation: str, say: Callable[[str], None]) -> None:
        """Records the files as they are now. A failure is only a warning, because they are applied anyway."""
        files, changes = self._files(), dict(self._changes)
        origin = (operation, ledger.who(), time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime()))
        change_id = secrets.token_hex(8)
        for path in files.keys() | changes.keys():
            previous = changes[path].digest if path in changes else ABSENT
            if (digest := files.get(path, ABSENT)) != previous:
                changes[path] = Change(change_id, digest, previous, *origin)
        if changes != self._changes:
            self._own.parent.mkdir(parents=True, exist_ok=True)
            with self._own.open("a") as own:
                print(change_id, file=own)
            self._serial, self._changes = self._serial + 1, changes
        record = {"serial": self._serial, "files": {path: asdict(change) for path, change in changes.items()}}
        # A host that did not respond before may be new. It is worth a timeout only if no other has a copy.
        hosts = [host for host in self._hosts if self._copies.get(host.name, record) != record]
        if not (hosts := hosts if self._copies else self._hosts):
            return
        results = self._connections.map_hosts(
            hosts,
            lambda host: self._connections.run(
                host, WRITE, input=json.dumps(record), timeout_seconds=SECONDS
            ),
        )
        self._copies |= {host: record for host, result in results.items() if not isinstance(result, Error)}
        if record not in self._copies.values():
            say("WARNING: no host has recorded this checkout's changes, so another checkout could undo them.")

    @contextmanager
    def applied(self, operation: str, say: Callable[[str], None]) -> Iterator[None]:
        """For plays, which change hosts also if they fail."""
        try:
            yield
        finally:
            self.record(operation, say)


def current(inventory: Inventory, connections: Connections) -> Checkout:
    """For a command that has no option to overwrite. Raises RefusedError."""
    checkout = Checkout(inventory, connections)
    checkout.require_current("bulkhead converge --overwrite")
    return checkout


def described(changes: Mapping[str, Change]) -> str:
    """A line for each."""
    verbs = {
        path: "deleted" if not change.digest else "changed" if change.previous else "added"
        for path, change in changes.items()
    }
    return "".join(
        f"\n  {path}: {verbs[path]} by {change.by}, with `{change.operation}` at {change.at}"
        for path, change in changes.items()
    )


def _digest(content: bytes) -> str:
    """The same with and without Git's conversion of line endings."""
    return hashlib.sha256(content.replace(b"\r\n", b"\n")).hexdigest()


def _is_in_history(path: str, change: Change) -> bool:
    """It must follow the version that it replaced: removing a key that was added restores an old file."""
    log = _git("log", "--topo-order", "--full-history", f"--max-count={COMMITS}", "--format=%H", "--", path)
    contents = (_git("show", f"{commit}:./{path}") for commit in reversed((log or b"").decode().split()))
    versions = [ABSENT if content is None else _digest(content) for content in contents]
    start = versions.index(change.previous) if change.previous and change.previous in versions else 0
    return change.digest in versions[start:]


def _git(*arguments: str) -> bytes | None:
    """None if the command fails, as it does outside of a repository."""
    try:
        command = ["git", "-C", str(project()), *arguments]
        return subprocess.run(command, capture_output=True, check=True, env=git.environment()).stdout
    except OSError, subprocess.CalledProcessError:
        return None
