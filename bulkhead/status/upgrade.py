"""Hosts that were last converged by another version of Bulkhead."""

from bulkhead.config.problem import listed
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code


def outdated(audit: Audit) -> tuple[str, ...]:
    """Adds one finding for these hosts. It stands for everything that the converge will install."""
    hosts = tuple(node.host for node in audit.facts.nodes.values() if node.outdated)
    if hosts:
        message = f"a converge is due: another version of Bulkhead set up {listed(hosts)}"
        audit.report(Code.version_outdated, hosts, message, audit.converge("site"))
    return hosts
