"""`bulkhead app.run`: runs a command of the application on one of its hosts, such as `manage.py
createsuperuser`."""

from __future__ import annotations

import shlex
import sys

from bulkhead.cluster.connections import Connections, cluster
from bulkhead.cluster.interactive import session
from bulkhead.config.inventory import Host, Inventory, Select
from bulkhead.errors import SettingsError
from bulkhead.operations.releases.manifest import PROGRAM
from bulkhead.operations.tiers.application.facts import application_hosts, first_in_service


def operate(command: str, name: str | None = None, *, select: Select | None = None) -> int:
    """Returns the command's exit code. `name`: the host; by default the first that is in service."""
    try:
        arguments = shlex.split(command)
    except ValueError as error:
        raise SettingsError(
            f"The command has an unclosed quote ({error}).", hint="Add the missing quote."
        ) from None
    with cluster(select) as (inventory, connections):
        host = _host(inventory, connections, name)
    return session(host, f"sudo {PROGRAM.of(host.suffix)} run {shlex.join(arguments)}")


def _host(inventory: Inventory, connections: Connections, name: str | None) -> Host:
    servers, workers = application_hosts(inventory, inventory.checked_application())
    hosts = {host.name: host for host in (*workers, *servers)}
    if name is not None and name not in hosts:
        raise SettingsError(f"{name} does not run the application.", hint=f"Use one of: {', '.join(hosts)}.")
    candidates = [hosts[name]] if name else hosts.values()
    return first_in_service(connections, candidates, lambda line: print(line, file=sys.stderr))[0]
