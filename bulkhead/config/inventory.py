"""The environment from Ansible's inventory: hosts, groups, addresses and the application.

Operations accept literal values only, and report a template as an error. `Inventory.evaluated` is for the few
variables that may have templates.
"""

import ipaddress
import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from bulkhead.config import applications
from bulkhead.config.capacity.sizes import HostCapacity, nodes_of
from bulkhead.config.command_line import CommandLine
from bulkhead.config.description.defaults import beside, completed
from bulkhead.config.description.derived_settings import has_own_database
from bulkhead.config.description.own_settings import unset_hint, unset_settings
from bulkhead.config.footprint import Footprint
from bulkhead.config.places import FILES, INSTALLED, ansible_inventory, project
from bulkhead.config.role import is_restricted
from bulkhead.config.sources.ansible_runtime import running
from bulkhead.config.sources.ansible_values import first_template, is_secret, resolved
from bulkhead.config.vault import password_hint
from bulkhead.errors import SettingsError

if TYPE_CHECKING:
    from bulkhead.config.description.application import Application
    from bulkhead.config.environment import Volume
    from bulkhead.config.problem import Problem
    from bulkhead.config.sources.ansible_inventory import AnsibleInventory

DEFAULT_STORE = ".releases"
LOCAL_HAPROXY = "127.0.0.1"  # the internal address of a cluster without an internal virtual one
CLOUD = "the cloud"  # the owner of an address that no host has

Variables = Mapping[str, Any]


@dataclass(frozen=True)
class Host:
    name: str
    address: str  # for SSH
    node_address: str  # for the other hosts
    variables: Variables = field(repr=False)  # contains secrets: never show it

    @property
    def suffix(self) -> str:
        """That of the application for which the inventory was read."""
        return str(self.variables.get("application_suffix", ""))

    @property
    def has_firewall(self) -> bool:
        return self.variables.get("firewall_enabled", True) is True

    def literal(self, variable: str, default: Any = None) -> Any:
        """The value of a variable; an error if it is a template."""
        value = self.variables.get(variable, default)
        template = first_template(value)
        if template is not None:
            shown = "" if is_secret(variable) else f" ({template})"
            raise SettingsError(
                f"{variable} of host {self.name} is a template{shown}, "
                "but operations read literal values only.",
                hint=f"Write the value of {variable} in the inventory, without {{{{ }}}}. "
                "Write text that is not a template as `!unsafe 'text'`.",
            )
        return value


@dataclass(frozen=True)
class VirtualAddress:
    name: str
    address: str
    kind: str  # public or internal
    owner: str  # the load balancer that normally has it
    in_cloud: bool = False  # a cloud API moves it, so connections cannot be handed over


