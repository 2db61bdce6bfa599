"""Evaluates the variables that preflight's rules read, and runs the rules."""

import json
import re
from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from ansible._internal._datatag._tags import Origin
from ansible.errors import AnsibleError
from ansible.plugins.loader import filter_loader
from ansible.template import Templar
from ansible.vars.hostvars import HostVars

from bulkhead.cluster import recording
from bulkhead.config import applications
from bulkhead.config.environment import Environment, HostVariables, LoadBalancer
from bulkhead.config.places import FILES
from bulkhead.config.problem import Problem, listed
from bulkhead.config.secrets import NAMES as SECRET_NAMES
from bulkhead.config.sources.ansible_scope import scope
from bulkhead.config.sources.ansible_values import is_secret
from bulkhead.config.tiers import TIERS
from bulkhead.node.probes.converged import digest
from bulkhead.preflight import collation, play_inputs
from bulkhead.preflight.applications import entries
from bulkhead.preflight.check import check
from bulkhead.preflight.cluster import Cluster
from bulkhead.preflight.obsolete import obsolete
from bulkhead.preflight.plays import Play, plays_of, read_yaml
from bulkhead.preflight.scopes import Scopes
from bulkhead.preflight.typos import typos

# Variables that are the same on every host. Each template is evaluated once for all hosts that share it.
COMMON = {
    *Environment.model_fields,
    *SECRET_NAMES,
    *(f"{group}_group" for group in TIERS),
    "application",
    "application_suffix",
    applications.VARIABLE,
    applications.SITE_PASSWORD,
}

# Variables that the rules check on every host, besides the options of its roles.
NAMES = {
    *COMMON,
    *HostVariables.model_fields,
    *LoadBalancer.model_fields,
    "ansible_port",
    "haproxy_certificates",
    "lab_name",
    "pki_certificate",
    "pki_private_key",
}
APPLICATION_ROLES = ("builder", "celery", "exporters", "garage", "gunicorn", "processes", "release", "valkey")


class Evaluation:
    """An inventory's variables, as the plays of a playbook see them."""

    def __init__(
        self, playbook: Path, groups: Mapping[str, Sequence[str]], hostvars: HostVars, templar: Templar
    ) -> None:
        members = _without_controller(groups)
        self._plays = plays_of(playbook, FILES)
        self._specs = {role: _options(role) for role in {role for play in self._plays for role in play.roles}}
        first = _Evaluator(hostvars, templar)
        for host in members.get("all", []):
            first.add(host, NAMES)
        self._cluster = Cluster(first.hosts, members, self._plays, self._specs, _origin, first.broken.keys())
        for play in self._plays:
            for host in self._cluster.hosts_in(play):
                for role in play.roles:
                    first.add(host, self._specs[role])
        if isinstance(bucket := self._cluster.variable("backup_s3"), Mapping):  # it names its secrets
            names = [name for name in map(bucket.get, ("key", "secret")) if isinstance(name, str)]
            first.add(next(iter(first.hosts)), names)
        self._evaluators = [first]
        # A copy, because the first application's sizes are cached.
        self._invalid_entries = entries(replace(self._cluster))
        if not self._invalid_entries:
            self._add_applications()

    def _add_applications(self) -> None:
        cluster = self._cluster
        options = {name for role in APPLICATION_ROLES for name in self._specs.get(role, ())}
        for name in applications.names({applications.VARIABLE: cluster.variable(applications.VARIABLE)}):
            own = self._evaluators[0].in_scope(name, {*COMMON, *applications.OVERLAY, *options})
            cluster.additional[name] = replace(
                cluster, hosts=own.hosts, broken=own.broken.keys(), additional={}, whole=cluster
            )
            self._evaluators.append(own)

    def problems(self, files: Sequence[Path]) -> list[Problem]:
        """`files`: the operator's files of the inventory."""
        if self._invalid_entries:
            return self._invalid_entries
        problems = check(self._cluster)
        for own in self._evaluators:
            problems += _unwritable(own.hosts)
            problems = [*own.problems(problems), *problems]
        in_vault = [
            f"{secret}_{name}"
            for name in self._cluster.variable(applications.VARIABLE) or ()
            for secret in (applications.PASSWORD, applications.SECRETS, applications.SITE_PASSWORD)
        ]
        return [*problems, *typos(files, NAMES.union(in_vault, *self._specs.values()))]

    def warnings(self, files: Sequence[Path]) -> list[Problem]:
        """What does not stop a converge."""
        clusters = () if self._invalid_entries else (self._cluster, *self._cluster.additional.values())
        return [*obsolete(files), *(warning for own in clusters for warning in collation.warnings(own))]

    def inputs(self) -> dict[str, Any]:
        """For each play and each of its parts, a digest of its inputs on each host (ADR 41)."""
        cluster, first = self._cluster, self._evaluators[0]
        everyone = {host: first.digest(host, play_inputs.OF_ALL_HOSTS) for host in first.hosts}
        common = digest(json.dumps([play_inputs.code_digest(), cluster.groups, everyone]))

        def entry(play: Play, names: set[str], scopes: Sequence[_Evaluator]) -> dict[str, Any]:
            digests = {host: [own.digest(host, names) for own in scopes] for host in cluster.hosts_in(play)}
            return {
                "independent": play_inputs.INDEPENDENT in play.variables,
                "digests": {
                    host: digest(common + "".join(own)) if all(own) else "" for host, own in digests.items()
                },
            }

        inputs = {}
        for play in (play for play in self._plays if play.pattern != "localhost"):
            variable = play_inputs.recorded_variable(play)
            has_all = not variable and play_inputs.APPLICATION_TASKS in str(play.definition)
            inputs[play.name] = entry(
                play, play_inputs.names_of(play), self._evaluators if has_all else [first]
            )
            if variable and (hosts := cluster.hosts_in(play)):
                names = play_inputs.part_names_of(play)
                for own in self._evaluators:
                    if own.application in first.hosts[hosts[0]][variable]:
                        part = recording.part(play.name, own.application)
                        inputs[part] = entry(play, names, [own]) | {"part_of": play.name}
        return inputs


