"""Asks before a converge upgrades RabbitMQ to a later series, which cannot be undone."""

import shlex
from collections.abc import Iterator

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.problem import listed
from bulkhead.config.rabbitmq_versions import choice, needs_upgrade
from bulkhead.operations.commands.converge.question import Question

READ_SECONDS = 30.0


def questions(inventory: Inventory, connections: Connections) -> Iterator[Question]:
    def read_flags(host: Host) -> str:
        file = shlex.quote(f"/var/lib/rabbitmq/mnesia/rabbit@{host.name}-feature_flags")
        return connections.run(host, f"cat {file}", timeout_seconds=READ_SECONDS, check=False).stdout

    brokers = inventory.hosts("brokers")
    versions = {host.name: choice(host.variables.get("rabbitmq_version")) for host in brokers}
    outdated = [
        name
        for name, flags in connections.map_hosts(brokers, read_flags).items()
        if isinstance(flags, str) and needs_upgrade(flags, versions[name])
    ]
    if not outdated:
        return
    target = versions[outdated[0]]
    restart = (
        "Brokers restart one at a time, and keep their messages."
        if len(brokers) > 1
        else "Queued messages are kept, but the application cannot send tasks while its only broker restarts."
    )
    yield Question(
        "rabbitmq",
        f"RabbitMQ on {listed(outdated)} will be upgraded to {target}. That cannot be undone.",
        f"{restart} See docs/tuning.md#versions.",
        yes_answers=True,
    )
