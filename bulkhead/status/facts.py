"""Facts about the cluster: one SSH command per host and one request per public address, all in parallel.

Any fact may be missing, because this also runs while parts of the cluster are down.
"""

import json
import threading
import time
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from math import ceil
from typing import Any, Self

from bulkhead.cluster import (
    cloud_targets,
    disks,
)
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Probe
from bulkhead.config import fence
from bulkhead.config.inventory import Host, Inventory, VirtualAddress
from bulkhead.config.role import is_restricted
from bulkhead.config.tiers import TIERS, tiers_of
from bulkhead.errors import CommandError, Error, LateError, SettingsError, TimedOutError, UnreachableError
from bulkhead.status import outside
from bulkhead.status.host_facts import Facts, HostFacts
from bulkhead.status.outside import AddressCheck
from bulkhead.status.tier import Request, Response
from bulkhead.status.tiers.catalog import CATALOG
from bulkhead.status.tiers.load_balancers import dns

HOSTS_TIMEOUT_SECONDS = 3.5
# The longer timeout: for a host that is connected but busy, and for all hosts if many are slow, because this
# machine is then the bottleneck. A slow result is better than a wrong one.
MAX_WAIT_SECONDS = 10.0
# The probe's share of that time in an operation, excluding its startup and the network.
PATIENT_PROBE_SECONDS = 8.0
# On a host under load, where the login and the probe's start take seconds too.
LOADED_PROBE_SECONDS = 5.0
# For a host that has accepted the login or a session. The probe's own limit grows with the load.
_CONNECTED_SECONDS = 25.0
_OVERLOADED_PROBE_SECONDS = 15.0
# Public addresses are requested first: starting a probe on every host would inflate their response times.
AHEAD_SECONDS = 0.3
# Each starts several programs on every host. All at once, they would make a small host miss the timeouts.
APPLICATIONS_AT_ONCE = 2

EVERYWHERE = ("units", "disks", "certificates", "version", "fence")
VISITOR_PARTS = ("certificates", "maintenance_mode")  # for as_visitor()


# An additional application has these of its own, besides its logins.
OF_APPLICATION = {
    *("units", "release", "busy", "cache", "maintenance_mode", "operations", "activity", "task_runs"),
    *TIERS["brokers"].facts,
    *(tier.login for tier in TIERS.values()),
}
_APPLICATION_FIELDS = (
    "release",
    "busy",
    "cache",
    "maintenance_mode",
    "operations",
    "activity",
    "task_runs",
    "broker",
    "critical",
    "metrics",
    "refused",
)


def gather(inventory: Inventory, connections: Connections) -> Facts:
    """The facts of the selected application, or else of all."""
    if is_restricted():
        return _gather_without_vault(inventory, connections)
    started = time.monotonic()
    additional = inventory.per_application[1:]
    requests = _PublicRequests(inventory).wait(AHEAD_SECONDS)
    query = cloud_targets.Query(inventory)
    with ThreadPoolExecutor(APPLICATIONS_AT_ONCE) as pool:
        other_requests = pool.map(lambda own: _PublicRequests(own).wait(HOSTS_TIMEOUT_SECONDS), additional)
        nodes, *other_nodes = _probe_applications(inventory, additional, connections)
    responses = requests.wait(HOSTS_TIMEOUT_SECONDS).responses()
    targets = query.result(started + HOSTS_TIMEOUT_SECONDS - time.monotonic())
    in_dns = _in_dns(inventory, nodes, responses)
    seconds = time.monotonic() - started
    facts = Facts(seconds=seconds, nodes=nodes, responses=responses, in_dns=in_dns, targets=targets)
    by_name = {
        own.application_name: replace(facts, nodes=own_nodes, responses=own_requests.responses())
        for own, own_nodes, own_requests in zip(additional, other_nodes, other_requests, strict=True)
    }
    return replace(facts, additional=by_name)


