"""Hosts that were last converged by another version of Bulkhead."""

from bulkhead.config.problem import listed
from bulkhead.status.codes import Code
from bulkhead.status.judge import Judge


def outdated(judge: Judge) -> tuple[str, ...]:
    """Adds one finding for these hosts. It stands for everything that the converge will install."""
    hosts = tuple(node.host for node in judge.facts.nodes.values() if node.outdated)
    if hosts:
        message = f"a converge is due: another version of Bulkhead set up {listed(hosts)}"
        judge.report(Code.version_outdated, hosts, message, judge.converge("site"))
    return hosts
