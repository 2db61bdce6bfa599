"""Validates the options, inspects the application and the hosts, and only then writes the project."""

import json
import os
import shlex
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import yaml

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.ssh_settings import route_to
from bulkhead.config import places, project_file, secrets, secrets_file, uploads
from bulkhead.config.applications import SITE_PASSWORD
from bulkhead.config.filers import path_of
from bulkhead.config.inventory import Host
from bulkhead.config.schema import Model, Name, problems_with
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.skeleton import playbooks
from bulkhead.projects import files as project
from bulkhead.projects.inspection import run as inspection
from bulkhead.projects.inspection.files import UPLOADS, directory_uses
from bulkhead.projects.layout import can_use_object_store, monitors_for, needed_memory
from bulkhead.projects.new import host_keys, network, offsite, options, survey
from bulkhead.projects.new.environment import NAME, Environment, NewHost

KNOWN_HOSTS, WORKFLOW = "known_hosts", "ci/deploy.yml"  # for other operators, and for CI
OBJECT_STORE = "object-store"  # as --uploads: the code that uses a directory does not run in production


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
    backups: str | None = None
    dns: str | None = None


def operate(request: Request) -> None:
    _require_companions(request)
    root = project.require_empty(request.directory)
    if request.hosts is None:
        project.create(request.directory, _application_files(request, root))
        return
    design = _Design(request)
    files = _application_files(request, root)
    application = yaml.safe_load(files[inspection.FILE])["application"]
    environment = design.environment(NAME, application, directory_uses(files[inspection.FILE]))
    files[project_file.NAME] = f'{project.PROJECT_FILE}environment = "{NAME}"\n'
    workflow = (places.FILES / "templates/project/deploy.yml").read_text()
    files[WORKFLOW] = workflow.replace("APPLICATION: NAME", f"APPLICATION: {json.dumps(application['name'])}")
    for name in ("patch.yml", "preview.yml"):
        files[f"ci/{name}"] = (places.FILES / "templates/project" / name).read_text()
    with project.created(root, files):
        os.environ["BULKHEAD_PROJECT"] = str(root.resolve())
        design.write(root, environment)
    _report(root, environment)
    if "\n# " in files[inspection.FILE] and request.app:
        print(f"Read the comments in {root / inspection.FILE}.")
    commands = (f"bulkhead {step}" for step in _next_steps(environment))
    print("\nNext:", f"cd {shlex.quote(str(root))}", *commands, sep="\n  ")


def add_environment(name: str, request: Request) -> None:
    """`request.directory` is the existing project."""
    root = Path(request.directory)
    directory = root / "inventories" / name
    if problems := problems_with(_Named, {"name": name}, ""):
        raise SettingsError(f"The environment's name {problems[0].what}.", hint="Example: staging")
    if name in places.RESERVED or directory.exists():
        raise SettingsError(f"The name {name} is taken.", hint="Choose another.")
    if not request.hosts:
        raise SettingsError(f"{name} needs hosts of its own.", hint="Add --hosts USER@HOST.")
    _require_companions(request)
    design, file = _Design(request), root / inspection.FILE
    application = secrets_file.check(file).get("application") if file.is_file() else None
    if not isinstance(application, dict):
        raise SettingsError(
            f"{file} describes no application.",
            hint="Run this in your project, and move `application` to that file if it is elsewhere.",
        )
    environment = design.environment(name, application)
    try:
        design.write(root, environment)
    except BaseException:
        shutil.rmtree(directory, ignore_errors=True)
        raise
    _report(directory, environment)
    print(f"Visitors need the user `team` and site_password. See it: bulkhead --env {name} secrets.edit")
    print("The application's secrets are random. Set those of other services with `secrets.set`.")
    print(f"They have the project's vault password. For one of their own: bulkhead secrets.rekey {name}")
    print("\nNext:", *(f"bulkhead --env {name} {step}" for step in _next_steps(environment)), sep="\n  ")


class _Named(Model):
    name: Name