def _unwritable(hosts: Mapping[str, Mapping[str, Any]]) -> list[Problem]:
    """Settings of the application that the role release cannot write to its environment file."""
    invalid_names = filter_loader.get("environment_misfits").j2_function
    settings = ("release_environment", "release_secret_environment")
    invalid = {
        name
        for values in hosts.values()
        for setting in settings
        if isinstance(values.get(setting), Mapping)
        for name in invalid_names(values[setting])
        if setting != settings[0] or values[setting][name] is not None  # another rule reports those
    }
    message = "its value cannot be in the environment of a service"
    hint = "Write text of at most 128 KiB. Put `true` and `false` in quotes."
    return [Problem(f"the application's setting {name}", message, name, hint) for name in sorted(invalid)]


def _without_controller(groups: Mapping[str, Sequence[str]]) -> dict[str, list[str]]:
    """The groups without localhost, which is the controller and not part of the cluster."""
    return {
        str(name): [str(host) for host in hosts if host != "localhost"]
        for name, hosts in groups.items()
        if list(hosts) != ["localhost"]
    }


class _Evaluator:
    """Evaluates variables, and keeps the reason for each one that fails."""

    def __init__(self, hostvars: HostVars, templar: Templar, application: str = "") -> None:
        self.hostvars = hostvars
        self.templar = templar
        self.application = application
        self.scopes: dict[str, Scopes] = {}
        self.results: dict[Hashable, Any] = {}
        self.variables: dict[str, dict[str, Any]] = {}
        self.hosts: dict[str, dict[str, Any]] = {}
        self.shared: dict[tuple[str, int], Any] = {}
        self.broken: dict[tuple[str, str], str] = {}

    def in_scope(self, application: str, names: set[str]) -> _Evaluator:
        """An evaluator for an additional application. It keeps the values of variables other than `names`."""
        own, overlay = _Evaluator(self.hostvars, self.templar, application), scope(application)
        own.scopes = self.scopes
        for host, values in self.hosts.items():
            own.variables[host] = self.variables[host] | overlay
            own.hosts[host] = {name: value for name, value in values.items() if name not in names}
            own.add(host, names & {*values, *overlay})
        return own

    def add(self, host: str, names: Iterable[str]) -> None:
        values = self.hosts.setdefault(host, {})
        if host not in self.variables:
            # As a task on the host sees them. `hostvars[host]` lacks hostvars, which some templates use.
            self.variables[host] = {**self.hostvars.raw_get(host), "hostvars": self.hostvars}
            self.scopes[host] = Scopes(self.variables[host], self.templar, self.results)
        variables = self.variables[host]
        for name in sorted({*names} - values.keys()):
            if name in variables and (host, name) not in self.broken:
                raw = variables[name]
                shared = self.shared if name in COMMON else {}
                try:
                    if (name, id(raw)) not in shared:
                        shared[name, id(raw)] = self.scopes[host].value(self.application, name)
                    values[name] = shared[name, id(raw)]
                except AnsibleError as error:
                    self.broken[host, name] = " ".join(str(error).split())

    def digest(self, host: str, names: Iterable[str]) -> str:
        """A digest of the variables' values and of the files that they name. Empty if one can be evaluated
        only inside its role."""
        defined = sorted(self.variables[host].keys() & set(names))
        self.add(host, defined)
        if any((host, name) in self.broken for name in defined):
            return ""
        values = {name: self.hosts[host][name] for name in defined}
        return digest(json.dumps([values, sorted(play_inputs.named_files(values))], default=str))

    def problems(self, causes: Iterable[Problem]) -> list[Problem]:
        """One problem for each variable and reason, unless its cause is already reported."""
        reported = [text for cause in causes for text in (cause.what, *_names(cause))]
        encrypted = {name for (_, name), reason in self.broken.items() if "decrypt" in reason}
        hosts: dict[tuple[str, str, str], list[str]] = {}
        for (host, name), reason in self.broken.items():
            if (
                name not in encrypted
                and not any(cause in reason for cause in reported)
                and not self._follows(host, name)
            ):
                message, hint = _explain(name, self._text(host, name), reason)
                hosts.setdefault((name, message, hint), []).append(host)
        problems = [
            Problem(f"{name} on {listed(affected)}", message, name, hint)
            for (name, message, hint), affected in hosts.items()
        ]
        if encrypted:
            hint = "Set the file with the vault's password: export ANSIBLE_VAULT_PASSWORD_FILE=..."
            names = listed(sorted(encrypted))
            problems.append(
                Problem("the vault", f"{names} cannot be decrypted with this password", names, hint)
            )
        return problems

    def _text(self, host: str, name: str) -> str:
        """The variable's source text, or nothing if it cannot be decrypted."""
        try:
            return str(self.variables[host][name])
        except AnsibleError:
            return ""

    def _follows(self, host: str, name: str) -> bool:
        """Whether the variable fails only because another one of the host does."""
        others = {other for other_host, other in self.broken if other_host == host and other != name}
        return any(name not in self._used_by(host, other) for other in others & self._used_by(host, name))

    def _used_by(self, host: str, name: str) -> set[str]:
        """Names of the variables in the variable's template, and in their templates."""
        used: set[str] = set()
        pending = [name]
        while pending:
            text = self._text(host, pending.pop())
            identifiers = set(re.findall(r"\w+", text)) if "{{" in text or "{%" in text else set()
            new = (identifiers & self.variables[host].keys()) - used - {"hostvars"}
            used |= new
            pending += new
        return used


