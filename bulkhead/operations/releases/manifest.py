"""A release: its manifest and its layers."""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from bulkhead.cluster.connections import PARALLEL_HOSTS
from bulkhead.cluster.programs import Program

PROGRAM = Program("release")  # installs and switches releases on hosts
LAYERS = "layers"  # in the release store
SLOWEST_BYTES_PER_SECOND = 1_000_000  # the controller's uplink, shared by all hosts

Say = Callable[[str], None]


@dataclass(frozen=True)
class Platform:
    """What a release needs to run: the interpreter's ABI and the operating system."""

    python_abi: str
    system: str


@dataclass(frozen=True)
class Layer:
    name: str  # the digest of its content (node/layers.py)
    sha256: str  # of its file, which also depends on the version of zstd
    bytes: int
    unpacked_bytes: int

    def __post_init__(self) -> None:
        layer_file(self.name, self.sha256)

    @property
    def file(self) -> str:
        return layer_file(self.name, self.sha256)


def layer_file(name: str, sha256: str) -> str:
    """The path in the store. Raises ValueError for other names than digests, which come from the builder
    or a bucket."""
    if not re.fullmatch(r"[0-9a-f]{64}\.[0-9a-f]{64}", f"{name}.{sha256}"):
        raise ValueError(f"{name!r} and {sha256!r} are not the digests of a layer")
    return f"{LAYERS}/{name}.{sha256}.tar.zst"


@dataclass(frozen=True)
class Manifest:
    """A release's file in the store."""

    id: str
    application: str
    python_abi: str
    system: str
    sha256: str  # of the names of its layers, or of its one archive
    bytes: int
    unpacked_bytes: int
    built_on: str
    built_at: str
    commit: str = ""  # of the source; with "-dirty" if files differed from it
    lock: str = ""  # name of the resolved lock in the store, for requirements without hashes
    layers: Sequence[Layer] = ()  # none from Bulkhead 0.5.0 and earlier, which stored one archive

    @property
    def files(self) -> dict[str, str]:
        """The SHA-256 of each of its files, by path in the store."""
        return {layer.file: layer.sha256 for layer in self.layers} or {f"{self.id}.tar.zst": self.sha256}


@dataclass(frozen=True)
class Release:
    manifest: Manifest
    store: Path

    @property
    def id(self) -> str:
        return self.manifest.id


def transfer_seconds(size: int, hosts: int = 1) -> float:
    """Returns the timeout for uploading a file to several hosts in parallel."""
    return 300 + min(hosts, PARALLEL_HOSTS) * size / SLOWEST_BYTES_PER_SECOND
