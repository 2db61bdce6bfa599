"""Facts about the cluster: one SSH command per host and one request per public address, all in parallel.

Any fact may be missing, because this also runs while parts of the cluster are down.
"""

from __future__ import annotations

import json
import shlex
import threading
import time
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Any

from bulkhead.cluster import (
    cloud_targets,
    disks,
)
from bulkhead.cluster.connections import Connections
from bulkhead.config import fence
from bulkhead.config.inventory import Host, Inventory, VirtualAddress
from bulkhead.config.tiers import TIERS, tiers_of
from bulkhead.errors import CommandError, Error, LateError, SettingsError, TimedOutError, UnreachableError
from bulkhead.node import probes
from bulkhead.status import outside
from bulkhead.status.host_facts import Facts, HostFacts
from bulkhead.status.outside import Answer
from bulkhead.status.tier import Request, Response
from bulkhead.status.tiers.catalog import CATALOG
from bulkhead.status.tiers.load_balancers import dns

HOSTS_TIMEOUT_SECONDS = 3.5
# The longer timeout: for a host that is connected but busy, and for all hosts if many are slow, because this
# machine is then the bottleneck. A slow result is better than a wrong one.
PATIENCE_SECONDS = 10.0
# The probe's share of that time, excluding its startup and the network.
PATIENT_PROBE_SECONDS = 8.0
# On a host under load, where the login and the probe's start take seconds too.
LOADED_PROBE_SECONDS = 5.0
# `status` waits this long for a host that has accepted the login. The probe's own limit grows with the load.
_CONNECTED_SECONDS = 25.0
_OVERLOADED_PROBE_SECONDS = 15.0
# Public addresses are requested first: starting a probe on every host would inflate their response times.
AHEAD_SECONDS = 0.3
# Each starts several programs on every host. All at once, they would make a small host miss the timeouts.
APPLICATIONS_AT_ONCE = 2

EVERYWHERE = ("units", "disks", "certificates", "version", "fence")


# An additional application has these of its own, besides its logins.
OF_APPLICATION = {
    *("units", "release", "busy", "cache", "maintenance_mode", "operations"),
    *TIERS["brokers"].facts,
    *(tier.login for tier in TIERS.values()),
}
_APPLICATION_FIELDS = (
    "release",
    "busy",
    "cache",
    "maintenance_mode",
    "operations",
    "broker",
    "critical",
    "metrics",
    "refused",
)


def gather(inventory: Inventory, connections: Connections) -> Facts:
    """The facts of the selected application, or else of all."""
    facts = _gather(inventory, connections, [*inventory.everyone])
    reached = [name for name, node in facts.nodes.items() if not node.unreachable]

    def additional(own: Inventory) -> tuple[str, Facts]:
        return own.application_name, _merged(facts, _gather(own, connections, reached, OF_APPLICATION))

    started = time.monotonic()
    with ThreadPoolExecutor(APPLICATIONS_AT_ONCE) as pool:
        by_name = dict(pool.map(additional, inventory.per_application[1:]))
    return replace(facts, additional=by_name, seconds=facts.seconds + time.monotonic() - started)


def _merged(shared: Facts, own: Facts) -> Facts:
    nodes = dict(shared.nodes)
    for name, part in own.nodes.items():
        node = nodes[name]
        nodes[name] = (
            part
            if part.unreachable
            else replace(
                node,
                services={**node.services, **part.services},
                unknown={**node.unknown, **part.unknown},
                late={**node.late, **part.late},
                **{field: getattr(part, field) for field in _APPLICATION_FIELDS},
            )
        )
    return replace(shared, nodes=nodes, answers=own.answers)


def _gather(
    inventory: Inventory, connections: Connections, hosts: Sequence[str], only: Collection[str] = ()
) -> Facts:
    started = time.monotonic()
    responses: dict[str, Answer] = {}
    requests = [
        threading.Thread(target=_request_into, args=(responses, inventory, address), daemon=True)
        for address in inventory.public
    ]
    for thread in requests:
        thread.start()
    _join(requests, until=started + AHEAD_SECONDS)
    query = cloud_targets.Query(inventory)
    nodes = probe_hosts(
        inventory,
        connections,
        [*map(inventory.host, hosts)],
        extra_parts=("updates",),
        only=only,
        waits_for_load=True,
    )
    _join(requests, until=started + HOSTS_TIMEOUT_SECONDS)
    timeout = Answer(None, round((time.monotonic() - started) * 1000), "timed out")
    targets = query.result(started + HOSTS_TIMEOUT_SECONDS - time.monotonic())
    answers = {address.name: responses.get(address.name, timeout) for address in inventory.public}
    failing = [name for name, answer in answers.items() if not answer.good]
    in_dns = dns.still_published(inventory, nodes, failing)
    return Facts(
        seconds=time.monotonic() - started,
        nodes=nodes,
        answers=answers,
        in_dns=in_dns,
        targets=targets,
    )


def _join(threads: list[threading.Thread], *, until: float) -> None:
    for thread in threads:
        thread.join(max(0.0, until - time.monotonic()))


