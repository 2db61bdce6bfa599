"""Finds the hosts that have PostgreSQL or etcd data on disk, whether or not the services are running."""

from collections.abc import Iterable
from dataclasses import dataclass

from bulkhead.cluster.connections import Connections, Result
from bulkhead.config.inventory import Host
from bulkhead.errors import SettingsError, UntrustedHostError

LIST = "ls -d /var/lib/etcd/default/member /var/lib/postgresql/*/*/PG_VERSION 2>/dev/null || true"
# Disabled, because etcd without data would bootstrap a cluster of its own at the next boot.
DELETE_ETCD = """\
if systemctl cat etcd >/dev/null 2>&1; then systemctl disable --quiet --now etcd || exit; fi
rm -rf /var/lib/etcd/default /var/lib/etcd/formed /etc/default/etcd-founding"""
DELETE_SECONDS = 600.0


@dataclass(frozen=True)
class Stored:
    postgres: bool
    etcd: bool


def survey(connections: Connections, hosts: Iterable[Host]) -> dict[str, Stored]:
    """The data of each reachable host. A host with an unknown SSH key is an error, not a lost host."""
    results = connections.map_hosts(hosts, lambda host: connections.run(host, LIST))
    for result in results.values():
        if isinstance(result, SettingsError | UntrustedHostError):
            raise result
    return {
        name: Stored(postgres="PG_VERSION" in result.stdout, etcd="etcd" in result.stdout.split("/"))
        for name, result in results.items()
        if isinstance(result, Result)
    }
