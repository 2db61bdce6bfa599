"""Promotes a standby without losing a commit."""

from collections.abc import Iterable
from dataclasses import dataclass

from bulkhead.cluster import patroni
from bulkhead.cluster.waiting import retry_until
from bulkhead.errors import Error, FailedError, RefusedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.tiers.databases.members import (
    STATUS,
    Members,
    cluster_of,
    why_ineligible,
)
from bulkhead.status.tiers.databases.members import LAG_LIMIT_BYTES
from bulkhead.status.units import byte_count

# The old primary first writes a checkpoint, which takes long with large buffers. Writes continue meanwhile.
HAND_OVER_SECONDS = 300.0
WRITE_SECONDS = 30.0
RETURN_SECONDS = 180.0
POLL_SECONDS = 0.5
PSQL = "cd / && sudo -u postgres psql --no-psqlrc --quiet --set=ON_ERROR_STOP=1"
# The second checkpoint flushes what changed during the first, which keeps the shutdown checkpoint short.
CHECKPOINT = f"{PSQL} --command=CHECKPOINT --command=CHECKPOINT"
# A commit that waits for a standby, and changes no data.
WRITE = f"""{PSQL} --command="SELECT pg_logical_emit_message(true, 'bulkhead', 'switchover')" >/dev/null"""


@dataclass(frozen=True)
class Switchover:
    leader: str
    candidate: str
    lag_bytes: int


def plan(members: Members, host: str | None = None) -> Switchover | None:
    """`host` is the next primary; by default the standby with the least lag. Returns None if it is already
    the primary."""
    nodes = members.inspect()
    cluster = cluster_of(nodes, members)
    primary = cluster.leader
    assert primary is not None
    if host == primary.name:
        return None
    standbys = [host] if host is not None else [name for name in nodes if name != primary.name]
    reasons = {name: why_ineligible(name, nodes, cluster) or _why_lagging(name, cluster) for name in standbys}
    eligible = [name for name, reason in reasons.items() if not reason]
    if not eligible:
        problems = "; ".join(reasons.values()) or "there is no other database host"
        raise RefusedError(f"No standby can take over from {primary.name}: {problems}.", hint=STATUS)
    return to_least_lagging(cluster, eligible)


def to_least_lagging(cluster: patroni.PostgresCluster, eligible: Iterable[str]) -> Switchover:
    assert cluster.leader is not None
    candidate = min(eligible, key=lambda name: _lag(name, cluster))
    return Switchover(cluster.leader.name, candidate, _lag(candidate, cluster))


def _lag(name: str, cluster: patroni.PostgresCluster) -> int:
    return next(replica.lag_bytes or 0 for replica in cluster.replicas if replica.name == name)


def _why_lagging(name: str, cluster: patroni.PostgresCluster) -> str:
    lag = _lag(name, cluster)
    return (
        f"{name} is {byte_count(lag)} behind, and writes would wait for it" if lag > LAG_LIMIT_BYTES else ""
    )


def switch(planned: Switchover, members: Members, seconds: float) -> None:
    """Returns when the candidate is the primary. It holds no requests, and needs only the old primary."""
    if reason := members.switch(planned.leader, planned.candidate, seconds):
        action = "restart" if planned.candidate == planned.leader else f"take over from {planned.leader}"
        raise FailedError(f"{planned.candidate} did not {action}: {reason}.", hint=STATUS)


def hand_over(planned: Switchover, members: Members) -> None:
    """Returns when the candidate accepts writes. If it is the primary itself, it restarts in place."""
    members.work(planned.leader, CHECKPOINT, HAND_OVER_SECONDS)
    prepared = members.prepare_follow(planned.leader, planned.candidate, HAND_OVER_SECONDS)
    with prepared as follow, members.clients_held() as redirect:
        switch(planned, members, HAND_OVER_SECONDS)
        follow()
        redirect(planned.leader, planned.candidate)
    try:
        retry_until(
            lambda: members.work(planned.candidate, WRITE, WRITE_SECONDS),
            seconds=WRITE_SECONDS,
            poll_seconds=POLL_SECONDS,
        )
    except Error as error:
        raise FailedError(
            f"{planned.candidate} is the primary, but a write there failed: {error.message}", hint=STATUS
        ) from None


def wait_for_return(planned: Switchover, members: Members) -> None:
    """Waits until the old primary is a standby that can be promoted."""

    def why_not_ready() -> str:
        nodes = members.inspect()
        try:
            return why_ineligible(planned.leader, nodes, cluster_of(nodes, members))
        except RefusedError as error:
            return error.message

    if reason := poll_until(
        why_not_ready, lambda reason: not reason, seconds=RETURN_SECONDS, poll_seconds=POLL_SECONDS
    ):
        raise FailedError(
            f"{planned.candidate} is the primary and accepts writes, but after {RETURN_SECONDS:g} s "
            f"{reason}.",
            hint=STATUS,
        )
