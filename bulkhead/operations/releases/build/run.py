"""Builds releases on a builder, and saves them in the controller's release store."""

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Program
from bulkhead.config.description.application import Application
from bulkhead.config.description.placeholders import placeholders
from bulkhead.config.inventory import Host, Inventory, store_of
from bulkhead.config.role import is_deployer
from bulkhead.config.sources.ansible_values import resolved
from bulkhead.config.tiers import tiers_of
from bulkhead.errors import HostError, SettingsError, UnreachableError
from bulkhead.node.build_unit import hiding_releases
from bulkhead.node.credentials import is_ambiguous
from bulkhead.node.layers import identity
from bulkhead.operations.releases.build import additions, inputs, modules
from bulkhead.operations.releases.build.inputs import Inputs, lock_key, release_id
from bulkhead.operations.releases.build.poetry import allows
from bulkhead.operations.releases.build.session import ON_BUILDER, Session
from bulkhead.operations.releases.build.source import SourceFile
from bulkhead.operations.releases.known_warnings import BUILD, RELEASE, SOURCE, KnownWarnings
from bulkhead.operations.releases.manifest import Layer, Manifest, Platform, Release, Say, layer_file
from bulkhead.operations.releases.store.local import add, adding, intact_layers, keep_lock, lock_file, stored
from bulkhead.operations.releases.store.shared import fetch, share
from bulkhead.status.units import byte_count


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


def _about(connections: Connections, builder: Host, program: Program) -> tuple[Platform, str]:
    """Returns the builder's platform and Python version."""
    try:
        about = program.json(connections, builder, "about")
    except HostError as error:
        reason = f"the builder did not report its platform: {error.reason}"
        if isinstance(error, UnreachableError):
            error.hint += (
                "\n  Or add another host to `builders`, and run: bulkhead converge builders --limit HOST"
            )
        raise HostError(builder.name, reason, hint=error.hint or "Run: bulkhead converge builders") from None
    return Platform(about["python_abi"], about["system"]), about["python"]


def with_source(inventory: Inventory, directory: str | None) -> Inventory:
    """The inventory for the option --source."""
    if directory is None:
        return inventory
    if not Path(directory).is_dir():
        raise SettingsError(f"--source {directory} is not a directory.", hint="Name your checkout.")
    source = str(Path(directory).resolve())
    return replace(inventory, application={**inventory.application, "source": source, "ref": None})


