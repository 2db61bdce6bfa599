"""Hosts that were last converged by an older version of Bulkhead."""

from __future__ import annotations

from bulkhead.config.problem import listed
from bulkhead.status.codes import Code
from bulkhead.status.judge import Judge
from bulkhead.status.tiers.databases import backups

WITHOUT_BACKUPS = "0.1.0"


def outdated(judge: Judge) -> tuple[str, ...]:
    """Adds one finding for these hosts. It stands for everything that the converge will install."""
    hosts = tuple(node.host for node in judge.facts.nodes.values() if node.outdated)
    if hosts:
        message = f"a converge is due: an older version of Bulkhead set up {listed(hosts)}"
        hint = judge.converge("site")
        if predates_backups(judge):
            message += ", without backups"
            if not judge.in_lab and not judge.inventory.hosts("databases")[0].variables.get(backups.KEY):
                hint = f"bulkhead secrets && {hint}"
        judge.report(Code.version_outdated, hosts, message, hint)
    return hosts


def predates_backups(judge: Judge) -> bool:
    return {node.version for node in judge.reached("databases")} == {WITHOUT_BACKUPS}