@dataclass(frozen=True)
class Inventory:
    environment_name: str
    sources: str  # as given to Ansible, for messages
    virtual_addresses: tuple[VirtualAddress, ...]
    application: Variables  # the description, not checked yet
    everyone: Mapping[str, Host] = field(repr=False)
    groups: Mapping[str, tuple[str, ...]]
    variables: Variables = field(repr=False)  # those of the first host; contains secrets: never show it

    whole: Inventory | None = field(default=None, repr=False, compare=False)  # set by for_application()
    parsed: AnsibleInventory | None = field(default=None, repr=False, compare=False)  # set by load()

    @property
    def cluster(self) -> Inventory:
        """The inventory with no application selected. Its `application` is the first."""
        return self.whole or self

    @property
    def application_name(self) -> str:
        return str(self.application.get("name", ""))

    @property
    def footprint(self) -> Footprint:
        return Footprint.of(self.application)

    @property
    def suffix(self) -> str:
        return self.footprint.suffix

    @property
    def application_names(self) -> list[str]:
        """Those of the whole cluster."""
        return [self.cluster.application_name, *applications.names(self.variables)]

    @property
    def has_several(self) -> bool:
        return len(self.application_names) > 1

    @property
    def command_line(self) -> CommandLine:
        """For hints. It names the selected application, if the cluster has several."""
        return CommandLine(self.application_name if self.whole and self.has_several else "")

    @cached_property
    def per_application(self) -> list[Inventory]:
        """One inventory for the selected application, or else for each."""
        return [self] if self.whole else [self.for_application(name) for name in self.application_names]

    def ambiguous(self, hint: str) -> SettingsError:
        """The error for a command that would have to guess the application."""
        names = ", ".join(self.application_names)
        return SettingsError(f"{self.environment_name} has several applications: {names}.", hint=hint)

    @property
    def with_own_database(self) -> list[str]:
        """The applications whose description sets DATABASE_URL."""
        scopes = (
            [self]
            if self.whole or not self.has_several
            else map(self.for_application, self.application_names)
        )
        return [
            scope.application_name
            for scope in scopes
            if has_own_database(scope.application, scope.variables.get("application_environment"))
        ]

    def for_application(self, name: str) -> Inventory:
        """The inventory as if this were the cluster's only application."""
        whole = self.cluster
        if name == whole.application_name:
            return replace(whole, whole=whole)
        entries = self.variables.get(applications.VARIABLE)
        entry = entries.get(name) if isinstance(entries, Mapping) else None
        if name not in self.application_names and isinstance(entry, Mapping) and not entry.get("removed"):
            raise SettingsError(
                f"The entry of {name!r} in `applications` needs `application`, and a positive number as "
                f"`slot` (it has {entry.get('slot')!r}).",
                hint="For its file and line, run: bulkhead check",
            )
        if name not in self.application_names:
            state = (
                "is removed" if name in applications.names(self.variables, removed=True) else "does not exist"
            )
            raise SettingsError(
                f"The application {name!r} {state} ({self.sources}).",
                hint=f"Applications: {', '.join(self.application_names)}.",
            )
        overlay = applications.overlay(name, whole.variables)
        overlay["release_store"] = str(store_of(whole) / Footprint(name).store_key(""))
        everyone = {
            host.name: replace(host, variables=resolved({**host.variables, **overlay}))
            for host in whole.everyone.values()
        }
        first = next(iter(everyone.values()))
        described = _required(first, "application", dict)
        unused = (
            {} if applications.has_cache(described) else {self.variables.get("caches_group", "caches"): ()}
        )
        inventory = replace(
            whole,
            application=described,
            everyone=everyone,
            groups={**whole.groups, **unused},
            variables=first.variables,
            whole=whole,
        )
        return replace(inventory, application=completed(described, inventory.nodes))

    def hosts(self, group: str) -> list[Host]:
        """The hosts of a group, in inventory order. `group` is the default name, such as `databases`; the
        variable `databases_group` can rename the group."""
        name = self.variables.get(f"{group}_group", group)
        return [self.everyone[host] for host in self.groups.get(str(name), ())]

    @property
    def public(self) -> tuple[VirtualAddress, ...]:
        """Where users' requests arrive: the public virtual IPs, a provider's load balancer, or else the
        load balancers' own addresses."""
        endpoint = self.variables.get("public_endpoint")
        external = [VirtualAddress("public", str(endpoint), "public", CLOUD)] if endpoint else []
        return (
            *(vip for vip in self.virtual_addresses if vip.kind == "public"),
            *external,
        ) or self.own_addresses

    @property
    def serves_own_addresses(self) -> bool:
        """Whether there are load balancers, but no virtual IPs, and so no keepalived."""
        return not self.virtual_addresses and bool(self.hosts("load_balancers"))

    @property
    def uses_local_haproxy(self) -> bool:
        """Whether the application reaches its services through the HAProxy on its own host."""
        has_internal = any(vip.kind == "internal" for vip in self.virtual_addresses)
        return not has_internal and bool(self.hosts("load_balancers"))

    @property
    def own_addresses(self) -> tuple[VirtualAddress, ...]:
        """The public addresses that never move. Each has the name of its load balancer."""
        return tuple(
            VirtualAddress(
                host.name, str(host.literal("public_address") or host.address), "public", host.name
            )
            for host in self.hosts("load_balancers")
            if not self.virtual_addresses and host.literal("accepts_public_traffic", True)
        )

    @property
    def dns_failover_hosts(self) -> list[str]:
        """The load balancers that the cluster itself takes out of DNS."""
        owners = (address.owner for address in self.own_addresses)
        return [name for name in owners if self.everyone[name].variables.get("dns_failover_provider")]

    @property
    def public_addresses(self) -> list[str]:
        return [vip.address for vip in self.public]

    def host(self, name: str) -> Host:
        if name not in self.everyone:
            raise SettingsError(
                f"There is no host {name!r} in the inventory ({self.sources}).",
                hint=f"Its hosts are: {', '.join(self.everyone)}.",
            )
        return self.everyone[name]

    def evaluated(self, hosts: Sequence[str], names: Sequence[str]) -> dict[str, dict[str, Any]]:
        """The variables of the selected application by host, with their templates evaluated."""
        assert self.parsed is not None
        try:
            with running():
                return self.parsed.evaluated(hosts, names, self.footprint.scope)
        except SettingsError:
            self._require_values()  # Bulkhead's own templates fail without a secret
            raise

    @property
    def unset_settings(self) -> list[str]:
        """The required settings that have no value."""
        hosts = (*self.hosts("app_servers"), *self.hosts("workers"))
        return unset_settings(
            self.application, (host.variables.get("application_environment") for host in hosts)
        )

    def _require_values(self) -> None:
        """Raises an error that names every setting and secret without a value."""
        vault = self.variables.get("application_secrets") or {}
        secrets = self.application.get("secrets") or () if isinstance(vault, Mapping) else ()
        settings, missing = self.unset_settings, [str(name) for name in secrets if not vault.get(name)]
        hints = [unset_hint(settings, self.command_line)] if settings else []
        if missing:
            hints.append(f"To set a secret, run: {self.command_line('secrets.set', missing[0])}")
        if hints:
            names = ", ".join([*settings, *missing])
            raise SettingsError(
                f"These settings of {self.application_name} have no value: {names}.",
                hint=" ".join(hints),
            )

    def checked_application(self) -> Application:
        """The application's description as a model. Raises an error that lists all problems."""
        from bulkhead.config.description.application import parse  # slow import, not needed by `status`

        application, problems = parse(self.application, nodes=self.nodes)
        if application is None or problems:
            raise self._invalid("application", problems)
        if self.unset_settings and not is_restricted():
            self._require_values()
        return application

    def nodes(self) -> frozenset[HostCapacity]:
        """The kinds of hosts that run the application."""
        hosts = (*self.hosts("app_servers"), *self.hosts("workers"))
        memory = {host.name: host.literal("node_memory_megabytes") for host in hosts}

        def names(group: str) -> set[str]:
            return {host.name for host in self.cluster.hosts(group)}

        nodes = partial(nodes_of, memory, names("app_servers"), names("workers"), names)
        return beside(nodes, self.application, applications.descriptions(self.cluster.variables))

    def checked_volumes(self) -> tuple[Volume, ...]:
        """The volumes as models. Raises an error that lists all problems."""
        from bulkhead.config.environment import Environment, Volume
        from bulkhead.config.schema import plain, problems_with

        described = self.variables.get("volumes", [])
        all_problems = problems_with(Environment, {"volumes": described}, "")
        if problems := [problem for problem in all_problems if problem.where.startswith("volumes")]:
            raise self._invalid("volumes", problems)
        return tuple(map(Volume.model_validate, plain(described)))

    def _invalid(self, variable: str, problems: Iterable[Problem]) -> SettingsError:
        return SettingsError(
            f"`{variable}` in the inventory is not valid ({self.sources}):"
            + "".join(f"\n  {problem}" for problem in problems),
            hint="Correct it, then try again.",
        )


