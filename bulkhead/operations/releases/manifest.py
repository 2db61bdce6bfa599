"""A release: an archive and its manifest."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from bulkhead.cluster.connections import PARALLEL_HOSTS
from bulkhead.cluster.programs import Program

PROGRAM = Program("release")  # installs and switches releases on hosts
ARCHIVES = "/var/tmp"  # noqa: S108 - on hosts; put() writes under a temporary name and renames
SLOWEST_BYTES_PER_SECOND = 1_000_000  # the controller's uplink, shared by all hosts

Say = Callable[[str], None]


@dataclass(frozen=True)
class Platform:
    """What an archive needs to run: the interpreter's ABI and the operating system."""

    python_abi: str
    system: str


@dataclass(frozen=True)
class Manifest:
    """The file beside an archive in the store."""

    id: str
    application: str
    python_abi: str
    system: str
    sha256: str
    bytes: int
    unpacked_bytes: int
    built_on: str
    built_at: str
    commit: str = ""  # of the source; with "-dirty" if files differed from it
    migrations: Sequence[str] | None = None  # files; None if not known
    lock: str = ""  # name of the resolved lock in the store, for requirements without hashes
    # The digest of its packages, and the start of the archive, which has all else. Empty from older builders.
    packages: str = ""
    head_bytes: int = 0
    head_sha256: str = ""
    migration_risks: Mapping[str, Sequence[str]] | None = None  # by file


@dataclass(frozen=True)
class Release:
    manifest: Manifest
    archive: Path

    @property
    def id(self) -> str:
        return self.manifest.id


def path_on_node(release: Release) -> PurePosixPath:
    return PurePosixPath(ARCHIVES) / f"{release.manifest.application}-{release.id}.tar.zst"


def transfer_seconds(size: int, hosts: int = 1) -> float:
    """Returns the timeout for uploading a file to several hosts in parallel."""
    return 300 + min(hosts, PARALLEL_HOSTS) * size / SLOWEST_BYTES_PER_SECOND
