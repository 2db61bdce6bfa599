"""How a converge restarts one member (plugins/action/bulkhead_restart.py)."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from bulkhead.cluster.patroni import PatroniState, PostgresCluster
from bulkhead.cluster.waiting import retry_until
from bulkhead.errors import RefusedError
from bulkhead.operations.skeleton.service import POLL_SECONDS, Access, wait_until_passes
from bulkhead.operations.tiers.databases import switchover
from bulkhead.operations.tiers.databases.members import (
    RESTART_PATRONI,
    RESUME,
    Members,
    OnlyMember,
    paused_error,
    require_no_problems,
)
from bulkhead.operations.tiers.databases.switchover import Switchover


@dataclass(frozen=True)
class MemberRestart:
    host: str
    names: Sequence[str]  # of all members
    read_state: Callable[[], PatroniState]  # from this host's Patroni
    over_ansible: Access  # reaches only this host
    over_ssh: Callable[[], Access | None]  # None if Bulkhead's own connections do not work
    seconds: float

    def run(self, *, primary_first: bool) -> None:
        cluster = self._wait_for_standbys()
        if cluster.leader is None or cluster.leader.name != self.host:
            self._restart_patroni()
        elif primary_first:
            self._switch(Switchover(self.host, self.host, 0), Members)
        elif len(self.names) == 1:
            self._switch(Switchover(self.host, self.host, 0), OnlyMember)
        else:
            eligible = [name for name in self.names if name != self.host]
            self._switch(switchover.to_least_lagging(cluster, eligible), Members)
            wait_until_passes(self._require_successor, self.host, self.seconds)
            self._restart_patroni()
        wait_until_passes(self._require_return, self.host, self.seconds)

    def _wait_for_standbys(self) -> PostgresCluster:
        cluster = retry_until(
            lambda: self._require_standbys(self.read_state().cluster),
            seconds=self.seconds // 3,
            poll_seconds=POLL_SECONDS,
        )
        if cluster.paused:
            raise paused_error(f"{RESUME} on {self.host}")
        return cluster

    def _require_standbys(self, cluster: PostgresCluster) -> PostgresCluster:
        """Raises RefusedError unless exactly the inventory's standbys can be promoted."""
        primary = cluster.leader.name if cluster.leader else None
        standbys = [name for name in self.names if name != primary] if len(self.names) > 1 else []
        reasons = [cluster.why_ineligible(name) for name in standbys]
        for replica in cluster.replicas:
            if replica.name not in self.names and not cluster.why_ineligible(replica.name):
                reasons.append(f"{replica.name} is not in the inventory")
        require_no_problems(reasons)
        return cluster

    def _switch(self, planned: Switchover, members_type: type[Members]) -> None:
        if access := self.over_ssh():
            switchover.hand_over(planned, members_type(*access))
        else:
            switchover.switch(planned, members_type(*self.over_ansible), self.seconds)

    def _require_successor(self) -> None:
        primary = self.read_state().cluster.leader
        if primary is None or primary.name == self.host:
            raise RefusedError("no other member has become the primary.")

    def _restart_patroni(self) -> None:
        Members(*self.over_ansible).work(self.host, RESTART_PATRONI, 2 * self.seconds)

    def _require_return(self) -> None:
        state = self.read_state()
        if state.state != "running" or state.cluster.leader is None:
            raise RefusedError(f"PostgreSQL is not serving ({state.role}, {state.state}).")
        self._require_standbys(state.cluster)