def moved_by_cloud(entry: Mapping[str, Any]) -> bool:
    """Whether load balancers in a cloud move this virtual IP by its API. Public ones without an
    `elastic_ip` belong to the cloud's own load balancer."""
    return bool(entry.get("elastic_ip") or entry.get("route_tables") or entry["kind"] == "internal")


def store_of(inventory: Inventory | Host) -> Path:
    """The controller's directory for releases and the ledger."""
    return project() / str(inventory.variables.get("release_store", DEFAULT_STORE))


# Narrows the inventory to the application that a command works on.
Select = Callable[[Inventory], Inventory]


def load(select: Select | None = None) -> Inventory:
    """Reads the inventory that ansible.cfg or ANSIBLE_INVENTORY names."""
    inventory = _read()
    return select(inventory) if select else inventory


def load_environment(name: str) -> Inventory:
    """Reads another environment of the project, without changing which one the command works on."""
    return _read(ansible_inventory(name))


def _read(sources: str = "") -> Inventory:
    with running():
        parsed = parse_sources(sources)
        data = parsed.listing()
    return replace(from_data(data, sources=_shown_sources(sources)), parsed=parsed)


def from_data(data: Mapping[str, Any], *, sources: str) -> Inventory:
    """The inventory from data in the layout of `ansible-inventory --list`."""
    hostvars: Mapping[str, Variables] = data.get("_meta", {}).get("hostvars", {})
    groups = _groups(data)
    names = [name for name in groups.get("all", ()) if not is_controller(name, hostvars.get(name, {}))]
    if not names:
        raise SettingsError(
            f"The inventory has no hosts ({sources}).",
            hint="In the lab, run `bulkhead lab.up`. Elsewhere, set ANSIBLE_INVENTORY to your environment.",
        )
    everyone = {name: _host(name, hostvars.get(name, {})) for name in names}
    first = everyone[names[0]]
    if "lab_name" in first.variables and "lab_state" not in first.variables:
        raise _no_lab()
    environment_name = _required(first, "environment_name", str)
    inventory = Inventory(
        environment_name=environment_name,
        sources=sources,
        virtual_addresses=_virtual_addresses(first),
        application=_required(first, "application", dict),
        everyone=everyone,
        groups={
            group: tuple(name for name in members if name in everyone) for group, members in groups.items()
        },
        variables=first.variables,
    )
    return replace(inventory, application=completed(inventory.application, inventory.nodes))


