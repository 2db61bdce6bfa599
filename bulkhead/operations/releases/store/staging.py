"""Installs a release on hosts. A host that has its packages gets only the head of the archive."""

from __future__ import annotations

import shlex
import tempfile
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path

from bulkhead.cluster.connections import CHUNK_BYTES, Connections
from bulkhead.cluster.lock import Actions
from bulkhead.config.inventory import Host
from bulkhead.errors import Error, HostError
from bulkhead.node.release.packages import NEEDS_FULL_ARCHIVE
from bulkhead.operations.releases.manifest import Release, Say, path_on_node
from bulkhead.operations.releases.store.distribution import Distribution, Payload


def stage(
    connections: Connections,
    actions: Actions,
    release: Release,
    hosts: Sequence[Host],
    *,
    have_packages: Collection[str],
    receive: Callable[[Host, str], object],
    say: Say,
) -> Mapping[str, Error | None]:
    """`receive` runs a command of the host's release program."""
    manifest, target = release.manifest, str(path_on_node(release))
    command = f"receive --id {release.id} --sha256 {manifest.sha256} --archive {shlex.quote(target)}"
    names = {host.name for host in hosts}
    sharing = names & set(have_packages)

    def install(host: Host) -> None:
        if host.name in sharing:
            head.deliver(host)
            try:
                receive(host, f"{command} --head-sha256 {manifest.head_sha256}")
            except HostError as error:
                # The second: its program was downgraded after it recorded the packages.
                if not any(text in error.reason for text in (NEEDS_FULL_ARCHIVE, "--head-sha256")):
                    raise
                say(f"  {host.name}: {error.reason}")
            else:
                return
        full.deliver(host)
        receive(host, command)

    with tempfile.NamedTemporaryFile(prefix="bulkhead-head-") as file:
        with release.archive.open("rb") as archive:
            for offset in range(0, manifest.head_bytes if sharing else 0, CHUNK_BYTES):
                file.write(archive.read(min(CHUNK_BYTES, manifest.head_bytes - offset)))
        file.flush()
        payload = Payload(Path(file.name), manifest.head_sha256, manifest.head_bytes, target)
        head = Distribution(connections, actions, payload, sharing)
        payload = Payload(release.archive, manifest.sha256, manifest.bytes, target)
        full = Distribution(connections, actions, payload, names - sharing)
        try:
            results = connections.map_hosts(hosts, install)
        finally:
            head.close()
            full.close()
    for distribution in (head, full):
        if distribution.problems:
            say(f"  {distribution.problems[0]}")
        if distribution.problems or distribution.fetched:
            say(
                f"  Uploads from this machine: {len(distribution.uploaded)}. "
                f"Copies between hosts: {len(distribution.fetched)}."
            )
    return results
