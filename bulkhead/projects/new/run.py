"""Validates the options, inspects the application and the hosts, and only then writes the project."""

from __future__ import annotations

import os
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import yaml

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.ssh_settings import route_to
from bulkhead.config import places, project_file, secrets, uploads
from bulkhead.config.filers import path_of
from bulkhead.config.inventory import Host
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.skeleton import playbooks
from bulkhead.projects import files as project
from bulkhead.projects.inspection import run as inspection
from bulkhead.projects.inspection.files import UPLOADS
from bulkhead.projects.layout import can_use_object_store, monitors_for, needed_memory
from bulkhead.projects.new import host_keys, network, options, survey
from bulkhead.projects.new.environment import DIRECTORY, NAME, RECEIVER, Environment, NewHost


@dataclass(frozen=True)
class Request:
    directory: str
    hosts: str | None = None
    domain: str | None = None
    app: str | None = None
    app_directory: str | None = None
    network: str | None = None
    uploads: str | None = None
    yes: bool = False
    notify: str | None = None
    smtp: str | None = None


def operate(request: Request) -> None:
    _require_companions(request)
    root = project.require_empty(request.directory)
    if request.hosts is None:
        project.create(request.directory, _application_files(request, root))
        return
    hosts = options.hosts(request.hosts)
    domains = options.domains(request.domain) if request.domain is not None else []
    required_network = network.parse(request.network) if request.network is not None else None
    bucket = options.bucket(request.uploads) if request.uploads is not None else None
    receiver, secret = options.receiver(request.notify, request.smtp) if request.notify else (None, "")
    files = _application_files(request, root)
    application = yaml.safe_load(files[inspection.FILE])["application"]
    given: dict[str, Any] = _bucket_keys(application) if bucket else {}
    given |= {"monitor_secrets": {RECEIVER: secret}} if secret else {}
    environment = Environment((), required_network, application, domains, bucket, receiver)
    environment = _with_hosts(environment, hosts, yes=request.yes)
    if receiver and not environment.monitors:
        raise RefusedError(
            f"--notify needs a monitor. {environment.monitor_requirement} No project was created.",
            hint="Use larger hosts, or omit --notify.",
        )
    files[project_file.NAME] = f'{project.PROJECT_FILE}environment = "{NAME}"\n'
    with project.created(root, files | environment.files()):
        os.environ["BULKHEAD_PROJECT"] = str(root.resolve())
        values = secrets.complete(given, NAME, application["secrets"])
        secrets.write(root / DIRECTORY / project.SECRETS, values, vault=True)
    print(f"Created {root}:", *environment.summary(), sep="\n", flush=True)
    _check(root)
    print("", *environment.notes(), sep="\n")
    if "\n# " in files[inspection.FILE] and request.app:
        print(f"Read the comments in {root / inspection.FILE}.")
    commands = ("bulkhead converge", "bulkhead deploy")
    print("\nNext:", f"cd {shlex.quote(str(root))}", *commands, sep="\n  ")


def _require_companions(request: Request) -> None:
    companions = {"domain": "hosts", "network": "hosts", "uploads": "hosts", "app_directory": "app"}
    companions |= {"notify": "hosts", "smtp": "notify"}
    for option, companion in companions.items():
        if getattr(request, option) is not None and getattr(request, companion) is None:
            raise SettingsError(
                f"--{option.replace('_', '-')} needs --{companion}.", hint=f"Add --{companion}."
            )


def _application_files(request: Request, root: Path) -> dict[str, str]:
    """The description and its overlay, or those of examples/hello, by path in the project."""
    if request.app is None:
        return {inspection.FILE: (inspection.EXAMPLE / "group_vars/all/application.yml").read_text()}
    if root.resolve().is_relative_to(Path(request.app).expanduser().resolve()):
        raise SettingsError(
            f"{root} is inside the application's source, which would expose its secrets.",
            hint="Create it somewhere else.",
        )
    try:
        return inspection.files_for(root.resolve(), request.app, directory=request.app_directory)
    except SettingsError as error:
        hint = error.hint.replace("--directory", "--app-directory")
        raise SettingsError(error.message, hint=hint) from None


def _bucket_keys(application: Mapping[str, Any]) -> dict[str, str]:
    if "media" not in application:
        raise SettingsError("The application has no uploads.", hint="Omit --uploads.")
    if "internal_url" in application["media"]:
        raise SettingsError(
            "The application has protected downloads, which nginx cannot send from a bucket.",
            hint=f"Omit --uploads, and mount a shared file system at {path_of(UPLOADS)} on each host.",
        )
    return options.bucket_keys()


def _with_hosts(environment: Environment, hosts: Sequence[Host], *, yes: bool) -> Environment:
    """Adds the hosts with their facts, and their private network."""
    application = environment.application
    survey.refuse_root(hosts)
    with Connections(connect_timeout_seconds=host_keys.CONNECT_SECONDS) as connections:
        host_keys.confirm(hosts, connections, yes=yes)
        facts = survey.survey(hosts, connections, application)
        choices = network.candidates(facts, environment.network)
        memory = {name: {"node_memory_megabytes": own.memory_megabytes} for name, own in facts.items()}
        groups = [uploads.GROUP] * _gets_object_store(environment, list(facts.values()))
        has_monitors = bool(monitors_for(memory, application, *groups))
        ports = network.internal_ports(application, has_monitors=has_monitors, more_groups=groups)
        addresses = network.first_connected(choices, hosts, connections, ports)
    members = [_member(host, facts[host.name], addresses.by_host[host.name]) for host in hosts]
    return replace(environment, members=members, network=addresses.network, more_groups=groups)


def _gets_object_store(environment: Environment, hosts: Sequence[survey.Facts]) -> bool:
    needed = needed_memory(environment.application, uploads.GROUP)
    return (
        can_use_object_store(environment.application, len(hosts))
        and not environment.bucket
        and not all(path_of(UPLOADS) in host.mounts for host in hosts)
        and all(
            host.architecture == uploads.ARCHITECTURE and host.memory_megabytes >= needed for host in hosts
        )
    )


def _member(host: Host, facts: survey.Facts, node_address: str) -> NewHost:
    route = route_to(host)
    return NewHost(
        ssh_address=host.address,  # an alias stays one, for its key and its jump host
        ssh_port=route.port,
        user=route.user,
        node_address=node_address,
        public_address=network.public_address(route, facts),
        memory_megabytes=facts.memory_megabytes,
        has_uploads_mount=path_of(UPLOADS) in facts.mounts,
    )


def _check(root: Path) -> None:
    os.environ["ANSIBLE_INVENTORY"] = places.ansible_inventory(NAME)
    try:
        playbooks.check()
    except SettingsError:
        raise SettingsError(
            f"The project in {root} has the problems above. No host was changed.",
            hint=f"Fix them, then run there: bulkhead --environment {NAME} check",
        ) from None