def _gather_without_vault(inventory: Inventory, connections: Connections) -> Facts:
    """Requests the public addresses last, because the cluster's CA comes from the hosts."""
    started = time.monotonic()
    additional = inventory.per_application[1:]
    query = cloud_targets.Query(inventory)
    nodes, *other_nodes = _probe_applications(inventory, additional, connections)
    responses = _visit(inventory, nodes)
    facts = Facts(
        seconds=time.monotonic() - started,
        nodes=nodes,
        responses=responses,
        in_dns=_in_dns(inventory, nodes, responses),
        targets=query.result(started + HOSTS_TIMEOUT_SECONDS - time.monotonic()),
    )
    by_name = {
        own.application_name: replace(facts, nodes=own_nodes, responses=_visit(own, own_nodes))
        for own, own_nodes in zip(additional, other_nodes, strict=True)
    }
    return replace(facts, additional=by_name)


def as_visitor(inventory: Inventory, nodes: Collection[HostFacts]) -> Inventory:
    """For requests to the site without the vault: with the hosts' CA, and closed if visitors cannot pass."""
    known = {
        "pki_ca_certificate": "\n".join({node.certificates.get("ca.crt", "") for node in nodes}),
        outside.CLOSED: inventory.variables.get("site_login") or any(node.maintenance_mode for node in nodes),
    }
    return replace(inventory, variables={**inventory.variables, **known})


def _visit(inventory: Inventory, nodes: Mapping[str, HostFacts]) -> dict[str, AddressCheck]:
    visitor = as_visitor(inventory, nodes.values())
    return (
        {} if outside.is_closed(visitor) else _PublicRequests(visitor).wait(HOSTS_TIMEOUT_SECONDS).responses()
    )


def _in_dns(
    inventory: Inventory, nodes: Mapping[str, HostFacts], responses: Mapping[str, AddressCheck]
) -> frozenset[str]:
    failing = [name for name, response in responses.items() if not response.good]
    return dns.still_published(inventory, nodes, failing)


class _PublicRequests:
    """Requests an application through each of its public addresses, in the background."""

    def __init__(self, inventory: Inventory) -> None:
        self._started = time.monotonic()
        self._names = [address.name for address in inventory.public]
        self._responses: dict[str, AddressCheck] = {}
        self._threads = [
            threading.Thread(target=_request_into, args=(self._responses, inventory, address), daemon=True)
            for address in inventory.public
        ]
        for thread in self._threads:
            thread.start()

    def wait(self, seconds: float) -> Self:
        """Until all have finished, or until that long after their start."""
        for thread in self._threads:
            thread.join(max(0.0, self._started + seconds - time.monotonic()))
        return self

    def responses(self) -> dict[str, AddressCheck]:
        timeout = AddressCheck(None, round((time.monotonic() - self._started) * 1000), "timed out")
        return {name: self._responses.get(name, timeout) for name in self._names}


def _probe_applications(
    first: Inventory, additional: Sequence[Inventory], connections: Connections
) -> list[dict[str, HostFacts]]:
    """For each application, the facts of all hosts."""
    options = {
        "loaded_limit_seconds": LOADED_PROBE_SECONDS,
        "overloaded_limit_seconds": _OVERLOADED_PROBE_SECONDS,
        "applications_at_once": APPLICATIONS_AT_ONCE,
    }
    seconds = _CONNECTED_SECONDS + ceil(len(additional) / APPLICATIONS_AT_ONCE) * _OVERLOADED_PROBE_SECONDS

    def probe(host: Host) -> list[HostFacts]:
        requests = [_prepared(first, host, extra_parts=("updates",))]
        requests += [_prepared(own, own.host(host.name), only=OF_APPLICATION) for own in additional]
        return _probe(connections, requests, options, seconds)

    hosts = list(first.everyone.values())
    outcomes = connections.map_hosts(
        hosts,
        probe,
        timeout_seconds=HOSTS_TIMEOUT_SECONDS,
        max_wait_seconds=MAX_WAIT_SECONDS,
        connected_seconds=seconds,
    )
    nodes = _nodes_of(hosts, outcomes)
    reports = {
        name: outcome
        for name, outcome in outcomes.items()
        if not isinstance(outcome, Error) and not nodes[name].unreachable
    }
    merged = (
        nodes | {name: _merged(nodes[name], own[index]) for name, own in reports.items()}
        for index in range(1, 1 + len(additional))
    )
    return [nodes, *merged]


def _merged(shared: HostFacts, own: HostFacts) -> HostFacts:
    return replace(
        shared,
        services={**shared.services, **own.services},
        unknown={**shared.unknown, **own.unknown},
        late={**shared.late, **own.late},
        **{field: getattr(own, field) for field in _APPLICATION_FIELDS},
    )


