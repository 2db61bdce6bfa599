"""Settings of the live release that the next build changes, although the project is the same.

A build removes the cluster's variables from .env files, and makes a bucket the default storage. A stored
release may have been built without either. The operator must accept such a change once, in a converge.
"""

import json
import posixpath
import shlex

from bulkhead.cluster import archive
from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.places import project
from bulkhead.errors import RefusedError
from bulkhead.node.app_check import live, loader
from bulkhead.node.app_check.variables import is_env_file
from bulkhead.operations.releases.build.local_files import cluster_variables
from bulkhead.operations.releases.build.modules import STARTUP_FILE
from bulkhead.operations.releases.manifest import PROGRAM

LOAD_SECONDS = 120
HINT = (
    "To keep a variable's value, set it in the description. To keep the storage, name a subclass of "
    "FileSystemStorage in STORAGES, and waive the check `uploads`."
)


def unaccepted(inventory: Inventory, connections: Connections, host: Host) -> list[str]:
    """Returns a phrase for each change; none if the host has no live release."""
    application = inventory.checked_application()
    names = sorted(cluster_variables(application, inventory.variables.get("application_environment") or ()))
    entry = application.wsgi or application.asgi or ""
    program = loader.program("live", entry, names, root=archive.directory())
    load = PROGRAM.of(host.suffix).command("run", "python", "-c", program)
    result = connections.run(
        host,
        f"cd {_home(inventory)}/current && [ ! -e {_mark(inventory)} ] && "
        f"[ ! -e venv/lib/python3.*/site-packages/{STARTUP_FILE} ] && {load}",
        timeout_seconds=LOAD_SECONDS,
        check=False,
    )
    changes = []
    for name, file in [] if result.code else json.loads(result.stdout):
        in_overlay = application.overlay and (project() / application.overlay / file).is_file()
        if name == live.STORAGE:
            changes.append(f"{name} from a directory to the bucket, which lacks that directory's files")
        elif is_env_file(posixpath.basename(file)) and not in_overlay:
            changes.append(f"{name} from its value in {file} to the cluster's")
    return changes


def require_accepted(inventory: Inventory, connections: Connections, host: Host) -> None:
    if changes := unaccepted(inventory, connections, host):
        raise RefusedError(
            f"{message(inventory, changes)}\n  No migration ran, and no host was switched.",
            hint=f"{HINT} Then run: bulkhead converge --accept settings",
        )


def accept(inventory: Inventory, connections: Connections, host: Host) -> None:
    connections.run(host, f"[ ! -e {_home(inventory)}/current ] || touch {_mark(inventory)}")


def message(inventory: Inventory, changes: list[str]) -> str:
    lines = "".join(f"\n  {change}" for change in changes)
    return f"The next deploy of {inventory.application_name} changes these settings:{lines}"


def _home(inventory: Inventory) -> str:
    return shlex.quote(f"/srv/{inventory.application_name}")


def _mark(inventory: Inventory) -> str:
    return f"{_home(inventory)}/settings-accepted"
