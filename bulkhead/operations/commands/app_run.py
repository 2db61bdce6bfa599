"""`bulkhead app.run`: runs a command of the application on one of its hosts, such as `manage.py
createsuperuser`."""

import json
import secrets
import shlex
import sys
from collections.abc import Iterable, Mapping
from typing import Any

from bulkhead.cluster.connections import Connections, cluster
from bulkhead.cluster.interactive import session
from bulkhead.config.command_line import CommandLine
from bulkhead.config.inventory import Host, Inventory, Select
from bulkhead.config.problem import listed
from bulkhead.errors import Error, NoReleaseError, RefusedError, SettingsError
from bulkhead.node.release.runs import name_of
from bulkhead.operations.releases.failure import failure
from bulkhead.operations.releases.manifest import PROGRAM
from bulkhead.operations.tiers.application.facts import application_hosts, first_in_service, listing

START_SECONDS = 120  # includes the wait for a deploy's step on the host


def operate(
    command: str,
    name: str | None = None,
    *,
    release: str | None = None,
    select: Select | None = None,
    detach: bool = False,
) -> int:
    """Returns the command's exit code. `name`: the host; by default the first that is in service."""
    try:
        arguments = shlex.split(command)
    except ValueError as error:
        raise SettingsError(
            f"The command has an unclosed quote ({error}).", hint="Add the missing quote."
        ) from None
    if not arguments:
        raise SettingsError("The command is empty.", hint="Name a program, such as: python manage.py shell")
    with cluster(select) as (inventory, connections):
        host, release = _choose(inventory, connections, name, release, avoid_drained=detach)
        if detach:
            _detach(inventory, connections, host, release, arguments)
            return 0
    options = ["--release", release, "--"] if release else []
    return session(host, f"sudo {PROGRAM.of(host.suffix)} run {shlex.join([*options, *arguments])}")


def _detach(
    inventory: Inventory, connections: Connections, host: Host, release: str | None, arguments: list[str]
) -> None:
    run = secrets.token_hex(4)
    options = ["--release", release] if release else []
    try:
        # On standard input, because sudo logs its command line.
        result = PROGRAM.of(host.suffix).run_when_idle(
            connections, host, "detach", run, *options, input=json.dumps(arguments), seconds=START_SECONDS
        )
    except Error as error:
        error.hint = f"It may have started, as run {run}. Check before you repeat it: bulkhead app.runs"
        raise
    if result.code:
        raise failure(host, "nothing was started", result, action="detach")
    print(f"Started run {run} on {host.name}.")
    print(f"  Follow its output: bulkhead logs --follow --unit {name_of(inventory.application_name, run)}")
    print(f"  Stop it: bulkhead app.runs --stop {run}")


def _candidates(inventory: Inventory, name: str | None) -> list[Host]:
    servers, workers = application_hosts(inventory, inventory.checked_application())
    hosts = {host.name: host for host in (*workers, *servers)}
    if name is not None and name not in hosts:
        raise SettingsError(f"{name} does not run the application.", hint=f"Use one of: {', '.join(hosts)}.")
    return [hosts[name]] if name else list(hosts.values())


def _choose(
    inventory: Inventory,
    connections: Connections,
    name: str | None,
    release: str | None,
    *,
    avoid_drained: bool,
) -> tuple[Host, str | None]:
    """The host, and the release unless it is the live one. A drained host may be about to reboot."""
    candidates = _candidates(inventory, name)
    host, own = first_in_service(connections, candidates, _say)
    if _has(own, release) and not (avoid_drained and own["drained"]):
        return host, release
    # Not every host has every release: `app.check` stages one on a single host, and a new host has none.
    results = connections.map_hosts(_candidates(inventory, None), lambda host: listing(connections, host))
    listings = {other: result for other, result in results.items() if not isinstance(result, Error)}
    usable = {
        host.name: listings[host.name]
        for host in candidates
        if host.name in listings and not listings[host.name]["behind"]
    }
    if release is None and not any(own["current"] for own in listings.values()):
        release = _newest(usable.values(), inventory.command_line)
        _say(f"No release is live, so this runs in {release}, the newest staged one.")
    for other, own in sorted(usable.items(), key=lambda entry: bool(avoid_drained and entry[1]["drained"])):
        if _has(own, release):
            return inventory.host(other), release
    raise RefusedError(
        f"{f'Release {release}' if release else 'The live release'} is not on {listed(usable)}.",
        hint=f"List the releases and their hosts: {inventory.command_line('releases')}",
    )


def _has(own: Mapping[str, Any], release: str | None) -> bool:
    return release in own["releases"] if release else own["current"] is not None


def _newest(listings: Iterable[Mapping[str, Any]], command_line: CommandLine) -> str:
    staged = [
        (record["received"], release) for own in listings for release, record in own["releases"].items()
    ]
    if not staged:
        raise NoReleaseError("No release is deployed or staged yet.", hint=f"Run: {command_line('deploy')}")
    return str(max(staged)[1])


def _say(line: str) -> None:
    print(line, file=sys.stderr)
