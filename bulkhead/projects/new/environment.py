"""The files of a new project's environment, and what the operator must know about them. No I/O."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Network
from typing import Any

from bulkhead.config import opt_out
from bulkhead.config.problem import listed
from bulkhead.projects import layout
from bulkhead.projects.inspection.files import UPLOADS
from bulkhead.projects.new.offsite import RECEIVER, Offsite

NAME = "production"
DIRECTORY = f"inventories/{NAME}"


@dataclass(frozen=True)
class NewHost:
    ssh_address: str
    ssh_port: int
    user: str
    node_address: str
    public_address: str
    memory_megabytes: int
    has_uploads_mount: bool
    login_keys: Sequence[str] = ()

    def variables(self) -> dict[str, Any]:
        """For hosts.yml, without those that have their default."""
        variables: dict[str, Any] = {"ansible_host": self.ssh_address, "ansible_user": self.user}
        if self.ssh_port != 22:
            variables["ansible_port"] = self.ssh_port
        addresses = {"node_address": self.node_address, "public_address": self.public_address}
        variables |= {name: address for name, address in addresses.items() if address != self.ssh_address}
        return variables | {"node_memory_megabytes": self.memory_megabytes}


@dataclass(frozen=True)
class Environment:
    members: Sequence[NewHost]
    network: IPv4Network | None
    application: Mapping[str, Any]
    domains: Sequence[str]
    bucket: Mapping[str, Any] | None
    offsite: Offsite = field(default_factory=Offsite)
    more_groups: Sequence[str] = ()  # the object store, if the uploads go there
    name: str = NAME

    @property
    def directory(self) -> str:
        return f"inventories/{self.name}"

    @property
    def hosts(self) -> dict[str, NewHost]:
        return dict(zip(layout.host_names(len(self.members)), self.members, strict=True))

    @property
    def monitors(self) -> list[str]:
        """A single host cannot report its own failure, so it has one only on request."""
        hosts = {name: member.variables() for name, member in self.hosts.items()}
        candidates = layout.monitors_for(hosts, self.application, *self.more_groups)
        return candidates if len(hosts) > 1 or self.offsite.receiver else []

    @property
    def monitor_requirement(self) -> str:
        megabytes = layout.needed_memory(self.application, "monitors", *self.more_groups)
        return f"A host with a monitor needs {megabytes} MB of memory."

    @property
    def lacks_uploads_mount(self) -> bool:
        is_mounted = all(member.has_uploads_mount for member in self.members)
        return "media" in self.application and not (self.bucket or self.more_groups or is_mounted)

    def files(self) -> dict[str, str]:
        """By path in the project."""
        hosts = {name: member.variables() for name, member in self.hosts.items()}
        return {
            f"{self.directory}/hosts.yml": layout.hosts_file(
                hosts, self.application, self.monitors, self.more_groups
            ),
            f"{self.directory}/group_vars/all/environment.yml": "\n".join(self._settings()) + "\n",
            f"{self.directory}/group_vars/all/operators.yml": "\n".join(self._operators()) + "\n",
        }

    def _operators(self) -> Iterator[str]:
        """The keys that can log in now. If the hosts differ, one list would grant or revoke access."""
        yield from ("---", "# Who can log in, with sudo. A converge removes all other keys (docs/team.md).")
        (user, keys), *others = {(member.user, tuple(member.login_keys)) for member in self.members}
        if others or not keys:
            yield "base_operators: []  # until you list an account, its keys stay as they are"
            return
        yield from ("base_operators:", f"  - name: {json.dumps(user)}", "    keys:")
        for key in keys:
            tag = "!unsafe " if "{" in key else ""
            yield f"      - {tag}{json.dumps(key, ensure_ascii=False)}"

    def _settings(self) -> Iterator[str]:
        yield from ("---", f"environment_name: {self.name}")
        if self.domains:
            yield f"public_names: {layout.inline(list(self.domains))}"
            yield "acme_enabled: true  # certificates from Let's Encrypt; this accepts its terms of service"
        if len(self.domains) > 1:
            yield f"redirect_other_names: false  # true: they redirect to {self.domains[0]}"
        if self.name != NAME:
            yield layout.SITE_LOGIN
            yield f"# database_copy_from: [{NAME}]  # lets `db.copy` replace this environment's data"
        yield from self._offsite_settings()
        if self.monitors:
            yield "monitor_retention_megabytes: 2048  # the disk is shared with the database"
        if self.bucket:
            yield from (f"uploads_s3: {layout.inline(dict(self.bucket))}", "volumes: []")
        elif self.more_groups:
            yield "volumes: []  # uploads are in the object store (docs/files.md#the-object-store)"
        elif self.lacks_uploads_mount and len(self.members) == 1:
            yield f"volumes: [{{id: {UPLOADS}, quota_gigabytes: 1000, state: active, local: true}}]"

    def _offsite_settings(self) -> Iterator[str]:
        bucket, receiver, provider = self.offsite.bucket, self.offsite.receiver, self.offsite.dns_provider
        if bucket:
            yield f"backup_s3: {layout.inline(dict(bucket))}"
        if receiver:
            yield f"monitor_receivers: {layout.inline({RECEIVER: dict(receiver)})}  # who gets the alerts"
        answers = {opt_out.BACKUP_BUCKET: bucket, opt_out.NOTIFICATIONS: receiver}
        if declined := [name for name, answer in answers.items() if not answer]:
            yield f"{opt_out.VARIABLE}: {layout.inline(declined)}  # `status` does not ask for these"
        if provider:
            yield f"dns_failover_provider: {provider}"
        elif self.domains and len(self.members) > 1:
            yield 'dns_failover_provider: ""  # none: a dead host stays in DNS (docs/network.md#dns-failover)'

    def summary(self) -> Iterator[str]:
        for name, member in self.hosts.items():
            addresses = f"public {member.public_address}, internal {member.node_address}"
            yield f"  {name}  {member.memory_megabytes} MB, {addresses}"
        yield f"  tiers  {', '.join([*layout.groups_for(self.application), *self.more_groups])}"
        if self.monitors:
            yield f"         and monitors on {listed(self.monitors)}"

    def notes(self) -> Iterator[str]:
        if len(self.members) == 1:
            yield "One host has no redundancy: if it fails, the site is down. `host.add` grows it to three."
        elif not self.network:
            yield "The hosts share no private network. They use their main addresses, with TLS."
        if len(self.members) > 1 and len(self.monitors) < 2:
            yield f"Without two monitors, a dead host may go unnoticed. {self.monitor_requirement}"
        if self.domains:
            addresses = listed(member.public_address for member in self.members)
            yield f"Before you converge, point DNS for {listed(self.domains)} at {addresses}."
            yield "If the site is live elsewhere, leave its DNS as it is, and follow docs/move.md."
            yield "The converge gets certificates from Let's Encrypt, and accepts its terms of service."
        else:
            yield "Without --domain, browsers do not trust the site's certificate (docs/certificates.md)."
        yield "Keep a copy of .vault-password. Without it, the secrets and the backups are unreadable."