def probe_hosts(
    inventory: Inventory,
    connections: Connections,
    hosts: list[Host],
    *,
    patient: bool = False,
    extra_parts: Sequence[str] = (),
    only: Collection[str] = (),
    waits_for_load: bool = False,
) -> dict[str, HostFacts]:
    """Facts of these hosts, by name. Operations set `patient` for longer timeouts: they act on the result,
    and must not mistake a busy host for a dead one. `waits_for_load` needs new connections: an old one does
    not show that its host is alive."""
    longer = {"connected_seconds": _CONNECTED_SECONDS} if waits_for_load else {}
    outcomes = connections.map_hosts(
        hosts,
        lambda host: _probe(inventory, connections, host, patient, extra_parts, only, waits_for_load),
        timeout_seconds=PATIENCE_SECONDS if patient else HOSTS_TIMEOUT_SECONDS,
        patience_seconds=PATIENCE_SECONDS,
        **longer,
    )
    nodes = {name: _as_node(name, node) for name, node in outcomes.items()}
    record = fence.newest(node.fence for node in nodes.values() if node.fence)
    for host in hosts:
        if fenced := record.of(host.node_address):
            has_data = nodes[host.name].has_data
            nodes[host.name] = HostFacts(
                host.name, unreachable="it is fenced", has_data=has_data, fenced=fenced
            )
    return nodes


def tier_parts(*groups: str) -> list[str]:
    """For `only`. A host that runs every tier needs several times as long for all parts."""
    return [*EVERYWHERE, *(part for group in groups for part in TIERS[group].facts)]


def _as_node(name: str, outcome: HostFacts | Error) -> HostFacts:
    if isinstance(outcome, SettingsError):
        raise outcome
    if isinstance(outcome, Error):
        late = {"host": outcome.seconds} if isinstance(outcome, LateError) else {}
        return HostFacts(host=name, unreachable=" ".join(str(outcome.reason).split()), late=late)
    return outcome


def _request_for(inventory: Inventory, host: Host) -> Request:
    request = Request(inventory, host)
    records = [record for record in TIERS.values() if request.is_in(record.group)]
    modules = {tier.group: tier.probe for tier in CATALOG}
    request.parts += [getattr(modules[record.group], name) for record in records for name in record.facts]
    request.services += [unit for record in records for unit in record.units]
    for tier in CATALOG:
        tier.request(request)
    request.services = [inventory.footprint.unit(unit) for unit in request.services]
    request.parts, request.services = [*dict.fromkeys(request.parts)], [*dict.fromkeys(request.services)]
    return request


def _part_names(request: Request) -> list[str]:
    firewall = ["firewall"] if request.host.variables.get("firewall_enabled") is True else []
    return [*EVERYWHERE, *(part.__name__ for part in request.parts), *firewall]


def parts_of(inventory: Inventory, host: Host) -> tuple[list[str], list[str]]:
    """The facts to collect on a host, and the services that must run there."""
    request = _request_for(inventory, host)
    return _part_names(request), request.services


def _probe(
    inventory: Inventory,
    connections: Connections,
    host: Host,
    patient: bool,
    extra_parts: Sequence[str],
    only: Collection[str] = (),
    waits_for_load: bool = False,
) -> HostFacts:
    request = _request_for(inventory, host)
    if any(record.runs_application for record in tiers_of(inventory, host.name)):
        request.parts += [tier.login for tier in CATALOG if tier.login and inventory.hosts(tier.group)]
    parts = [*_part_names(request), *extra_parts]
    settings = {
        **request.settings,
        "parts": parts,
        "services": request.services,
        "node_address": host.node_address,
        "suffix": inventory.suffix,
    }
    if patient:
        settings["limit_seconds"] = PATIENT_PROBE_SECONDS
    else:
        settings["loaded_limit_seconds"] = LOADED_PROBE_SECONDS
    if waits_for_load:
        settings["overloaded_limit_seconds"] = _OVERLOADED_PROBE_SECONDS
    seconds = _CONNECTED_SECONDS if waits_for_load else PATIENCE_SECONDS
    settings["disks"] = disks.places(inventory, host)
    if mounted := disks.mounted_volumes(inventory, host):
        settings["volumes"] = mounted
        parts.append("volumes")
    if only:
        settings["parts"] = [part for part in parts if part in only]
        request.parts = [part for part in request.parts if part.__name__ in only]
    command = f"python3 -IS - {shlex.quote(json.dumps(settings))}"
    program = probes.with_secrets("node", request.secrets, functions=request.parts)
    try:
        result = connections.run(host, command, input=program, timeout_seconds=seconds)
        return parse_node(host.name, json.loads(result.stdout), inventory.suffix)
    except TimedOutError:
        raise LateError(host.name, seconds) from None
    except CommandError as error:
        lines = error.output.strip().splitlines() or ["no output"]
        raise UnreachableError(host.name, f"the status probe failed: {lines[-1]}") from None
    except ValueError as error:
        raise UnreachableError(host.name, f"the status probe's output cannot be parsed ({error})") from None


def parse_node(name: str, raw: Mapping[str, Any], suffix: str = "") -> HostFacts:
    """A host's facts from the probe's output."""
    response = Response(name, raw["parts"], dict(raw["errors"]), suffix)
    fields = {key: value for tier in CATALOG for key, value in tier.parse(response).items()}
    return HostFacts(host=name, unknown=response.errors, late=dict(raw.get("late", {})), **fields)


def _request_into(responses: dict[str, Answer], inventory: Inventory, address: VirtualAddress) -> None:
    # Stored first, because a slow page is not a failure.
    responses[address.name] = check = outside.ask(inventory, address)
    if check.good:
        responses[address.name] = outside.failing_page(inventory, address, check) or check
