"""What `bulkhead status` reads and checks on the brokers."""

from bulkhead.cluster import rabbitmq
from bulkhead.config.logins import operator_logins
from bulkhead.node.brokers import probe
from bulkhead.node.brokers.login import broker_login
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.pools import IN_SERVICE, BalancerStatistics, Pool, pool_of, states_of
from bulkhead.status.tier import Fields, Request, Response, TierStatus
from bulkhead.status.tiers.brokers import members, queues, screen
from bulkhead.status.tiers.brokers.facts import queues_of

# The password of the brokers' monitoring user (role rabbitmq).
BROKER_LOGIN = "rabbitmq_operator_password"

BROKERS = "rabbitmq"  # HAProxy's backend for AMQP


def _broker_pool(audit: Audit, by_balancer: BalancerStatistics) -> Pool:
    """Adds a finding for each healthy broker that is not up. Stopped or drained brokers have their own."""
    pool = pool_of(audit, "brokers", BROKERS, "brokers", by_balancer)
    for server in pool.servers:
        node = audit.facts.nodes[server.name]
        member = node.broker.member(server.name) if node.broker else None
        if not server.is_healthy and member is not None and member.running and not member.drained:
            lb = next(name for name, state in server.states.items() if state not in IN_SERVICE)
            message = f"{server.name} should be up in pool {pool.name}: {states_of(server)}"
            audit.report(Code.broker_misrouted, server.name, message, audit.journal(lb, "haproxy"))
    return pool


def _request(request: Request) -> None:
    if request.is_in("brokers"):
        described = queues_of(request.inventory)
        request.settings |= {
            "virtual_host": request.inventory.application["name"],
            "queues": [*described, rabbitmq.DEAD_LETTERS],
            "history": rabbitmq.history(
                [int(queue.get("time_limit_seconds", 0)) for queue in described.values()]
            ),
        }
        request.secrets[BROKER_LOGIN] = operator_logins(request.host, BROKER_LOGIN)


def _parse(response: Response) -> Fields:
    listed_queues = response.parts.get("queues")
    return {
        "broker": response.parsed(
            "members", lambda nodes: rabbitmq.parse(response.host, nodes, listed_queues)
        ),
        "critical": response.parsed("critical", frozenset),
        "metrics": response.parsed("metrics", rabbitmq.parse_metrics),
    }


def _check(audit: Audit) -> Fields:
    return {"brokers": members.brokers(audit), "queues": queues.queues(audit)}


STATUS = TierStatus(
    "brokers",
    probe,
    login=broker_login,
    request=_request,
    parse=_parse,
    check=_check,
    sections=screen.sections,
    back_ends={BROKERS: _broker_pool},
)
