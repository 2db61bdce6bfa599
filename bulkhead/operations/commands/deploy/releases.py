"""`bulkhead releases`: shows which release runs on which host, who deployed it, and when."""

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from bulkhead.cluster import history
from bulkhead.cluster.connections import Connections, cluster
from bulkhead.config.inventory import Inventory, Select, store_of
from bulkhead.config.problem import listed
from bulkhead.errors import Error
from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK
from bulkhead.operations.releases.store.local import manifest_of
from bulkhead.operations.tiers.application import facts
from bulkhead.operations.tiers.application.hosts import AppNode
from bulkhead.terminal import screen

SHOWN = 12
COMMIT_CHARACTERS = 10


@dataclass(frozen=True)
class ReleaseRow:
    release: str
    current: tuple[str, ...]  # hosts that run it
    previous: tuple[str, ...]
    kept: tuple[str, ...]  # other hosts that have it
    stored: bool  # its archive is in the controller's store
    deployed: str  # the last time, UTC
    by: str
    commit: str = ""  # of the source; with "-dirty" if files differed from it


def rows(
    nodes: Mapping[str, AppNode],
    stored: Sequence[str],
    operations: Sequence[Sequence[Any]],
    commits: Mapping[str, str] | None = None,
) -> list[ReleaseRow]:
    """Returns the releases, most recently deployed first. Those that are no longer in the ledger come last.
    `commits`: of the stored releases; the ledger has those that other controllers deployed."""
    last: dict[str, tuple[str, str]] = {}
    known_commits = dict(commits or {})
    for entries in operations:
        first = entries[0]
        if first["operation"] in (DEPLOY, ROLLBACK) and first["event"] == "began" and first.get("release"):
            last[first["release"]] = (first["at"], f"{first['by']} ({first['operation']})")
            known_commits.setdefault(first["release"], first.get("commit", ""))
    known = {*stored, *last}
    for node in nodes.values():
        known |= {*node.sha256, *filter(None, [node.current, node.previous])}
    result = []
    for release in sorted(known, key=lambda name: (last.get(name, ("", ""))[0], name), reverse=True):
        current = tuple(name for name, node in nodes.items() if node.current == release)
        previous = tuple(name for name, node in nodes.items() if node.previous == release)
        kept = tuple(
            name
            for name, node in nodes.items()
            if release in node.sha256 and name not in (*current, *previous)
        )
        at, by = last.get(release, ("", ""))
        commit = known_commits.get(release, "")
        result.append(ReleaseRow(release, current, previous, kept, release in stored, at, by, commit))
    return result


def run(*, as_json: bool = False, select: Select | None = None) -> int:
    with cluster(select) as (inventory, connections):
        releases, lost = _read(inventory, connections)
    if as_json:
        print(json.dumps({"releases": [asdict(row) for row in releases], "lost": lost}, indent=2))
    else:
        screen.console().print(_render(inventory, releases, lost), crop=False)
    return 0


def _read(inventory: Inventory, connections: Connections) -> tuple[list[ReleaseRow], dict[str, str]]:
    cluster_facts = facts.gather(inventory, connections, inventory.checked_application())
    try:
        operations = history.past_operations(inventory, connections)
    except Error:  # etcd is down; the hosts' own lists are still useful
        operations = []
    store = store_of(inventory)
    stored = [file.stem for file in store.glob("*.json")]
    manifests = [manifest for release in stored if (manifest := manifest_of(store, release))]
    commits = {manifest.id: manifest.commit for manifest in manifests if manifest.commit}
    return rows(cluster_facts.nodes, stored, operations, commits), dict(cluster_facts.lost)


def _render(inventory: Inventory, releases: Sequence[ReleaseRow], lost: Mapping[str, str]) -> RenderableType:
    table = Table(box=None, pad_edge=False, header_style="dim")
    nodes = {host for row in releases for host in (*row.current, *row.previous, *row.kept)}
    for title in ("release", "commit", "runs on", "previous on", "kept on", "last deployed (UTC)"):
        # Not wrapped, so that ids and times can be copied in one piece.
        table.add_column(title, no_wrap=title.startswith(("release", "commit", "last")))
    for row in releases[:SHOWN]:
        table.add_row(
            row.release,
            row.commit[:COMMIT_CHARACTERS] + ("-dirty" if row.commit.endswith("-dirty") else ""),
            _host_list(row.current, nodes),
            _host_list(row.previous, nodes),
            ", ".join(filter(None, [_host_list(row.kept, nodes), "the store" if row.stored else ""])),
            f"{row.deployed.replace('T', ' ').removesuffix('Z')}\n{row.by}".strip(),
        )
    parts: list[RenderableType] = [Text(inventory.environment_name, style="bold"), Text(""), table]
    if len(releases) > SHOWN:
        parts.append(
            Text(
                f"and {len(releases) - SHOWN} more; for all, run: "
                + inventory.command_line("releases", "--json")
            )
        )
    parts += [Text(f"{host} is unreachable: {reason}", style="red") for host, reason in lost.items()]
    return Group(*parts)


def _host_list(hosts: Sequence[str], nodes: Collection[str]) -> str:
    if not hosts:
        return ""
    return f"all {len(nodes)} hosts" if len(nodes) > 1 and set(hosts) == set(nodes) else listed(hosts)
