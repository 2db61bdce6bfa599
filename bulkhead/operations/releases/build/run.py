"""Builds releases on a builder, and saves them in the controller's release store."""

from __future__ import annotations

import contextlib
import json
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Program
from bulkhead.config.description.application import Application
from bulkhead.config.inventory import Host, Inventory, store_of
from bulkhead.config.sources.ansible_values import resolved
from bulkhead.config.tiers import tiers_of
from bulkhead.errors import HostError, SettingsError, UnreachableError
from bulkhead.node.credentials import is_ambiguous
from bulkhead.operations.releases.build import additions, inputs, modules, unit
from bulkhead.operations.releases.build.inputs import Inputs, lock_key, release_id, source_archive
from bulkhead.operations.releases.build.placeholders import placeholders
from bulkhead.operations.releases.build.poetry import allows
from bulkhead.operations.releases.build.source import SourceFile
from bulkhead.operations.releases.failure import failure
from bulkhead.operations.releases.manifest import Manifest, Platform, Release, Say
from bulkhead.operations.releases.migration_risks import risks
from bulkhead.operations.releases.migrations import is_migration
from bulkhead.operations.releases.store.local import add, file_digest, keep_lock, lock_file, stored
from bulkhead.operations.releases.store.shared import fetch, share

ON_BUILDER = Program("build-release")
BUILD_TIMEOUT_SECONDS = 3600  # the first build of packages without wheels can take most of it


def builder_of(inventory: Inventory) -> Host:
    builders = inventory.hosts("builders")
    if not builders:
        raise SettingsError(
            f"The inventory has no builder ({inventory.sources}), so nothing can be built.",
            hint="Add a host to the group `builders`. It needs the same platform as the application servers.",
        )
    return builders[0]


def _reachable_builder(inventory: Inventory, connections: Connections, say: Say) -> Host:
    """The first that responds, so that builds share one cache."""
    first, builders = builder_of(inventory), inventory.hosts("builders")
    for builder in builders if len(builders) > 1 else ():
        try:
            connections.run(builder, "true", sudo=False)
        except UnreachableError as error:
            say(f"Left out the builder {error.message}")
        else:
            return builder
    return first


def _about(connections: Connections, builder: Host) -> tuple[Platform, str]:
    """Returns the builder's platform and Python version."""
    try:
        about = ON_BUILDER.json(connections, builder, "about")
    except HostError as error:
        reason = f"the builder did not report its platform: {error.reason}"
        if isinstance(error, UnreachableError):
            error.hint += (
                "\n  Or add another host to `builders`, and run: bulkhead converge builders --limit HOST"
            )
        raise HostError(builder.name, reason, hint=error.hint or "Run: bulkhead converge builders") from None
    return Platform(about["python_abi"], about["system"]), about["python"]


def find_or_build(inventory: Inventory, connections: Connections, say: Say, *, revision: str = "") -> Release:
    """Returns the release of the current source, or of a revision. Builds it unless the store has it."""
    application = inventory.checked_application()
    builder = _reachable_builder(inventory, connections, say)
    secrets = secrets_of(builder)
    build_inputs = inputs.read(
        application, revision, inventory.variables.get("application_environment") or ()
    )
    for warning in build_inputs.warnings:
        say(warning)
    common = {"python": application.python or "", "secrets": secrets}
    platform, python = _about(connections, builder)
    bundled = ""  # the Python version that the release bundles, if it is not the builder's
    if application.python and not f"{python}.".startswith(f"{application.python}."):
        problem = f"Python {application.python} could not be installed"
        python = bundled = _run(
            builder, connections, "python", {**common, "id": "python"}, (), problem
        ).strip()
    store = store_of(inventory)
    resolved_lock = ""
    if build_inputs.requirements.lock:
        lock = build_inputs.requirements.lock(python)
    else:
        file = lock_file(store, application.name, lock_key(build_inputs, platform, bundled))
        if not file.exists():
            say(f"{build_inputs.requirements.file} has no hashes. Resolving its packages on {builder.name}")
            keep_lock(file, _resolve(build_inputs, file.stem, builder, connections, common))
            say(f"Locked them in {file}. Releases with the same requirements reuse this lock.")
        lock, resolved_lock = file.read_text(), file.name
    has_bucket = bool(inventory.variables.get("uploads_s3") or inventory.hosts("object_stores"))
    lock, notes = additions.completed(lock, has_bucket=has_bucket)
    release = release_id(application, build_inputs.files, platform, lock, bundled)
    fetch(inventory, release)
    if archived := stored(store, release):
        say(f"Release {release} is already built")
        share(inventory, release)
        return archived
    if not allows(build_inputs.requirements.python, python):
        notes.append(
            f"The project requires Python {build_inputs.requirements.python}, but the build uses {python}. "
            "If packages fail to install, set application.python."
        )
    for note in notes:
        say(note)
    say(f"Building release {release} on {builder.name}")
    varying = inventory.variables.get("application_environment", {})
    order = {
        **common,
        "frontends": [frontend.model_dump() for frontend in application.frontends],
        "directory": build_inputs.directory,
        "lock": lock,
        "modules": modules.files(),
        "debian": inputs.debian_packages(application),
        "placeholders": placeholders(application, varying),
        "writable": sorted(application.links),
    }
    built = build(
        application,
        build_inputs.files,
        release,
        builder,
        connections,
        store,
        say,
        order=order,
        commit=build_inputs.commit,
        lock=resolved_lock,
        shares_host=any(tier.runs_application for tier in tiers_of(inventory, builder.name)),
    )
    share(inventory, release)
    return built


