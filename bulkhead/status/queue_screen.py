"""`bulkhead queues`: the depth of every queue, and the cause and fix for stuck ones. Read-only.

Probes all brokers and workers in parallel, with one SSH command each, and uses the view of the broker that
sees the most peers. The screen is therefore correct while any one of them is down.
"""

import json
import time
from dataclasses import dataclass
from typing import Any

from rich.console import Group, RenderableType
from rich.text import Text

from bulkhead.cluster.connections import Connections, cluster
from bulkhead.config.inventory import Inventory, Select
from bulkhead.errors import RefusedError
from bulkhead.status import hosts, logins, membership
from bulkhead.status.audit import Audit, Finding
from bulkhead.status.facts import probe_hosts
from bulkhead.status.host_facts import Facts
from bulkhead.status.render import closing, verdict
from bulkhead.status.report import as_json, exit_code_of
from bulkhead.status.tiers.brokers import members, queues
from bulkhead.status.tiers.brokers.screen import broker_table, consumers, oldest, queue_state
from bulkhead.status.tiers.workers import consumers as workers
from bulkhead.status.widgets import QUIET, columns, number, rate, section
from bulkhead.terminal import screen

GROUPS = ("brokers", "workers")
MAX_UNLISTED_ROWS = 20  # --json has all


@dataclass(frozen=True)
class View:
    environment: str
    reported_by: str | None  # the broker whose view this is
    brokers: tuple[members.Broker, ...]
    queues: tuple[queues.Queue, ...]
    findings: tuple[Finding, ...]
    seconds: float

    @property
    def exit_code(self) -> int:
        return exit_code_of(self.findings)

    def data(self) -> dict[str, Any]:
        """For `--json`."""
        findings = [finding.data() for finding in self.findings]
        released = {"told_by": self.reported_by}
        return {**as_json(self), **released, "findings": findings, "exit_code": self.exit_code}


def view(inventory: Inventory, facts: Facts) -> View:
    audit = Audit(inventory, facts)
    hosts.unreachable(audit)
    logins.logins(audit)
    membership.membership(audit, GROUPS)
    rows = members.brokers(audit)
    cluster = members.seen(audit)
    queue_rows = queues.queues(audit)
    workers.workers(audit)
    hosts.failed_units(audit)
    return View(
        environment=inventory.environment_name,
        reported_by=cluster.asked if cluster else None,
        brokers=rows,
        queues=queue_rows,
        findings=audit.worst_first,
        seconds=round(facts.seconds, 2),
    )


def see(inventory: Inventory, connections: Connections) -> View:
    targets = {host.name: host for group in GROUPS for host in inventory.hosts(group)}
    if not inventory.hosts("brokers"):
        raise RefusedError(
            f"The inventory has no brokers ({inventory.sources}), so there are no queues.",
            hint="To add brokers, see docs/tuning.md#brokers.",
        )
    started = time.monotonic()
    nodes = probe_hosts(inventory, connections, list(targets.values()))
    return view(inventory, Facts(seconds=time.monotonic() - started, nodes=nodes, responses={}))


def run(*, as_json: bool = False, select: Select | None = None) -> int:
    """Shows the queues; returns the exit code for their health (docs/everyday.md#how-commands-work)."""
    with cluster(select) as (inventory, connections):
        report = see(inventory, connections)
    if as_json:
        print(json.dumps(report.data(), indent=2))
    else:
        screen.console().print(shown(report), crop=False)
    return report.exit_code


def shown(seen: View) -> RenderableType:
    head = Text()
    head.append(seen.environment, style="bold")
    head.append(f"  as seen by {seen.reported_by}" if seen.reported_by else "  no broker responds")
    head.append(f"  ({seen.seconds:.1f} s)", style=QUIET)
    return Group(
        head,
        verdict(seen.findings),
        section("BROKERS", broker_table(seen.brokers)),
        section("QUEUES", _table(seen.queues)),
        closing(seen.findings),
    )


def _table(rows: tuple[queues.Queue, ...]) -> RenderableType:
    table = columns("", "ready", "unacked", "consumers", "in/s", "out/s", "oldest", "state")
    for row in queues.abridged(rows, MAX_UNLISTED_ROWS):
        table.add_row(
            row.name,
            number(row.ready),
            number(row.unacked),
            consumers(row),
            rate(row.in_per_second),
            rate(row.out_per_second),
            oldest(row),
            queue_state(row),
        )
    return table
