"""Reads the facts of new hosts, and refuses those that cannot run a cluster."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Probe
from bulkhead.cluster.ssh_settings import route_to, ssh_command
from bulkhead.config.inventory import Host
from bulkhead.config.problem import listed
from bulkhead.config.tiers import TIERS
from bulkhead.errors import CommandError, Error, HostError, RefusedError
from bulkhead.node.launch import NOT_FOUND
from bulkhead.projects.layout import groups_for, needed_memory

PROBE = Probe("new_host")
PROBE_SECONDS = 60
SYSTEM = "debian 13"
MIN_MEMORY_MEGABYTES = 1800  # a build needs a 2 GB host, of which the kernel keeps some
# 8 for packages, five releases, the journal, and an empty database with its WAL and backups. 2 for the
# reserve below which queued WAL is dropped (postgres_reserved_disk_megabytes).
MIN_DISK_GIGABYTES = 10
PUBLIC_PORTS = {80, 443}
# Safe to repeat after a failure.
ADD_USER = (
    "apt-get update && apt-get install -y sudo python3 python3-apt iproute2 "
    "&& (getent passwd deploy || useradd -m -s /bin/bash deploy) && mkdir -p -m 700 ~deploy/.ssh "
    "&& cat ~/.ssh/authorized_keys >>~deploy/.ssh/authorized_keys && chown -R deploy: ~deploy/.ssh "
    '&& echo "deploy ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/deploy'
)


@dataclass(frozen=True)
class Facts:
    """The output of node/probes/new_host.py."""

    system: str
    architecture: str
    has_systemd: bool
    is_managed: bool
    memory_megabytes: int
    free_disk_gigabytes: int
    ports: Sequence[int]  # with a TCP listener
    mounts: Sequence[str]
    interfaces: Mapping[str, str]  # by IPv4 address
    networks: Sequence[str]  # that it has a route to
    default_interface: str
    login_keys: Sequence[str] = ()

    @property
    def main_address(self) -> str:
        """Its first address on the interface of the default route."""
        return min(self.interfaces, key=lambda address: self.interfaces[address] != self.default_interface)


def refuse_root(hosts: Sequence[Host]) -> None:
    for host in hosts:
        if route_to(host).user == "root":
            ssh = ssh_command(host)
            raise RefusedError(
                f"{host.name} would log in as root, and a converge disables that login.",
                hint=f"Use an account with sudo: --hosts USER@{host.address}. To create one on each host:\n"
                f"  {ssh} '{ADD_USER}'\n"
                f"  If root has only a password, first run: ssh-copy-id {ssh.removeprefix('ssh ')}",
            )


def survey(
    hosts: Sequence[Host], connections: Connections, application: Mapping[str, Any]
) -> dict[str, Facts]:
    """The facts by host name. Raises RefusedError with the problems of all hosts."""
    outcomes = connections.map_hosts(hosts, lambda host: _read(host, connections))
    facts = {name: outcome for name, outcome in outcomes.items() if not isinstance(outcome, Error)}
    errors = [str(outcome) for outcome in outcomes.values() if isinstance(outcome, Error)]
    if lines := [*errors, *problems(facts, application)]:
        raise RefusedError("\n- ".join(["These hosts cannot run the cluster. Nothing was created.", *lines]))
    return facts


def _read(host: Host, connections: Connections) -> Facts:
    try:
        return Facts(**PROBE.json(connections, host, seconds=PROBE_SECONDS))
    except CommandError as error:
        if error.code != NOT_FOUND and "FileNotFoundError" not in error.output:
            raise
        raise HostError(
            host.name, "it lacks sudo, python3 or iproute2.", hint="Install them as root, with apt-get."
        ) from None
    except ValueError:
        raise HostError(
            host.name,
            "its login shell prints text.",
            hint="Keep ~/.bashrc silent for non-interactive shells.",
        ) from None


def problems(hosts: Mapping[str, Facts], application: Mapping[str, Any]) -> Iterator[str]:
    for name, facts in hosts.items():
        yield from (f"{name}: {problem}" for problem in _host_problems(facts, application))
    if len({facts.architecture for facts in hosts.values()}) > 1:
        architectures = listed(f"{name} is {facts.architecture}" for name, facts in hosts.items())
        yield f"{architectures}. Use one architecture, because all hosts run the same build."
    names: dict[frozenset[str], str] = {}
    for name, facts in hosts.items():
        if facts.interfaces and (first := names.setdefault(frozenset(facts.interfaces), name)) != name:
            yield f"{first} and {name} have the same address, {facts.main_address}. Use different hosts."


def _host_problems(facts: Facts, application: Mapping[str, Any]) -> Iterator[str]:
    if facts.is_managed:
        # A new project has new secrets, and its converge would break that cluster.
        yield "it already belongs to a cluster (/var/lib/bulkhead). Use that project, or reinstall the host."
        return
    if facts.system != SYSTEM:
        yield f"it runs {facts.system}. Install Debian 13."
    if not facts.has_systemd:
        yield "it was not booted with systemd. Use a virtual or physical machine."
    if facts.memory_megabytes < (needed := max(MIN_MEMORY_MEGABYTES, needed_memory(application))):
        yield f"it has {facts.memory_megabytes} MB of memory. The application and its tiers need {needed} MB."
    if facts.free_disk_gigabytes < MIN_DISK_GIGABYTES:
        yield f"/var has {facts.free_disk_gigabytes} GB free. It needs at least {MIN_DISK_GIGABYTES} GB."
    if not facts.interfaces:
        yield "it has no IPv4 address. Add one; a private one is enough between the hosts."
    if taken := sorted(_needed_ports(application).intersection(facts.ports)):
        yield f"ports that the cluster needs are in use: {listed(map(str, taken))}. Remove those services."


def _needed_ports(application: Mapping[str, Any]) -> set[int]:
    ports = [port for group in groups_for(application) for port in TIERS[group].ports]
    return PUBLIC_PORTS | {port.first for port in ports if port.protocol == "tcp" and not port.last}