def secrets_of(builder: Host) -> dict[str, str]:
    """Returns the environment for pip and Git on the builder. It may contain credentials."""
    raw = builder.variables.get("builder_secrets") or {}
    if not isinstance(raw, Mapping):
        raise SettingsError(
            f"builder_secrets of {builder.name} must be a mapping of names to values.",
            hint="Example: builder_secrets: {PIP_INDEX_URL: https://USER:PASSWORD@packages.example.com/simple/}",
        )
    resolved_host = Host(builder.name, "", "", resolved({**builder.variables, **raw}))
    secrets = {name: str(resolved_host.literal(name)) for name in raw}
    for name, value in secrets.items():
        if is_ambiguous(value):
            raise SettingsError(
                f"builder_secrets.{name} of {builder.name} is a URL with a slash in its password.",
                hint="Percent-encode the password: write the slash as %2F.",
            )
    return secrets


def _resolve(
    build_inputs: Inputs, name: str, builder: Host, connections: Connections, common: Mapping[str, Any]
) -> str:
    """Resolves requirements without hashes into a lock."""
    requirements = build_inputs.requirements
    order = {
        **common,
        "id": name,
        "directory": build_inputs.directory,
        "wanted": requirements.wanted,
        "files": requirements.files,
    }
    lines = _run(
        builder, connections, "lock", order, build_inputs.files, "the packages could not be resolved"
    )
    return "".join(f"{line}\n" for line in requirements.options) + lines


def build(
    application: Application,
    files: Sequence[SourceFile],
    release: str,
    builder: Host,
    connections: Connections,
    store: Path,
    say: Say,
    *,
    order: Mapping[str, Any],
    commit: str = "",
    lock: str = "",
    shares_host: bool = False,
) -> Release:
    """Builds a release and adds it to the store.

    `order`: more fields for the builder's request.
    `shares_host`: the builder also runs the application.
    """
    started = time.monotonic()
    request = {
        "application": application.name,
        "id": release,
        "environment": dict(application.environment),
        "build": [list(command) for command in application.build],
        **order,
    }
    # A release is built at its final path, and a build must not see or change the releases in service.
    hidden = (
        [f"BindPaths=/srv/{application.name}/build:/srv/{application.name}/releases"] if shares_host else []
    )
    packed = f"{unit.home_of(builder)}/{release}.tar.zst"
    archive = store / f"{release}.tar.zst"
    try:
        problem = f"release {release} could not be built"
        output = _run(builder, connections, "build", request, files, problem, hidden)
        built: Mapping[str, Any] = json.loads(output)
        store.mkdir(parents=True, exist_ok=True)
        unit.download(connections, builder, packed, archive, built["bytes"])
    except BaseException:
        with contextlib.suppress(HostError):  # the first error has the cause
            unit.remove(connections, builder, packed)
        raise
    for note in built.get("notes", ()):
        say(note)
    prefix = f"{directory}/" if (directory := order["directory"]) else ""
    own = {file.path.removeprefix(prefix): file.content for file in files if file.path.startswith(prefix)}
    migrations = {path: risks(content) for path, content in own.items() if is_migration(path)}
    manifest = Manifest(
        id=release,
        application=application.name,
        python_abi=built["python_abi"],
        system=built["system"],
        sha256=built["sha256"],
        bytes=built["bytes"],
        unpacked_bytes=built["unpacked_bytes"],
        built_on=builder.name,
        built_at=time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
        commit=commit,
        migrations=list(migrations),
        migration_risks={path: lines for path, lines in migrations.items() if lines},
        lock=lock,
        packages=built["packages"],
        head_bytes=built["head_bytes"],
        head_sha256=built["head_sha256"],
    )
    digest = file_digest(archive)
    if digest != manifest.sha256:
        archive.unlink()
        raise HostError(
            builder.name,
            f"the archive was corrupted during the download: its sha256 is {digest}, not {manifest.sha256}.",
            hint="Deploy again.",
        )
    add(store, Release(manifest, archive))
    say(f"Built in {time.monotonic() - started:.0f} s, {manifest.bytes / 1e6:.1f} MB")
    return Release(manifest, archive)


def _run(
    builder: Host,
    connections: Connections,
    command: str,
    order: Mapping[str, Any],
    files: Sequence[SourceFile],
    problem: str,
    properties: Sequence[str] = (),
) -> str:
    """Uploads the source and runs a command of the build program. The request may contain secrets, so it is
    passed on standard input."""
    source = unit.upload(connections, builder, source_archive(files))
    result = connections.run(
        builder,
        unit.command_line(builder, ON_BUILDER.argv(command), BUILD_TIMEOUT_SECONDS, properties, source),
        input=json.dumps({**order, "source": source}),
        shown=f"{ON_BUILDER} {command}",
        timeout_seconds=BUILD_TIMEOUT_SECONDS,
        check=False,
    )
    if result.code:
        raise unit.memory_error(builder, problem, result) or failure(
            builder,
            problem,
            result,
            action=command,
            hint="No host was changed. Fix the cause, then deploy again.",
        )
    return result.stdout
