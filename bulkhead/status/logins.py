"""Application hosts whose login a cluster service refuses."""

from bulkhead.config.problem import listed
from bulkhead.config.tiers import TIERS
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code

SERVERS = {tier.login: tier.login_target for tier in TIERS.values() if tier.login}


def logins(audit: Audit) -> None:
    """Adds one finding for each cause. The usual cause is a new password that did not reach every host."""
    hosts: dict[tuple[str, str], list[str]] = {}
    for node in audit.facts.nodes.values():
        for login, reason in node.refused.items():
            hosts.setdefault((login, reason), []).append(node.host)
    for (login, reason), names in hosts.items():
        message = f"{listed(names)} cannot log in to {SERVERS[login]}: {reason}"
        audit.report(Code[f"{login}_refused"], names, message, audit.converge("site"))