def parse_sources(sources: str = "") -> AnsibleInventory:
    """Reads the inventory's sources with Ansible. Call it inside `running()`."""
    from ansible.errors import AnsibleError

    from bulkhead.config.sources.ansible_inventory import AnsibleInventory

    try:
        return AnsibleInventory(sources.split(",") if sources else ())
    except AnsibleError as error:
        raise _explained(str(error).partition("\n")[0], sources) from None


def _explained(message: str, sources: str) -> SettingsError:
    """The error for an inventory that Ansible cannot read, from its message."""
    if "parse inventory source" in message and ".lab" in message:
        return _no_lab()
    check_files(sources)
    if "vault" in message.lower():
        return SettingsError(f"Cannot read the inventory's secrets: {message}", hint=password_hint())
    return SettingsError(
        f"Ansible cannot read the inventory: {message}",
        hint=f"The inventory is {_shown_sources(sources)}. To use another, set ANSIBLE_INVENTORY.",
    )


def check_files(sources: str = "", *, groups: str = "*") -> None:
    """Raises SettingsError for a file that Ansible cannot read. Its own errors do not name the file."""
    from bulkhead.config.sources import inventory_files  # slow import

    paths = [project() / source for source in _sources(sources).split(",")]
    inventory_files.check(paths, groups=groups)
    if paths[-1].parent.name == ".lab" and not paths[-1].exists():
        raise _no_lab()


