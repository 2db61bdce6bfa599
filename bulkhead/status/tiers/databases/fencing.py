"""Database hosts that `bulkhead db.promote` has fenced."""

from bulkhead.config.fence import newest
from bulkhead.config.problem import listed
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code


def fenced(audit: Audit) -> tuple[str, ...]:
    nodes = list(audit.facts.nodes.values())
    for node in nodes:
        if node.fenced is None:
            continue
        since = f"{node.host} has been fenced since {node.fenced.since}"
        if node.has_data:
            message = f"{since}, and has returned with its old data. It gets no traffic. To delete the data:"
            audit.report(Code.postgres_fenced_returned, node.host, message, f"bulkhead db.reinit {node.host}")
        elif node.has_data is None:
            message = f"{since}, and cannot be reached. Rebuild it, then run:"
            audit.report(Code.postgres_fenced_unreachable, node.host, message, audit.converge("site"))
        else:
            message = f"{since}, and is empty now. To make it a standby, run:"
            audit.report(Code.postgres_fenced_empty, node.host, message, audit.converge("site"))
    serial = newest(node.fence for node in nodes if node.fence).serial
    if behind := [node.host for node in nodes if node.fence and node.fence.serial < serial]:
        message = f"the list of fenced hosts is out of date on {listed(behind)}"
        audit.report(Code.fence_list_outdated, behind, message, audit.converge("site"))
    return tuple(node.host for node in nodes if node.fenced)
