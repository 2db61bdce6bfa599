"""`bulkhead status`: facts -> view -> screen. Read-only, and correct while parts of the cluster are down."""

import json

from bulkhead.cluster.connections import cluster
from bulkhead.terminal import screen
lazy from bulkhead.config.inventory import Select
lazy from bulkhead.status.facts import gather
lazy from bulkhead.status.render import render
lazy from bulkhead.status.report import View
lazy from bulkhead.status.view import view


def see(select: Select | None = None) -> View:
    """The current state of the cluster."""
    # Not above, because others import single modules of this package.
    with cluster(select) as (inventory, connections):
        return view(inventory, gather(inventory, connections))


def run(*, as_json: bool = False, select: Select | None = None) -> int:
    """Shows the cluster; returns the exit code for its health (docs/everyday.md#how-commands-work)."""
    report = see(select)
    if as_json:
        print(json.dumps(report.data(), indent=2))
    else:
        render(report, screen.console())
    return report.exit_code
