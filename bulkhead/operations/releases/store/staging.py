"""Installs a release on hosts. Each gets only the layers that it lacks (node/release/staging.py)."""

import contextlib
import io
import json
from collections.abc import Collection, Generator, Mapping, Sequence
from pathlib import Path
from typing import Any

from bulkhead.cluster.connections import CHUNK_BYTES, Connections, Result
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import POLL_SECONDS, last_line
from bulkhead.config.inventory import Host
from bulkhead.errors import Error, HostError
from bulkhead.node.errors import BUSY
from bulkhead.node.layers import header
from bulkhead.node.waiting import poll_until
from bulkhead.operations.releases.failure import failure
from bulkhead.operations.releases.manifest import PROGRAM, Release, Say, transfer_seconds
from bulkhead.operations.releases.store.local import manifest_of
from bulkhead.operations.releases.store.sources import ATTEMPTS, Sources

SLOWEST_DISK = 5_000_000  # bytes per second
# A host finds its modified layers only when it has all the others, so it may need two uploads.
TRANSFERS = ATTEMPTS + 2


def needed_bytes(release: Release, installed: Collection[str]) -> int:
    """The disk space that the release needs at most, on a host that has these releases."""
    manifest = release.manifest
    if not manifest.layers:
        return manifest.bytes + manifest.unpacked_bytes
    present: set[str] = set()
    for other in installed:
        with contextlib.suppress(Error):
            if known := manifest_of(release.store, other):
                present.update(layer.name for layer in known.layers)
    missing = [layer for layer in manifest.layers if layer.name not in present]
    return sum(layer.unpacked_bytes for layer in missing) + max((layer.bytes for layer in missing), default=0)


def stage(
    connections: Connections,
    actions: Actions,
    release: Release,
    hosts: Sequence[Host],
    say: Say,
    command: str = "",
) -> Mapping[str, Error | None]:
    """The hosts unpack and verify the release. No service changes. `command` replaces `release receive`."""
    manifest, sources = release.manifest, Sources(len(hosts))
    files = {layer.name: release.store / layer.file for layer in manifest.layers}
    sizes = {layer.name: layer.bytes for layer in manifest.layers}
    order: dict[str, Any] = {
        "sha256": manifest.sha256,
        "layers": {layer.name: layer.unpacked_bytes for layer in manifest.layers},
    }
    if not manifest.layers:  # hosts cannot pass its archive on, so it counts as small
        files, sizes = {manifest.sha256: release.store / next(iter(manifest.files))}, {manifest.sha256: 0}
        order["bytes"] = needed_bytes(release, ())
    seconds = transfer_seconds(manifest.bytes, len(hosts)) + manifest.unpacked_bytes / SLOWEST_DISK

    def receive(host: Host, upload: Collection[str] = (), **more: str) -> Any:
        attached = {name: files[name] for name in upload}
        receiver = command or PROGRAM.of(host.suffix).command("receive", release.id)
        return _receive(actions, host, receiver, order | more, attached, seconds)

    def install(host: Host) -> None:
        tried: list[str] = []
        with sources.staging(host.name):
            missing = receive(host)["missing"]
            for _ in range(TRANSFERS):
                if not missing:
                    break
                with sources.source(host.name, sum(sizes[name] for name in missing), tried) as source:
                    response = receive(host, peer=source) if source else receive(host, missing)
                    if source:
                        sources.record(host.name, source, response.get("problem", ""))
                        tried.append(source)
                missing = response["missing"]
            if missing:
                raise HostError(
                    host.name,
                    f"it still lacks {len(missing)} layers of release {release.id}.",
                    hint="Deploy again.",
                )

    results = connections.map_hosts(hosts, install)
    if sources.problems:
        say(f"  {sources.problems[0]}")
    if sources.problems or sources.fetched:
        say(
            f"  Uploads from this machine: {len(sources.uploaded)}. "
            f"Copies between hosts: {len(sources.fetched)}."
        )
    return results


def _receive(
    actions: Actions,
    host: Host,
    command: str,
    order: Mapping[str, Any],
    files: Mapping[str, Path],
    seconds: float,
) -> Any:
    """Returns the response of `release receive`. Waits while another run of the program is active."""
    line = json.dumps(order) + "\n"

    def attempt() -> Result:
        request = io.BufferedReader(_Upload(line, files)) if files else line
        return actions.run(host, command, input=request, timeout_seconds=seconds, check=False)

    result = poll_until(
        attempt, lambda result: result.code != BUSY, seconds=seconds, poll_seconds=POLL_SECONDS
    )
    if result.code:
        raise failure(host, "`release receive` failed", result, action="receive")
    return json.loads(last_line(result.stdout))


class _Upload(io.RawIOBase):
    """An order, and then a frame for each file."""

    def __init__(self, order: str, files: Mapping[str, Path]) -> None:
        self._chunks, self._rest = self._read(files), order.encode()

    @staticmethod
    def _read(files: Mapping[str, Path]) -> Generator[bytes]:
        with contextlib.suppress(OSError):  # the stream must end. The host then reports what is missing
            for name, path in files.items():
                with path.open("rb") as file:
                    yield header(name, path.stat().st_size)
                    while chunk := file.read(CHUNK_BYTES):
                        yield chunk

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = self._rest or next(self._chunks, b"")
        chunk, self._rest = data[: len(buffer)], data[len(buffer) :]
        buffer[: len(chunk)] = chunk
        return len(chunk)