def _no_lab() -> SettingsError:
    return SettingsError("The lab does not exist yet: it has no keys.", hint="Run `bulkhead lab.up`.")


def _shown_sources(override: str = "") -> str:
    """For messages: without the files of an installed Bulkhead, which operators do not edit."""
    sources = _sources(override).split(",")
    own = [source for source in sources if not (INSTALLED and Path(source).is_relative_to(FILES))]
    return ",".join(own or sources)


def _sources(override: str) -> str:
    """The inventory's sources, relative to the project's root."""
    override = override or os.environ.get("ANSIBLE_INVENTORY", "")
    if override:
        return override.replace(f"{project()}/", "")
    configuration = FILES / "ansible.cfg"
    lines = configuration.read_text().splitlines() if configuration.exists() else []
    for line in lines:
        key, _, value = line.partition("=")
        if key.strip() == "inventory":
            return value.strip()
    return "Ansible's default inventory"


def _groups(data: Mapping[str, Any]) -> dict[str, tuple[str, ...]]:
    """Every group with its hosts and those of its children, in inventory order."""

    def members(group: str, seen: frozenset[str]) -> list[str]:
        entry = data.get(group, {})
        hosts: list[str] = list(entry.get("hosts", []))
        for child in entry.get("children", []):
            if child not in seen:
                hosts += members(child, seen | {child})
        return hosts

    return {
        group: tuple(dict.fromkeys(members(group, frozenset({group}))))
        for group in ("all", *(name for name in data if name not in ("_meta", "all")))
    }


def is_controller(name: str, variables: Variables) -> bool:
    """Whether an entry is the machine that Ansible runs on, which is not part of the cluster."""
    return name == "localhost" or variables.get("ansible_connection") == "local"


def _host(name: str, variables: Variables) -> Host:
    variables = resolved(variables)
    host = Host(name=name, address="", node_address="", variables=variables)
    address = str(host.literal("ansible_ssh_host") or host.literal("ansible_host", name))
    node_address = str(host.literal("node_address", address))
    return Host(name=name, address=address, node_address=node_address, variables=variables)


def _required(host: Host, variable: str, kind: type[Any]) -> Any:
    if variable not in host.variables:
        raise SettingsError(
            f"{variable} is not set for host {host.name}.",
            hint=f"Set it in group_vars/all of the inventory {_shown_sources()}. In the lab: bulkhead lab.up",
        )
    value = host.literal(variable)
    if not isinstance(value, kind):
        raise SettingsError(
            f"{variable} of host {host.name} must be "
            f"{'a mapping' if kind is dict else 'a list' if kind is list else 'text'}, "
            f"not {type(value).__name__}.",
            hint="Correct it in the inventory's group_vars/all.",
        )
    return value


def _virtual_addresses(host: Host) -> tuple[VirtualAddress, ...]:
    entries = _required(host, "virtual_addresses", list) if "virtual_addresses" in host.variables else []
    cloud, has_script = bool(host.literal("cloud")), bool(host.variables.get("floating_ip_script"))
    vips = []
    for index, entry in enumerate(entries):
        place = f"virtual_addresses[{index}] of host {host.name}"
        keys = ("name", "address", "kind", "owner")
        if not isinstance(entry, dict) or any(not isinstance(entry.get(key), str) for key in keys):
            raise SettingsError(
                f"{place} needs name, address, kind and owner, each as text.",
                hint="Example: {name: public1, address: 192.0.2.10, kind: public, owner: lb1}.",
            )
        try:
            # In the standard form, which hosts report.
            address = str(ipaddress.ip_address(entry["address"]))
        except ValueError:
            raise SettingsError(
                f"{place}: {entry['address']!r} is not an IP address.", hint="Correct it in the inventory."
            ) from None
        by_api = moved_by_cloud(entry) if cloud else has_script and entry["kind"] == "public"
        vips.append(VirtualAddress(entry["name"], address, entry["kind"], entry["owner"], by_api))
    return tuple(vips)
