"""The slots that a converge has prepared, and the record of the preview in each."""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import json
import re
import secrets
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

from bulkhead.node.errors import Refusal
from bulkhead.node.files import replace

SETTINGS = Path("/etc/bulkhead/previews.json")  # role previews
STATE = Path("/var/lib/bulkhead-previews")  # each slot's record and disk image
# Below /run, which the monitors ignore: a preview may fill its disk.
MOUNTS = Path("/run/bulkhead-previews")
LOCKS = Path("/run/bulkhead-preview-locks")
# A preview's processes see its disk as /srv. No application can have this name.
OWN = "_preview"
INSIDE = Path("/srv") / OWN
MAX_SLOTS = 20
NAME_CHARACTERS = 50
CLAIM_SECONDS = 600  # for the rest of an interrupted `preview.up`
FIRST_PORT, PORTS_PER_SLOT = 15000, 10
# Stand-ins in a slot's environment, which survive in a URL. A generated secret's name follows SECRET.
HOST_NAME, PASSWORD, SECRET = "bulkhead0host0name", "bulkhead0password", "bulkhead0secret0"


@cache
def settings() -> dict[str, Any]:
    """What bulkhead/config/previews.py has derived from the inventory."""
    return dict(json.loads(SETTINGS.read_text()))


@dataclass
class Preview:
    branch: str
    name: str  # the first label of its host name
    expires: float
    password: str = field(default_factory=lambda: secrets.token_hex(24), repr=False)
    release: str = ""  # empty until it has served
    commit: str = ""
    migrations: dict[str, str] = field(default_factory=dict)  # digests of the files that may be applied
    # If its data is a copy: the release that production ran then, and what the migrations have cost since.
    production: str = ""
    rehearsal: dict[str, list[Any]] = field(default_factory=dict)

    @property
    def host_name(self) -> str:
        return f"{self.name}.{settings()['domain']}"

    def changed_migration(self, digests: dict[str, str]) -> str:
        """Developers rewrite a branch's migrations, and Django would not apply them again."""
        return next((path for path, digest in self.migrations.items() if digests.get(path) != digest), "")


@dataclass(frozen=True)
class Slot:
    number: int

    @property
    def user(self) -> str:
        return f"bulkhead-preview{self.number}"

    @property
    def ports(self) -> dict[str, int]:
        """On the loopback address."""
        first = FIRST_PORT + PORTS_PER_SLOT * self.number
        return {"database": first, "cache": first + 1, "web": first + 2}

    @property
    def image(self) -> Path:
        return STATE / f"{self.number}.img"

    @property
    def root(self) -> Path:
        return MOUNTS / str(self.number)

    @property
    def own(self) -> Path:
        """INSIDE, as the host sees it."""
        return self.root / OWN

    @property
    def releases(self) -> Path:
        return self.root / str(settings()["application"]) / "releases"

    @property
    def record(self) -> Path:
        return STATE / f"{self.number}.json"

    def migrations(self, release: str) -> dict[str, str]:
        """The digests of the release's own migrations, by path."""
        source = self.releases / release / "app"
        files = sorted(file for file in source.rglob("migrations/[0-9]*.py") if file.is_file())
        return {
            str(file.relative_to(source)): hashlib.sha256(file.read_bytes()).hexdigest() for file in files
        }

    def load(self) -> Preview | None:
        with contextlib.suppress(FileNotFoundError):
            return Preview(**json.loads(self.record.read_text()))
        return None

    def save(self, preview: Preview) -> None:
        replace(self.record, json.dumps(asdict(preview)), 0o600)


def occupied() -> dict[Slot, Preview]:
    """Includes slots that the inventory no longer has."""
    slots = (Slot(number) for number in range(1, MAX_SLOTS + 1))
    return {slot: preview for slot in slots if (preview := slot.load())}


def find(branch: str) -> Slot | None:
    return next((slot for slot, preview in occupied().items() if preview.branch == branch), None)


def claim(branch: str) -> None:
    """Gives the branch a slot, unless it has one."""
    with locked("claims"):
        if find(branch):
            return
        taken = occupied()
        free = [slot for number in range(settings()["slots"]) if (slot := Slot(number + 1)) not in taken]
        if not free:
            raise Refusal("all slots are in use; to list them, run: bulkhead previews")
        name = name_of(branch, [preview.name for preview in taken.values()])
        free[0].save(Preview(branch, name, time.time() + CLAIM_SECONDS))


def name_of(branch: str, taken: list[str]) -> str:
    """A DNS label. It ends with a digest if another branch could have the same."""
    label = re.sub(r"[^a-z0-9]+", "-", branch.lower()).strip("-")
    if label and len(label) <= NAME_CHARACTERS and label not in taken:
        return label
    digest = hashlib.sha256(branch.encode()).hexdigest()[:6]
    return f"{label[:NAME_CHARACTERS].rstrip('-')}-{digest}".lstrip("-")


@contextlib.contextmanager
def locked(name: object, *, wait: bool = True) -> Iterator[None]:
    """Without `wait`, it raises BlockingIOError if another process has the lock."""
    LOCKS.mkdir(mode=0o700, exist_ok=True)
    with (LOCKS / str(name)).open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
        yield


def is_locked(name: object) -> bool:
    with contextlib.suppress(BlockingIOError), locked(name, wait=False):
        return False
    return True


@contextlib.contextmanager
def holding(branch: str) -> Iterator[tuple[Slot, Preview]]:
    """Waits for the lock of the branch's slot."""
    if slot := find(branch):
        with locked(slot.number):
            if (preview := slot.load()) and preview.branch == branch:
                yield slot, preview
                return
    raise Refusal(f"{branch} has no preview; to list them, run: bulkhead previews")
