"""Base classes through which operations reach their hosts."""

from collections.abc import Iterable, Mapping, Sequence

from bulkhead.cluster.connections import COMMAND_TIMEOUT_SECONDS, Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.config.inventory import Host, Inventory
from bulkhead.operations.skeleton.containers import Nodes
from bulkhead.status import facts
from bulkhead.status.host_facts import HostFacts


class Remote:
    """Hosts of an inventory, over SSH: the given ones, or else those of `group`, or else all."""

    group = ""
    parts: Sequence[str] = ()  # of the probe. Default: those of all tiers on the host

    def __init__(
        self,
        inventory: Inventory,
        connections: Connections,
        actions: Actions,
        hosts: Iterable[Host] | None = None,
    ) -> None:
        if hosts is None:
            hosts = inventory.hosts(self.group) if self.group else inventory.everyone.values()
        self._inventory = inventory
        self._connections = connections
        self._actions = actions
        self._hosts = {host.name: host for host in hosts}

    def _nodes(self) -> dict[str, HostFacts]:
        hosts = list(self._hosts.values())
        return facts.probe_hosts(self._inventory, self._connections, hosts, patient=True, only=self.parts)

    def _read(self, host: str, command: str, seconds: float = COMMAND_TIMEOUT_SECONDS) -> str:
        """The output of a read-only command, which needs no lock."""
        return self._connections.run(self._hosts[host], command, timeout_seconds=seconds).stdout

    def work(self, host: str, command: str, seconds: float) -> str:
        """Runs a command as root under the lock, and returns its output."""
        return self._actions.run(self._hosts[host], command, timeout_seconds=seconds).stdout

    def reboot(self, host: str) -> None:
        """Starts a reboot, and returns before the host goes down."""
        if lab := Nodes.of(self._inventory):
            lab.restart(host)  # a container that reboots stops, and does not start by itself
        else:
            # Without --no-block the connection would be lost, with no word on whether the reboot started.
            self._actions.run(self._hosts[host], "systemctl --no-block reboot", timeout_seconds=10)

    def command(self, host: str, command: str) -> str:
        """The command line with which an operator runs the command on the host."""
        return f"{ssh_command(self._hosts.get(host) or self._inventory.host(host))} {command}"


class Facade(Remote):
    """For operations that depend on the facts of `status`. Others derive from Remote."""

    def inspect(self) -> Mapping[str, HostFacts]:
        """The current facts of every host."""
        return self._nodes()