def find_or_build(
    inventory: Inventory,
    connections: Connections,
    say: Say,
    *,
    revision: str = "",
    known: KnownWarnings | None = None,
    check_draft: Callable[[Release, Sequence[SourceFile]], None] | None = None,
    gateway: Program | None = None,
) -> Release:
    """Returns the release of the current source, or of a revision. Builds it unless the store has it.

    `check_draft` gets the release without its front ends and build commands, before those run.
    `gateway` is a program on the builder that starts the build's unit itself, and adds the secrets.
    """
    application = inventory.checked_application()
    builder = _reachable_builder(inventory, connections, say)
    gateway = gateway or (ON_BUILDER.of(builder.suffix) if is_deployer() else None)
    secrets = {} if gateway else secrets_of(builder)
    build_inputs = inputs.read(
        application, revision, inventory.variables.get("application_environment") or ()
    )
    known = known or KnownWarnings()
    known.report(SOURCE, build_inputs.warnings, say)
    common = {"python": application.python or "", "secrets": secrets}
    platform, python = _about(connections, builder, gateway or ON_BUILDER)
    store = store_of(inventory)
    session = Session(connections, builder, store, say, gateway)
    bundled = ""  # the Python version that the release bundles, if it is not the builder's
    if application.python and not f"{python}.".startswith(f"{application.python}."):
        problem = f"Python {application.python} could not be installed"
        python = bundled = session.run("python", common, problem)
    resolved_lock = ""
    if build_inputs.requirements.lock:
        lock = build_inputs.requirements.lock(python)
    else:
        file = lock_file(store, application.name, lock_key(build_inputs, platform, bundled))
        if not file.exists():
            say(f"{build_inputs.requirements.file} has no hashes. Resolving its packages on {builder.name}")
            keep_lock(file, _resolve(build_inputs, file.stem, session, common))
            say(f"Locked them in {file}. Releases with the same requirements reuse this lock.")
        lock, resolved_lock = file.read_text(), file.name
    has_bucket = bool(inventory.variables.get("uploads_s3") or inventory.hosts("object_stores"))
    has_cache = bool(application.cache or application.job_queue)
    lock, notes = additions.completed(lock, has_bucket=has_bucket, has_cache=has_cache)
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
    known.report(BUILD, notes, say)
    say(f"Building release {release} on {builder.name}")
    varying = inventory.variables.get("application_environment", {})
    order = {
        **common,
        "frontends": [frontend.model_dump() for frontend in application.frontends],
        "directory": build_inputs.directory,
        "lock": lock,
        "wanted": build_inputs.requirements.wanted,
        "files": build_inputs.requirements.files,
        "modules": modules.files(),
        "debian": inputs.debian_packages(application),
        "placeholders": placeholders(application, varying),
        "writable": sorted(application.links),
    }
    build_with = partial(
        build,
        application,
        build_inputs.files,
        release,
        session,
        known=known,
        commit=build_inputs.commit,
        lock=resolved_lock,
        shares_host=any(tier.runs_application for tier in tiers_of(inventory, builder.name)),
    )
    with adding(store):  # no manifest lists the draft's layers
        if check_draft and (application.frontends or application.build):
            static = application.static.directory if application.static else ""
            check_draft(build_with(order=order | {"draft": True, "static": static}), build_inputs.files)
        built = build_with(order=order)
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


def _resolve(build_inputs: Inputs, name: str, session: Session, common: Mapping[str, Any]) -> str:
    """Resolves requirements without hashes into a lock."""
    requirements = build_inputs.requirements
    order = {
        **common,
        "id": name,
        "directory": build_inputs.directory,
        "wanted": requirements.wanted,
        "files": requirements.files,
    }
    lines: str = session.run("lock", order, "the packages could not be resolved", build_inputs.files)
    return "".join(f"{line}\n" for line in requirements.options) + lines


def build(
    application: Application,
    files: Sequence[SourceFile],
    release: str,
    session: Session,
    *,
    order: Mapping[str, Any],
    known: KnownWarnings,
    commit: str = "",
    lock: str = "",
    shares_host: bool = False,
) -> Release:
    """Builds a release and adds it to the store, unless it is a draft.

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
    hidden = hiding_releases(application.name) if shares_host else []
    store, problem = session.store, f"release {release} could not be built"
    with adding(store):
        present = intact_layers(store)
        built = session.run("build", request | {"known": list(present)}, problem, files, hidden)
        digests = present | session.downloaded
        layers = tuple(
            Layer(name, digests[name], (store / layer_file(name, digests[name])).stat().st_size, size)
            for name, size in built["layers"].items()
        )
        manifest = Manifest(
            id=release,
            application=application.name,
            python_abi=built["python_abi"],
            system=built["system"],
            sha256=identity(built["layers"]),
            bytes=sum(layer.bytes for layer in layers),
            unpacked_bytes=sum(layer.unpacked_bytes for layer in layers),
            built_on=session.builder.name,
            built_at=time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
            commit=commit,
            lock=lock,
            layers=layers,
        )
        if order.get("draft"):
            return Release(manifest, store)
        add(store, manifest)
    known.report(RELEASE, built["notes"], session.say)
    new = sum(layer.bytes for layer in layers if layer.name not in present)
    session.say(
        f"Built in {time.monotonic() - started:.0f} s, {byte_count(manifest.bytes)}; "
        f"downloaded {byte_count(new)}"
    )
    return Release(manifest, store)
