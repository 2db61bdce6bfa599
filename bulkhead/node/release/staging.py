"""`release receive`: reads an order and some layers, and installs the release once no layer is missing.

The order is a line of JSON:

    sha256    of the release
    layers    the unpacked size of each, by name. Empty for a release that is one archive
    bytes     for such a release, the space that it needs. Its one frame has the name `sha256`
    peer      optional: a host to fetch missing layers from

Frames follow (node/layers.py). The response has the `missing` layers, and any `problem` with the peer.
"""

from __future__ import annotations

import json
from typing import Any

from bulkhead.node.errors import Refusal
from bulkhead.node.instance import command_line
from bulkhead.node.layers import Stream, digest, frames, identity
from bulkhead.node.release import layers, links, receive, static
from bulkhead.node.release.host import ApplicationHost, running


def stage(node: ApplicationHost, release: str, stream: Stream) -> dict[str, Any]:
    try:
        order = json.loads(stream.readline())
        sha256, peer, size = str(order["sha256"]), str(order.get("peer", "")), int(order.get("bytes", 0))
        sizes = {name: int(size) for name, size in order["layers"].items()}
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        raise Refusal(
            f"standard input has no valid order ({error!r}); run: {command_line('deploy')}"
        ) from None
    if _is_installed(node, release, sha256):
        return {"missing": []}
    if not sizes:
        receive.require_space(node, release, size)
        return {"missing": [] if _read_archive(node, release, sha256, stream) else [sha256]}
    if identity(sizes) != sha256:
        raise Refusal(f"the layers of release {release} have sha256 {identity(sizes)}, expected {sha256}")
    receive.require_space(node, release, sum(sizes[name] for name in layers.missing(node, sizes)))
    list(receive.read_layers(node, sizes, stream))
    if peer:
        from bulkhead.node.release import catch_up, transfer  # these load TLS

        try:
            transfer.fetch_layers(node, catch_up.peer_group(), peer, sizes)
        except (OSError, Refusal) as error:
            return {"missing": layers.missing(node, sizes), "problem": str(error) or type(error).__name__}
    return {"missing": receive.from_layers(node, release, sha256, sizes)}


def _is_installed(node: ApplicationHost, release: str, sha256: str) -> bool:
    record = node.record(release)
    if not record:
        return False
    if record["sha256"] == sha256:
        links.create(node, node.releases / release)
        static.collect(node)  # if the first run was interrupted
        return True
    if release in {node.current, node.previous} | {used for _, used in running(node)}:
        raise Refusal(
            f"release {release} is in use here and came from another build: sha256 {record['sha256']}, "
            f"now offered {sha256}; deploy the build of the first digest, or another release before it"
        )
    return False


def _read_archive(node: ApplicationHost, release: str, sha256: str, stream: Stream) -> bool:
    """Returns whether the stream had the archive."""
    with receive.incoming(node) as directory:
        archive = directory / "archive"
        for _ in frames(stream, archive):
            if (actual := digest(archive)) != sha256:
                raise Refusal(
                    f"the archive has sha256 {actual}, expected {sha256}: it was corrupted or replaced in "
                    f"transit; remove it from the release store and run: {command_line('deploy')}"
                )
            receive.from_archive(node, release, sha256, archive)
            return True
    return False