def probe_hosts(
    inventory: Inventory,
    connections: Connections,
    hosts: list[Host],
    *,
    patient: bool = False,
    extra_parts: Sequence[str] = (),
    only: Collection[str] = (),
) -> dict[str, HostFacts]:
    """Facts of these hosts, by name. Operations set `patient` for longer timeouts: they act on the result,
    and must not mistake a busy host for a dead one."""
    options = {"loaded_limit_seconds": LOADED_PROBE_SECONDS}
    if patient:
        options = {
            "limit_seconds": PATIENT_PROBE_SECONDS,
            "loaded_limit_seconds": PATIENT_PROBE_SECONDS,
            "overloaded_limit_seconds": _OVERLOADED_PROBE_SECONDS,
        }
    seconds = _CONNECTED_SECONDS if patient else MAX_WAIT_SECONDS
    outcomes = connections.map_hosts(
        hosts,
        lambda host: _probe(connections, [_prepared(inventory, host, extra_parts, only)], options, seconds),
        timeout_seconds=MAX_WAIT_SECONDS if patient else HOSTS_TIMEOUT_SECONDS,
        max_wait_seconds=MAX_WAIT_SECONDS,
        connected_seconds=seconds if patient else None,
    )
    return _nodes_of(hosts, outcomes)


def _nodes_of(hosts: Sequence[Host], outcomes: Mapping[str, list[HostFacts] | Error]) -> dict[str, HostFacts]:
    """The facts of each host's first request. A fenced host counts as unreachable."""
    nodes = {name: _as_node(name, outcome) for name, outcome in outcomes.items()}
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


def _as_node(name: str, outcome: list[HostFacts] | Error) -> HostFacts:
    if isinstance(outcome, SettingsError):
        raise outcome
    if isinstance(outcome, Error):
        late = {"host": outcome.seconds} if isinstance(outcome, LateError) else {}
        return HostFacts(host=name, unreachable=" ".join(str(outcome.reason).split()), late=late)
    return outcome[0]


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
    firewall = ["firewall"] if request.host.has_firewall else []
    return [*EVERYWHERE, *(part.__name__ for part in request.parts), *firewall]


def _prepared(
    inventory: Inventory, host: Host, extra_parts: Sequence[str] = (), only: Collection[str] = ()
) -> Request:
    """The request with all settings of the probe."""
    request = _request_for(inventory, host)
    if any(record.runs_application for record in tiers_of(inventory, host.name)):
        request.parts += [tier.login for tier in CATALOG if tier.login and inventory.hosts(tier.group)]
    parts = [*_part_names(request), *extra_parts]
    if mounted := disks.mounted_volumes(inventory, host):
        request.settings["volumes"] = mounted
        parts.append("volumes")
    if only:
        parts = [part for part in parts if part in only]
        request.parts = [part for part in request.parts if part.__name__ in only]
    request.settings |= {
        "parts": parts,
        "services": request.services,
        "node_address": host.node_address,
        "suffix": inventory.suffix,
        "disks": disks.places(inventory, host),
    }
    return request


def _probe(
    connections: Connections, requests: Sequence[Request], options: Mapping[str, float], seconds: float
) -> list[HostFacts]:
    """Runs the requests of one host in one command. The first has the secrets of all."""
    first, *others = requests
    host = first.host
    settings = {**first.settings, **options, "additional": [request.settings for request in others]}
    modules = {part.__name__: part.__module__ for request in requests for part in request.parts}
    secrets = {"secrets": first.secrets, "modules": modules}
    try:
        result = Probe("node").run(connections, host, json.dumps(settings), secrets=secrets, seconds=seconds)
        report = json.loads(result.stdout)
        return [
            parse_node(host.name, raw, request.inventory.suffix)
            for request, raw in zip(requests, [report, *report.get("additional", ())], strict=True)
        ]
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


def _request_into(responses: dict[str, AddressCheck], inventory: Inventory, address: VirtualAddress) -> None:
    # Stored first, because a slow page is not a failure.
    responses[address.name] = check = outside.check_address(inventory, address)
    if check.good:
        responses[address.name] = outside.failing_page(inventory, address, check) or check
