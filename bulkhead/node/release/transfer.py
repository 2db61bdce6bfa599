"""Copies an installed release from another host. Hosts keep no archive, so the sender packs it again."""

from __future__ import annotations

import io
import random
import shutil
import tempfile

from bulkhead.node.errors import Refusal
from bulkhead.node.peers import PeerGroup, read_json, write_json
from bulkhead.node.processes import capture
from bulkhead.node.release import marks, receive, settings
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.release.listing import ARCHIVES

PACK_SECONDS = 300
SOURCES = 5  # peers to try in one attempt
# What a host adds to a release. Some of it has secrets.
LOCAL_FILES = ("etc", "received.json", marks.STALE, settings.RECORD, settings.STAGED, settings.UNDO)


def send(node: ApplicationHost, release: str, stream: io.BufferedIOBase) -> None:
    if release not in node.installed():
        write_json(stream, {"error": "it does not have the release"})
        return
    local = [*LOCAL_FILES, *(f"app/{directory}" for directory in node.links)]
    tar = [
        "tar",
        "--create",
        "--zstd",
        "--anchored",
        "--no-wildcards",
        f"--directory={node.releases}",
    ]
    tar += [f"--exclude={release}/{path}" for path in local]
    with tempfile.NamedTemporaryFile(dir=ARCHIVES) as archive:
        result = capture([*tar, f"--file={archive.name}", release])
        if result.returncode:
            write_json(stream, {"error": result.stderr.strip().partition("\n")[0]})
            return
        write_json(stream, {"sha256": receive.digest(archive.name)})
        shutil.copyfileobj(archive, stream)


def fetch(node: ApplicationHost, group: PeerGroup, release: str, sha256: str) -> None:
    """`sha256` is that of the original archive, by which deploys recognize the release."""
    errors = []
    for peer in random.sample(group.others, min(SOURCES, len(group.others))):
        try:
            with (
                tempfile.NamedTemporaryFile(dir=ARCHIVES) as archive,
                group.request(peer, release, PACK_SECONDS) as stream,
            ):
                header = read_json(stream)
                if "error" in header:
                    raise Refusal(header["error"])
                shutil.copyfileobj(stream, archive)
                archive.flush()
                if receive.digest(archive.name) != header["sha256"]:
                    raise Refusal("the transfer was interrupted")
                receive.install(node, release, sha256, archive.name)
        except (OSError, ValueError, Refusal) as error:
            errors.append(f"{peer}: {error}")
        else:
            print(f"fetched {release} from {peer}", flush=True)
            return
    raise Refusal(f"cannot fetch {release} ({'; '.join(errors) or 'there is no other host'})")