def _explain(name: str, raw: str, reason: str) -> tuple[str, str]:
    """The problem with a template, and the fix. Ansible's reason may quote a part of a secret."""
    if is_secret(name) and not re.fullmatch(r"\s*\{\{.*\}\}\s*", raw, re.DOTALL):
        message = "contains {{, {% or {#, so Ansible reads it as a template, which is not valid"
        return message, "Write text that is not a template as `!unsafe 'text'`."
    return f"cannot be evaluated: {reason}", "Define what it refers to, or correct the template."


def _names(cause: Problem) -> list[str]:
    """Texts that an error caused by this problem would contain: its value, or an undefined name."""
    names = cause.value.split(", ")
    quoted = [f"'{part}'" for name in names for part in name.split(".")]
    return [*(name for name in names if len(name) > 3), *quoted]


def _options(use: str) -> Mapping[str, Any]:
    role, _, entry_point = use.partition(":")
    for name in ("argument_specs.yml", "argument_specs.yaml"):
        path = FILES / "roles" / role / "meta" / name
        if path.exists():
            specs = read_yaml(path)
            return specs["argument_specs"].get(entry_point or "main", {}).get("options") or {}
    return {}


def _origin(value: Any) -> str | None:
    """File and line of a value, from Ansible's tag."""
    tag = Origin.get_tag(value)
    if tag is None or not tag.path:
        return None
    path = Path(tag.path)
    shown = path.relative_to(FILES) if path.is_relative_to(FILES) else path
    return f"{shown}:{tag.line_num}" if tag.line_num else str(shown)
