"""`bulkhead status`: facts -> view -> screen. Read-only, and correct while parts of the cluster are down."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from bulkhead.cluster.connections import cluster
from bulkhead.terminal import screen

if TYPE_CHECKING:
    from bulkhead.config.inventory import Select
    from bulkhead.status.report import View


def see(select: Select | None = None) -> View:
    """The current state of the cluster."""
    # Not above, because others import single modules of this package.
    from bulkhead.status.facts import gather
    from bulkhead.status.view import view

    with cluster(select) as (inventory, connections):
        return view(inventory, gather(inventory, connections))


def run(*, as_json: bool = False, select: Select | None = None) -> int:
    """Shows the cluster; returns the exit code for its health (docs/operations.md)."""
    report = see(select)
    if as_json:
        print(json.dumps(report.data(), indent=2))
    else:
        from bulkhead.status.render import render

        render(report, screen.console())
    return report.exit_code
