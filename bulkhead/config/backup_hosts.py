"""Which hosts store the backups if there is no bucket. `bulkhead status` loads this, so no pydantic."""

from collections.abc import Callable, Sequence

from bulkhead.config.inventory import Inventory

# On database hosts, a second repository survives the loss of any one host. A third would only cost space.
COPIES_ON_DATABASE_HOSTS = 2


def choose(hosts_of: Callable[[str], Sequence[str]], in_use: Sequence[str] = ()) -> list[str]:
    """The group `backups`, else the builders and database hosts among `in_use`, which have the backups now.

    A new cluster gets the first builder without a database, else the first database hosts. An inventory
    without builders is only a part of an environment, and has no backups by default.
    """
    if named := hosts_of("backups"):
        return list(named)
    builders, databases = hosts_of("builders"), hosts_of("databases")
    kept = [name for name in in_use if name in builders or name in databases]
    if not kept and not builders:
        return []
    chosen = kept or [name for name in builders if name not in databases][:1]
    if set(chosen) <= set(databases):
        spare = [name for name in databases if name not in chosen]
        chosen += spare[: max(0, COPIES_ON_DATABASE_HOSTS - len(chosen))]
    return chosen


def repository_hosts(inventory: Inventory, in_use: Sequence[str] = ()) -> list[str]:
    """The names of the hosts with a repository. Empty if the backups go to a bucket."""
    if inventory.variables.get("backup_s3"):
        return []
    return choose(lambda group: [host.name for host in inventory.hosts(group)], in_use)


def candidates(inventory: Inventory) -> list[str]:
    """The hosts that may have a repository because they had it before. Empty if the inventory decides."""
    if inventory.variables.get("backup_s3") or inventory.hosts("backups"):
        return []
    hosts = (*inventory.hosts("databases"), *inventory.hosts("builders"))
    return list(dict.fromkeys(host.name for host in hosts))
