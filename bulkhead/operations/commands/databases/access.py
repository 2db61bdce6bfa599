"""`bulkhead db.shell` and `bulkhead db.dump`: the application's database, on the current primary."""

import shlex
import sys
import tempfile
import time
from pathlib import Path

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.interactive import session
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.patroni import as_application
from bulkhead.cluster.relay import LIMIT_SECONDS
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import FailedError, RefusedError, SettingsError
from bulkhead.operations.tiers.databases.restore.cluster import Databases
from bulkhead.status.units import byte_count

AS_POSTGRES = "cd / && sudo -n -u postgres --"
PROGRESS_SECONDS = 10


def _primary(inventory: Inventory, connections: Connections) -> Host:
    name = Databases(inventory, connections, Actions(connections, None)).leader()
    if name is None:
        raise RefusedError("PostgreSQL has no primary.", hint="See why: bulkhead status")
    return inventory.host(name)


def shell(inventory: Inventory, connections: Connections) -> int:
    host, name = _primary(inventory, connections), inventory.application["name"]
    print(f"Database {name} of {inventory.environment_name}, on {host.name}", file=sys.stderr)
    return session(host, f"sudo -n -- sh -c {shlex.quote(as_application(name))}")


def dump(inventory: Inventory, connections: Connections, file: Path) -> None:
    """The file appears only when it is complete, and only its owner can read it."""
    if file.exists() or not file.parent.is_dir():
        problem = "exists already" if file.exists() else "is in a directory that does not exist"
        raise SettingsError(f"{file} {problem}.", hint="Choose another file.")
    host, name = _primary(inventory, connections), shlex.quote(inventory.application["name"])
    print(f"Dumping {name} of {inventory.environment_name} on {host.name}. Do not migrate meanwhile.")
    command = f"{AS_POSTGRES} nice pg_dump --format=custom --no-privileges --no-subscriptions {name}"
    reported = time.monotonic()

    def receive(data: bytes) -> None:
        nonlocal reported
        output.write(data)
        if time.monotonic() - reported > PROGRESS_SECONDS:
            reported = time.monotonic()
            print(f"  received {byte_count(output.tell())}", flush=True)

    try:
        with tempfile.TemporaryDirectory(dir=file.parent, prefix=".dump-") as directory:
            (part := Path(directory, file.name)).touch(0o600)
            with part.open("wb") as output:
                connections.follow(host, command, receive, input="", seconds=LIMIT_SECONDS, shown="pg_dump")
            part.replace(file)
    except OSError as error:
        raise FailedError(f"Cannot write {file}: {error.strerror}.", hint="Choose another place.") from None
    print(f"Wrote {file} ({byte_count(file.stat().st_size)}).")
