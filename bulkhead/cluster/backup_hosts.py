"""Reads from the hosts which of them have the backups, so that a converge leaves the repositories there."""

import shlex

from bulkhead.cluster.connections import Connections
from bulkhead.config.backup_hosts import candidates, repository_hosts
from bulkhead.config.inventory import Host, Inventory

RECORD = "/etc/pgbackrest/repositories"  # on database hosts: one name a line
DIRECTORY = "/var/lib/pgbackrest"
READ_SECONDS = 10.0
# Two lines, each with a time of modification or empty: the record with its names, and the host's own backups.
READ = """\
echo $(stat -c %Y {record} && cat {record})
echo $(stat -c %Y {directory}/backup/{stanza}/backup.info)"""


def variables(inventory: Inventory, connections: Connections) -> dict[str, list[str]]:
    """Ansible's extra variables. Empty if a new cluster would get the same repositories."""
    kept = repository_hosts(inventory, in_use(inventory, connections))
    return {} if kept == repository_hosts(inventory) else {"kept_backup_hosts": kept}


def in_use(inventory: Inventory, connections: Connections) -> list[str]:
    """The repositories in the newest record of a database host. If all of those hosts are lost, the host with
    the latest backup. Empty for a new cluster, and if the inventory names a bucket or hosts."""

    def read(host: Host) -> str:
        directory = shlex.quote(str(host.variables.get("pgbackrest_repository_directory", DIRECTORY)))
        stanza = shlex.quote(inventory.environment_name)
        command = READ.format(record=RECORD, directory=directory, stanza=stanza)
        return connections.run(host, command, timeout_seconds=READ_SECONDS).stdout

    databases = {host.name for host in inventory.hosts("databases")}
    records, repositories = [], []
    for name, output in connections.map_hosts(map(inventory.host, candidates(inventory)), read).items():
        if isinstance(output, str):
            record, _, backed_up = output.partition("\n")
            if record and name in databases:
                written, *names = record.split()
                records.append((int(written), names))
            if backed_up.strip():
                repositories.append((int(backed_up), [name]))
    return max(records or repositories, default=(0, []))[1]
