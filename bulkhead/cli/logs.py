"""`bulkhead logs`."""

import time

from invoke.context import Context

from bulkhead.cli.selection import ALL_OR_ONE, all_or_one
from bulkhead.cli.session import connected
from bulkhead.terminal.tasks import operation


@operation(
    optional_operand="target",
    target="Hosts or groups, comma-separated. Default: all.",
    follow="Keep printing new entries.",
    since="A duration or a time: 10m, 2d, 14:30. Default: 1h; with --unit or --request, 14d.",
    until="The end of the period, in the format of --since.",
    lines="Print at most this many of the last entries. Default: 50; with --since, 1000.",
    grep="Only messages that match this regular expression.",
    errors="Only errors, tracebacks and failed requests.",
    slower_than="Only requests whose first byte took at least this long: 500ms, 2s.",
    request="Only this request or task, from the load balancer to the tasks that it sent.",
    pool="Only this pool and its requests.",
    queue="Only this queue's workers.",
    unit="Only these systemd units, such as patroni,etcd.",
    json="Print entries as JSON, one per line.",
    app=ALL_OR_ONE,
)
def logs(
    _context: Context,
    target: str | None = None,
    follow: bool = False,
    since: str | None = None,
    lines: str | None = None,
    grep: str | None = None,
    errors: bool = False,
    slower_than: str | None = None,
    request: str | None = None,
    pool: str | None = None,
    queue: str | None = None,
    unit: str | None = None,
    until: str | None = None,
    json: bool = False,
    app: str | None = None,
) -> int:
    """Show the logs of all hosts, merged by time."""
    from bulkhead.config.monitoring import journal_receivers
    from bulkhead.operations.commands.logs.query import Options, hosts_of, query_of
    from bulkhead.operations.commands.logs.run import run

    options = Options(since, until, lines, grep, errors, request, pool, queue, unit, follow, slower_than)
    with connected(select=all_or_one(app)) as (inventory, connections):
        query = query_of(inventory, options, time.time())
        ring = {} if slower_than else journal_receivers(inventory.everyone)  # copies have no request log
        copies = {sender: inventory.host(receiver) for sender, receiver in ring.items()}
        return run(connections, hosts_of(inventory, target, options), query, as_json=json, copies=copies)


logs.operand_anywhere = True
logs.short_flags = {"lines": ["n"], "until": [], "slower_than": [], "app": []}  # as in journalctl and tail
