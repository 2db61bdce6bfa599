"""Application hosts whose login a cluster service refuses."""

from bulkhead.config.problem import listed
from bulkhead.config.tiers import TIERS
from bulkhead.status.codes import Code
from bulkhead.status.judge import Judge

SERVERS = {tier.login: tier.login_target for tier in TIERS.values() if tier.login}


def logins(judge: Judge) -> None:
    """Adds one finding for each cause. The usual cause is a new password that did not reach every host."""
    hosts: dict[tuple[str, str], list[str]] = {}
    for node in judge.facts.nodes.values():
        for login, reason in node.refused.items():
            hosts.setdefault((login, reason), []).append(node.host)
    for (login, reason), names in hosts.items():
        message = f"{listed(names)} cannot log in to {SERVERS[login]}: {reason}"
        judge.report(Code[f"{login}_refused"], names, message, judge.converge("site"))
