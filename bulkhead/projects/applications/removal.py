"""`bulkhead app.remove` stops an additional application, and `app.delete` deletes its data."""

import json
from collections.abc import Callable
from pathlib import Path

from bulkhead.cluster.connections import Connections, require_all
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import Program
from bulkhead.config import applications, uploads
from bulkhead.config.applications import VARIABLE
from bulkhead.config.command_line import CommandLine
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases.restore.cluster import Databases
from bulkhead.preflight.applications import name_problem
from bulkhead.projects.applications.yaml_file import YamlFile, defining
from bulkhead.terminal import screen

PROGRAM = Program("applications")
DELETE_SECONDS = 3600


def remove(operation: Operation, name: str, converge: Callable[[], None]) -> None:
    file = _file_of(operation.inventory, name)
    (entries := YamlFile(file)).set("removed: true", VARIABLE, name, "removed")
    domains = applications.Entry(name, operation.inventory.variables).get("public_names")
    operation.say(f"Mark {name} as removed in {file}, and converge.")
    operation.say(f"  stops   {listed(domains)}, its workers, timers and cache, and backups of its uploads")
    operation.say("  keeps   its database, queues, uploads, releases and secrets")
    if not operation.confirm(f"Take {name} offline?", answer=name):
        return
    file.write_bytes(entries.text.encode())
    converge()
    operation.say(f"Removed {name}. To start it again, delete `removed: true` and converge.")
    operation.say(f"To delete its data, run: bulkhead app.delete {name}")


def delete(operation: Operation, connections: Connections, name: str) -> None:
    """Every step can be repeated. The entry goes last, because it keeps the slot from being used again."""
    inventory = operation.inventory
    file = _file_of(inventory, name)
    (entries := YamlFile(file)).set("", VARIABLE, name)
    with operation.locked(connections) as actions:
        _require_stopped(inventory, connections, name)
        parts = _parts(inventory, connections, actions)
        operation.say(f"DELETE the database, queues, cache, uploads and releases of {name}, and its entry.")
        operation.say("Existing backups, its secrets and a bucket of `uploads_s3` are kept.")
        if not operation.confirm(f"Delete the data of {name}?", answer=name):
            return
        steps = screen.Steps(len(parts))
        with operation.record():
            for part, host in parts:
                steps.step(f"delete its {part}", host=host.name)
                request = json.dumps(_request(part, host, name))
                PROGRAM.run(actions, host, name, "delete", part, input=request, seconds=DELETE_SECONDS)
            file.write_bytes(entries.text.encode())
    operation.say(f"Deleted {name}.")


def _file_of(inventory: Inventory, name: str) -> Path:
    if name == inventory.application_name:
        raise SettingsError(
            f"{name} is the first application, which cannot be removed.",
            hint=f"To close its site, run: {CommandLine(name)('maintenance.on')}",
        )
    if name not in applications.names(inventory.variables, removed=True):
        inventory.for_application(name)  # reports an unknown name
    if problem := name_problem(name, inventory.application_name):
        raise SettingsError(f"In `{VARIABLE}`, {problem}.", hint="Delete that entry.")
    if (file := defining(VARIABLE)) is None:
        raise SettingsError(f"No file of group_vars sets `{VARIABLE}`.", hint="Move it to group_vars/all.")
    return file


def _require_stopped(inventory: Inventory, connections: Connections, name: str) -> None:
    """Also requires every host, so that no data stays behind."""
    refusal = RefusedError(f"{name} is still in service.", hint=f"First run: bulkhead app.remove {name}")
    if name in inventory.application_names:
        raise refusal
    # HAProxy could not start without a map that its configuration names.
    stop = PROGRAM.command(name, "stop", "--dry-run")
    command = f"grep -ls maintenance-{name}[.]map /etc/haproxy/haproxy.cfg; {stop}"
    results = connections.map_hosts(inventory.everyone.values(), lambda host: connections.run(host, command))
    if any(
        result.stdout for result in require_all(results, activity=f"Checking that {name} is stopped").values()
    ):
        raise refusal


def _parts(inventory: Inventory, connections: Connections, actions: Actions) -> list[tuple[str, Host]]:
    if (primary := Databases(inventory, connections, actions).leader()) is None:
        raise RefusedError("PostgreSQL has no primary.", hint="See why: bulkhead status")
    return [
        ("database", inventory.host(primary)),
        *(("queues", host) for host in inventory.hosts("brokers")[:1]),
        *(("uploads", host) for host in inventory.hosts(uploads.GROUP)[:1]),
        *(("files", host) for host in inventory.everyone.values()),
    ]


def _request(part: str, host: Host, name: str) -> dict[str, object]:
    """Only the login that this part needs."""
    if part == "database":
        return {"address": host.node_address, "password": host.literal("etcd_root_password")}
    password = applications.Entry(name, host.variables).password("garage_application_password")
    return {"key": uploads.access_key(password, f"-{name}")} if part == "uploads" else {}
