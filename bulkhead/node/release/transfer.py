"""Copies releases and layers between hosts. Hosts keep no archives, so the sender packs the files again.

index ID          the release's layers
layers NAME...    a frame for each of these layers
ID                one archive of the release, for one without layers
"""

from __future__ import annotations

import io
import random
import shutil
import tempfile
import time
from collections.abc import Mapping

from bulkhead.node.errors import Refusal
from bulkhead.node.layers import TEMPORARY, digest, identity, send, walk
from bulkhead.node.peers import STALL_SECONDS, PeerGroup, read_json, write_json
from bulkhead.node.processes import capture
from bulkhead.node.release import layers, marks, receive, settings
from bulkhead.node.release.host import ApplicationHost

PACK_SECONDS = 300
SLOWEST_BYTES_PER_SECOND = 1_000_000  # unpacked. A slower source is given up
SOURCES = 5  # peers to try in one attempt
# What a host adds to a release. Some of it has secrets.
LOCAL_FILES = (
    *("etc", "received.json", layers.INDEX, marks.STALE, settings.RECORD, settings.STAGED),
    "settings.undo.json",  # in releases that 0.5.0 ran
)


def respond(node: ApplicationHost, request: str, stream: io.BufferedIOBase) -> None:
    match request.split():
        case ["layers", *names] if all(map(layers.NAME.fullmatch, names)):
            for name in names:  # stops at one that this host lacks
                tree = layers.files_of(node, name)
                send(tree, name, [path for path, _ in walk(tree)], stream)
        case ["index", release] if release in node.installed():
            write_json(stream, {"layers": layers.of_release(node, release)})
        case [release] if release in node.installed():
            _send_archive(node, release, stream)
        case _:
            write_json(stream, {"error": "it does not have the release"})


def _send_archive(node: ApplicationHost, release: str, stream: io.BufferedIOBase) -> None:
    local = [*LOCAL_FILES, *(f"app/{directory}" for directory in node.links)]
    tar = ["tar", "--create", "--zstd", "--anchored", "--no-wildcards", f"--directory={node.releases}"]
    tar += [f"--exclude={release}/{path}" for path in local]
    with tempfile.NamedTemporaryFile(dir=TEMPORARY) as archive:
        result = capture([*tar, f"--file={archive.name}", release])
        if result.returncode:
            write_json(stream, {"error": result.stderr.strip().partition("\n")[0]})
            return
        write_json(stream, {"sha256": digest(archive.name)})
        shutil.copyfileobj(archive, stream)


def fetch(node: ApplicationHost, group: PeerGroup, release: str, sha256: str) -> None:
    """Installs a release from any peer that has it."""
    errors = []
    for peer in random.sample(group.others, min(SOURCES, len(group.others))):
        try:
            _fetch_from(node, group, peer, release, sha256)
        except (OSError, ValueError, Refusal) as error:
            errors.append(f"{peer}: {error}")
        else:
            print(f"fetched {release} from {peer}", flush=True)
            return
    raise Refusal(f"cannot fetch {release} ({'; '.join(errors) or 'there is no other host'})")


def _fetch_from(node: ApplicationHost, group: PeerGroup, peer: str, release: str, sha256: str) -> None:
    with group.request(peer, f"index {release}", STALL_SECONDS) as stream:
        sizes = read_json(stream).get("layers")
    if not sizes:
        _fetch_archive(node, group, peer, release, sha256)
        return
    if identity(sizes) != sha256:
        raise Refusal("it has another build of the release")
    missing = [name for name in sizes if layers.intact(node, name) is None]
    receive.require_space(node, release, sum(sizes[name] for name in missing))
    fetch_layers(node, group, peer, sizes)
    if receive.from_layers(node, release, sha256, sizes):
        raise Refusal("a layer was modified on this host")


def fetch_layers(node: ApplicationHost, group: PeerGroup, peer: str, sizes: Mapping[str, int]) -> None:
    """Fetches those that this host lacks. Raises Refusal or OSError unless all of them have arrived."""
    if peer not in group.others:
        raise Refusal(f"{peer} is not among its peers; it needs a converge")
    names, deadline = layers.missing(node, sizes), time.monotonic() + STALL_SECONDS
    with group.request(peer, f"layers {' '.join(names)}", STALL_SECONDS) as stream:
        for name in receive.read_layers(node, names, stream):
            deadline += sizes[name] / SLOWEST_BYTES_PER_SECOND
            if time.monotonic() > deadline and name != names[-1]:
                raise Refusal("the transfer is too slow")
    if missing := layers.missing(node, names):
        raise Refusal(f"it did not send {len(missing)} of {len(names)} layers")


def _fetch_archive(node: ApplicationHost, group: PeerGroup, peer: str, release: str, sha256: str) -> None:
    """`sha256` is that of the original, by which deploys recognize the release."""
    with receive.incoming(node) as directory, group.request(peer, release, PACK_SECONDS) as stream:
        header, archive = read_json(stream), directory / "archive"
        if "error" in header:
            raise Refusal(header["error"])
        with archive.open("wb") as file:
            shutil.copyfileobj(stream, file)
        if digest(archive) != header["sha256"]:
            raise Refusal("the transfer was interrupted")
        receive.from_archive(node, release, sha256, archive)
