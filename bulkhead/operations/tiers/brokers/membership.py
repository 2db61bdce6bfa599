"""Membership in RabbitMQ's cluster and in its quorum queues."""

import json
import re
import shlex
from collections.abc import Collection, Mapping

from bulkhead.cluster import rabbitmq
from bulkhead.cluster.waiting import retry_until
from bulkhead.config.problem import listed
from bulkhead.errors import HostError, RefusedError
from bulkhead.operations.skeleton.membership import Membership, Peers
from bulkhead.operations.skeleton.service import STATUS
from bulkhead.operations.skeleton.survey import Survey
from bulkhead.status import facts
from bulkhead.status.tiers.brokers import facts as broker_facts

COMMAND_SECONDS = 300.0
RETRY_SECONDS = 60.0
POLL_SECONDS = 3.0
CLUSTER_STATUS = "rabbitmqctl --silent cluster_status --formatter json"
# The command exits with 0 despite errors. The only replica of a queue cannot be removed.
SHRINK_ERROR = re.compile("error: (?!the last node)")


class BrokerMembership(Membership):
    group = "brokers"
    system = "RabbitMQ"
    more_units = ("rabbitmq-watch.service",)
    forget_command = "rm -rf /var/lib/rabbitmq/mnesia/* /var/lib/rabbitmq/formed"

    def __init__(self, survey: Survey) -> None:
        super().__init__(survey)
        self._cluster = rabbitmq.best(broker_facts.clusters(survey.nodes_of(self.group)))

    def units(self) -> tuple[str, ...]:
        return (*super().units(), "epmd.*")

    def serves(self, name: str) -> bool:
        member = self._cluster.member(name) if self._cluster else None
        return member is not None and member.running and not member.drained

    def members(self) -> Mapping[str, bool]:
        return {member.name: member.running for member in self._cluster.members} if self._cluster else {}

    def check_quorum(self, leaving: Collection[str], joining: Collection[str]) -> None:
        if not any(self.group in self.survey.machines[name].data for name in self.hosts):
            return  # the converge forms a new cluster
        if self._cluster is None or self._cluster.queues is None:
            raise RefusedError(
                "No broker reported its members and queues in time. After a failure, they need about a "
                "minute.",
                hint=STATUS,
            )
        super().check_quorum(leaving, joining)
        for queue in self._cluster.queues:
            _check_queue(queue, leaving)

    def remove(self, peers: Peers, name: str) -> None:
        """Removes the replicas first: forget_cluster_node tries that only once, and cannot be repeated."""
        members = self.members()
        peer = next(host for host in peers.inventory.hosts(self.group) if members.get(host.name))
        node = rabbitmq.PREFIX + name

        def forget() -> None:
            shrink = f"rabbitmq-queues --silent shrink {shlex.quote(node)} --errors-only"
            output = peers.actions.run(peer, shrink, timeout_seconds=COMMAND_SECONDS).stdout
            if SHRINK_ERROR.search(output):
                raise HostError(peer.name, f"queues still have a replica on {name}:\n{output.strip()[:1000]}")
            status = peers.connections.run(peer, CLUSTER_STATUS, timeout_seconds=COMMAND_SECONDS)
            if node in json.loads(status.stdout)["disk_nodes"]:
                command = f"rabbitmqctl --silent forget_cluster_node {shlex.quote(node)}"
                peers.actions.run(peer, command, timeout_seconds=COMMAND_SECONDS)

        # A queue refuses membership changes during a leader election.
        retry_until(forget, seconds=RETRY_SECONDS, poll_seconds=POLL_SECONDS)

    def join(self, peers: Peers, name: str) -> None:
        """The role adds the replicas, unless it was interrupted after the broker's start."""
        inventory = peers.inventory
        nodes = facts.probe_hosts(inventory, peers.connections, inventory.hosts(self.group), patient=True)
        cluster = rabbitmq.best(broker_facts.clusters(nodes.values()))
        queues = cluster.queues or () if cluster else ()
        if any(
            0 < len(queue.members) < rabbitmq.MAX_REPLICAS and name not in queue.members for queue in queues
        ):
            command = f"rabbitmq-queues --silent grow {shlex.quote(rabbitmq.PREFIX + name)} all"
            peers.actions.run(inventory.host(name), command, timeout_seconds=COMMAND_SECONDS)


def _check_queue(queue: rabbitmq.Queue, leaving: Collection[str]) -> None:
    if not set(queue.members).intersection(leaving):
        return
    online = [name for name in queue.online if name not in leaving]
    # Replicas leave one at a time, so the last step needs a majority of the remaining replicas plus the one
    # that leaves.
    size = len(set(queue.members) - set(leaving)) + 1
    if not queue.has_majority or 2 * len(online) <= size:
        raise RefusedError(
            f"Without {listed(leaving)}, the queue {queue.name} would have no majority: its replicas are on "
            f"{listed(queue.members)}, and online on {listed(queue.online)}.",
            hint="Add replicas first: run `sudo rabbitmq-queues grow rabbit@HOST all` on a broker.",
        )
