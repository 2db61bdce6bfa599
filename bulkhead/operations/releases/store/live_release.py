"""Records the live release in the database, so that every backup names the matching source revision.

The table is in the database `postgres`, which applications cannot access.
"""

import json
from collections.abc import Callable
from dataclasses import asdict, dataclass

from bulkhead.cluster import fencing
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.patroni import PSQL
from bulkhead.config.inventory import Host, Inventory, store_of
from bulkhead.config.role import is_deployer
from bulkhead.node.databases.live_release import recording
from bulkhead.operations.releases.store.local import LOCKS, manifest_of

SECONDS = 15.0
READ = """\
SELECT pg_is_in_recovery() OR to_regclass('bulkhead.releases') IS NULL AS nothing \\gset
\\if :nothing
\\quit
\\endif
SELECT to_jsonb(releases) - 'since' FROM bulkhead.releases AS releases ORDER BY since DESC LIMIT 1;
"""


@dataclass(frozen=True)
class LiveRelease:
    id: str
    commit: str  # with "-dirty" if files differed from it; empty if the source is not in Git
    lock_name: str = ""  # the packages that were resolved for requirements without hashes
    lock: str = ""


def record(
    inventory: Inventory, connections: Connections, release: str, say: Callable[[str], None], commit: str = ""
) -> None:
    """A failure is only a warning, because the release is live anyway. `commit` is used if the store lacks
    the release."""
    hosts = fencing.members(inventory, connections)
    if not hosts:
        return
    store = store_of(inventory)
    manifest = manifest_of(store, release)
    live = LiveRelease(release, manifest.commit if manifest else commit)
    if manifest and manifest.lock and (file := store / LOCKS / manifest.lock).exists():
        live = LiveRelease(release, manifest.commit, manifest.lock, file.read_text())
    if is_deployer():
        printed = _on_primary(connections, hosts, json.dumps(asdict(live)), f"live-release{inventory.suffix}")
    else:
        table = inventory.footprint.identifier("bulkhead.releases")
        printed = _on_primary(connections, hosts, recording(asdict(live), table))
    if not printed:
        say(
            f"WARNING: could not record {release} in the primary database, so a recovery would deploy an "
            "earlier release. The next deploy records it, even if nothing has changed."
        )


def read(inventory: Inventory, connections: Connections) -> LiveRelease | None:
    """Returns the release that was live at the time of the database's data, or None if none is recorded."""
    row = _on_primary(
        connections, fencing.members(inventory, connections), _own_table(READ, inventory), required=True
    )
    return LiveRelease(**json.loads(row)) if row else None


def _own_table(script: str, inventory: Inventory) -> str:
    return script.replace("bulkhead.releases", inventory.footprint.identifier("bulkhead.releases"))


def _on_primary(
    connections: Connections,
    hosts: list[Host],
    script: str,
    command: str = f"{PSQL} postgres",
    *,
    required: bool = False,
) -> str:
    """Returns the script's output. The script must quit on a standby. `required`: if there is no output,
    raises the error of any host that failed."""
    outputs = connections.map_hosts(
        hosts, lambda host: connections.run(host, command, input=script, timeout_seconds=SECONDS)
    )
    printed = "".join(result.stdout for result in outputs.values() if not isinstance(result, Exception))
    for result in outputs.values():
        if required and not printed and isinstance(result, Exception):
            raise result
    return printed.strip()
