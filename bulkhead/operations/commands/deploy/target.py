"""Chooses the release of a deploy or rollback: a new build, a stored one, or one that the hosts have."""

from collections.abc import Callable, Mapping, Sequence

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.history import Entry
from bulkhead.config.command_line import CommandLine
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.config.problem import listed
from bulkhead.errors import NoReleaseError, RefusedError
from bulkhead.operations.commands.deploy import resume
from bulkhead.operations.commands.deploy.early_check import EarlyCheck
from bulkhead.operations.commands.deploy.plan import ROLLBACK
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.releases.build.run import find_or_build, with_source
from bulkhead.operations.releases.known_warnings import KnownWarnings
from bulkhead.operations.releases.manifest import Release
from bulkhead.operations.releases.store.local import RELEASE_ID, require_stored, stored
from bulkhead.operations.releases.store.shared import fetch
from bulkhead.operations.releases.store.staging import needed_bytes
from bulkhead.operations.tiers.application.hosts import AppNode, Target


def choose(
    inventory: Inventory,
    connections: Connections,
    request: DeployRequest,
    nodes: Mapping[str, AppNode],
    operations: Sequence[Sequence[Entry]],
    known: KnownWarnings,
    say: Callable[[str], None],
    early: EarlyCheck | None = None,
) -> tuple[Target, Release | None]:
    """Returns the target, and its stored release unless every host has it."""
    if request.keeps_release:
        return _existing(inventory, _live(nodes, inventory.command_line), nodes)
    if request.resume or request.operation == ROLLBACK:
        previous = [node.previous for node in nodes.values()]
        wanted = request.release or resume.release_before(operations, previous, inventory.command_line)
        return _existing(inventory, wanted, nodes)
    if request.release:
        if RELEASE_ID.fullmatch(request.release):
            fetch(inventory, request.release)
        release = require_stored(store_of(inventory), request.release)
    else:
        source = with_source(inventory, request.source)
        check = early.run if early else None
        release = find_or_build(
            source, connections, say, revision=request.ref or "", known=known, check_draft=check
        )
    return _target(release, nodes), release


def _live(nodes: Mapping[str, AppNode], command_line: CommandLine) -> str:
    releases = {release for node in nodes.values() if (release := node.missed or node.current)}
    if not releases:
        raise NoReleaseError("No release is deployed yet.", hint=f"Run: {command_line('deploy')}")
    if len(releases) > 1:
        raise RefusedError(
            f"The hosts run different releases: {listed(sorted(releases))}.",
            hint=f"Finish the deploy first: {command_line('deploy', '--resume')}, "
            f"or {command_line('rollback')}",
        )
    return releases.pop()


def _existing(
    inventory: Inventory, release: str, nodes: Mapping[str, AppNode]
) -> tuple[Target, Release | None]:
    # Hosts first: if another controller built the release, it is not in this store.
    digest, *others = {node.sha256.get(release) for node in nodes.values()}
    if digest and not others:
        return Target(release, digest, description="already on every host"), None
    store = store_of(inventory)
    fetch(inventory, release)
    if archived := stored(store, release):
        return _target(archived, nodes), archived
    lacking = [host for host, node in nodes.items() if release not in node.sha256]
    raise RefusedError(
        f"Release {release} is not on {', '.join(lacking)}, and not in the release store {store}.",
        hint=resume.pick_release(inventory.command_line),
    )


def _target(release: Release, nodes: Mapping[str, AppNode]) -> Target:
    manifest = release.manifest
    description = f"{manifest.bytes / 1e6:.1f} MB, built {manifest.built_at}"
    needed = {host: needed_bytes(release, node.sha256) for host, node in nodes.items()}
    return Target(manifest.id, manifest.sha256, needed, description)
