"""Refuses secrets that lack the hosts' backup key, before any play. Role pgbackrest checks much later."""

import hashlib

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.config.sources.ansible_values import first_template
from bulkhead.errors import RefusedError

KEY, OLD_KEYS = "postgres_backup_key", "postgres_old_backup_keys"
FILE = "/etc/pgbackrest/pgbackrest.conf"


def require_known(inventory: Inventory, connections: Connections) -> None:
    hosts = inventory.hosts("databases")
    variables = hosts[0].variables if hosts else {}
    keys = [variables.get(KEY), *(variables.get(OLD_KEYS) or ())]
    if not keys[0] or first_template([keys[0], variables.get(OLD_KEYS)]):
        return
    known = {hashlib.sha256(str(key).encode()).hexdigest() for key in ("", *keys)}
    command = f"sed --quiet 's/^repo1-cipher-pass=//p' {FILE} | tr --delete '\\n' | sha256sum"
    digests = connections.map_hosts(hosts, lambda host: connections.run(host, command).stdout[:64])
    if others := [
        host for host, digest in digests.items() if isinstance(digest, str) and digest not in known
    ]:
        raise RefusedError(
            f"{KEY} differs from the key on {listed(others)}, which the backups need. Nothing was changed.",
            hint="Restore the earlier secrets file, or move this one away and run: bulkhead secrets.recover\n"
            f"  To change the key, add the old one to {OLD_KEYS} (docs/team.md#rotate-passwords).",
        )
