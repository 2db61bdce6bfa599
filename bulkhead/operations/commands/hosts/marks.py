"""Marks that a joining host takes over from its peers: maintenance mode, and stopped workers."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from bulkhead.cluster.connections import Connections, require_all
from bulkhead.config.footprint import Footprint
from bulkhead.config.inventory import Host
from bulkhead.node.load_balancers.probe import DRAIN_MAP
from bulkhead.operations.skeleton.survey import Survey


@dataclass(frozen=True)
class Mark:
    host: str
    group: str
    suffix: str  # of the application
    path: str
    content: str
    title: str


def inherited(survey: Survey, connections: Connections, joining: Sequence[str]) -> Iterator[Mark]:
    """One peer in maintenance mode is enough. Workers must all be stopped, as after `db.copy`."""
    kinds = (
        ("load_balancers", _maintenance_map, any, "maintenance mode"),
        ("workers", _drain_mark, all, "stopped workers"),
    )
    for group, path_of, is_set, title in kinds:
        hosts = [name for name in joining if name in survey.names(group)]
        peers = [survey.inventory.host(name) for name in survey.established(group) if name not in joining]
        for own in survey.inventory.per_application if hosts and peers else ():
            path = path_of(own.footprint)
            contents = _read(connections, peers, path)
            if is_set(contents):
                scope = f" of {own.application_name}" if survey.inventory.has_several else ""
                yield from (
                    Mark(host, group, own.suffix, path, max(contents), title + scope) for host in hosts
                )


def _maintenance_map(footprint: Footprint) -> str:
    return str(DRAIN_MAP.with_name(footprint.maintenance_map))


def _drain_mark(footprint: Footprint) -> str:
    return footprint.drain_mark


def _read(connections: Connections, hosts: Sequence[Host], path: str) -> list[str]:
    """The file on each host. A missing one is empty."""
    outcomes = connections.map_hosts(
        hosts, lambda host: connections.run(host, f"[ ! -e {path} ] || cat {path}")
    )
    return [result.stdout.strip() for result in require_all(outcomes, activity=f"Reading {path}").values()]