class _Design:
    """The validated options of a new environment."""

    def __init__(self, request: Request) -> None:
        self._yes = request.yes
        self._hosts = options.hosts(request.hosts or "")
        self._domains = options.domains(request.domain) if request.domain is not None else []
        self._network = network.parse(request.network) if request.network is not None else None
        is_url = request.uploads not in (None, OBJECT_STORE)
        self._bucket = options.bucket(str(request.uploads)) if is_url else None
        self._smtp = request.smtp
        self._secrets: dict[str, Any] = {}
        self._answers = {"backups": request.backups, "notify": request.notify}
        if self._domains and len(self._hosts) > 1:
            self._answers["dns"] = request.dns
        elif request.dns not in (None, offsite.NONE):
            raise SettingsError("DNS failover needs --domain and three hosts.", hint="Omit --dns.")

    def environment(self, name: str, application: Mapping[str, Any], uses: str = "") -> Environment:
        """Asks for what is missing, tests it, and inspects the hosts."""
        self._secrets |= _bucket_keys(application) if self._bucket else {}
        answers = offsite.ask(self._answers, self._smtp)
        self._secrets |= answers.secrets
        offsite.verify_bucket(answers, name)
        offsite.verify_dns(answers, self._domains)
        empty = Environment((), self._network, application, self._domains, self._bucket, answers, name=name)
        environment = _with_hosts(empty, self._hosts, yes=self._yes)
        _require_place_for_uploads(environment, uses)
        if answers.receiver:
            _verify_receiver(environment, self._hosts)
        return environment

    def write(self, root: Path, environment: Environment) -> None:
        project.write(root, environment.files())
        names = [
            name
            for name in environment.application.get("secrets") or ()
            if name not in _supplied(environment)
        ]
        values = secrets.complete(self._secrets, environment.name, names)
        if environment.name != NAME:
            values[SITE_PASSWORD] = secrets.random_text(secrets.PASSWORD_LENGTH)
        secrets.write(root / environment.directory / project.SECRETS, values, vault=True)
        known = (root / KNOWN_HOSTS).read_text().rstrip() + "\n" if (root / KNOWN_HOSTS).exists() else ""
        project.write(root, {KNOWN_HOSTS: known + host_keys.trusted(self._hosts)})


def _require_companions(request: Request) -> None:
    companions = {"domain": "hosts", "network": "hosts", "uploads": "hosts", "app_directory": "app"}
    companions |= {"notify": "hosts", "smtp": "notify", "backups": "hosts", "dns": "hosts"}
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
        return inspection.files_for(
            root.resolve(),
            request.app,
            directory=request.app_directory,
            allows_object_store=request.uploads == OBJECT_STORE,
        )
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
        groups = [uploads.GROUP] if _gets_object_store(environment, list(facts.values())) else []
        has_monitors = bool(monitors_for(memory, application, *groups))
        ports = network.internal_ports(application, has_monitors=has_monitors, more_groups=groups)
        addresses = network.first_connected(choices, hosts, connections, ports)
    members = [_member(host, facts[host.name], addresses.by_host[host.name]) for host in hosts]
    return replace(environment, members=members, network=addresses.network, more_groups=groups)


def _require_place_for_uploads(environment: Environment, uses: str) -> None:
    media = environment.application.get("media") or {}
    needs_volume = "volume" in media and not media.get("optional")
    if len(environment.members) == 1 or not needs_volume or not environment.lacks_uploads_mount:
        return
    mount = f"mount a shared file system at {path_of(UPLOADS)} on each host"
    if not uploads.needs_directory(media):
        megabytes = needed_memory(environment.application, uploads.GROUP)
        reason = f"the object store needs x86-64 hosts with {megabytes} MB of memory"
        hint = f"Use such hosts, name a bucket with --uploads, or {mount}."
    else:
        reason = f"the application needs a directory for them{f' ({uses})' if uses else ''}"
        hint = f"Use one host, or {mount}."
        hint += f" If that code does not run in production, add --uploads {OBJECT_STORE}." if uses else ""
    raise RefusedError(f"Uploads would fail: {reason}. Nothing was created.", hint=hint)


def _verify_receiver(environment: Environment, hosts: Sequence[Host]) -> None:
    if not environment.monitors:
        raise RefusedError(
            f"--notify needs a monitor. {environment.monitor_requirement} Nothing was created.",
            hint="Use larger hosts, or --notify none.",
        )
    monitor = hosts[list(environment.hosts).index(environment.monitors[-1])]
    with Connections(connect_timeout_seconds=host_keys.CONNECT_SECONDS) as connections:
        offsite.verify_receiver(environment.offsite, monitor, connections, environment.name)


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
        login_keys=facts.login_keys,
    )


def _supplied(environment: Environment) -> Sequence[str]:
    """The secrets that only the operator has."""
    return environment.application.get("supplied_secrets") or ()


def _next_steps(environment: Environment) -> list[str]:
    return [*(f"secrets.set {name}" for name in _supplied(environment)), "converge", "deploy"]


def _report(directory: Path, environment: Environment) -> None:
    print(f"Created {directory}:", *environment.summary(), sep="\n", flush=True)
    os.environ["ANSIBLE_INVENTORY"] = places.ansible_inventory(environment.name)
    try:
        if not _supplied(environment):  # otherwise the converge checks, once they have values
            playbooks.check()
    except SettingsError:
        raise SettingsError(
            f"{directory} has the problems above. No host was changed.",
            hint=f"Fix them, then run there: bulkhead --environment {environment.name} check",
        ) from None
    print("", *environment.notes(), sep="\n")
    if _supplied(environment):
        print(
            "Some secrets need your values. To take all from an existing site: bulkhead settings.import FILE"
        )
