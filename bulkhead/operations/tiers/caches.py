"""How a cache host leaves service and returns. An in-sync replica takes over from the primary."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from functools import partial
from typing import Any

from bulkhead.cluster import valkey
from bulkhead.cluster.programs import Program, last_line
from bulkhead.config.footprint import Footprint
from bulkhead.config.problem import listed
from bulkhead.config.tiers import application_units
from bulkhead.errors import Error, FailedError, HostError, RefusedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.facade import Remote
from bulkhead.operations.skeleton.membership import Membership
from bulkhead.operations.skeleton.service import (
    START_SECONDS,
    STATUS,
    LiveTier,
    Report,
    Service,
)
from bulkhead.operations.tiers.load_balancers.hold import Redirect, clients_held

MEMBER = Program("valkey-member")
STATUS_SECONDS = 10.0
TAKEOVER_SECONDS = 30.0
UNIT = "valkey-server.service"
# Running requests get a second. Valkey lets its replicas catch up before it exits.
STOP = f"sleep 1; systemctl stop {UNIT}"
START = f"systemctl start {UNIT}"


class Caches(Remote):
    group = "caches"

    def __init__(self, *access: Any, suffix: str = "", **more: Any) -> None:
        super().__init__(*access, **more)
        self._suffix = suffix

    def members(self, hosts: Iterable[str]) -> Mapping[str, valkey.CacheMember]:
        """The state of each host that responds."""
        states = self._connections.map_hosts(
            [self._hosts[name] for name in hosts],
            lambda host: valkey.parse(
                MEMBER.of(self._suffix).json(self._connections, host, "status", seconds=STATUS_SECONDS)
            ),
        )
        return {name: state for name, state in states.items() if not isinstance(state, Error)}

    def restart(self, host: str) -> None:
        unit = Footprint.of_suffix(self._suffix).unit(UNIT)
        self.work(host, f"systemctl daemon-reload && systemctl restart {unit}", 2 * START_SECONDS)

    def wait_in_sync(self, host: str, seconds: float) -> None:
        """Waits until the member is the primary or in sync with it."""
        program, limit = MEMBER.of(self._suffix), seconds + TAKEOVER_SECONDS
        result = program.run(
            self._actions, self._hosts[host], "wait", "--wait", round(seconds), seconds=limit, check=False
        )
        if result.code:
            raise HostError(host, last_line(result.stderr), hint=STATUS)

    def requests_held(self) -> AbstractContextManager[Redirect]:
        return clients_held(self._inventory, self._connections, (f"valkey{self._suffix}",))


class CacheService(Service):
    def __init__(self, hosts: Iterable[str], caches: Caches, suffix: str = "") -> None:
        super().__init__("caches", hosts)
        self._caches = caches
        unit = Footprint.of_suffix(suffix).unit(UNIT)
        self._stop, self._start = (command.replace(UNIT, unit) for command in (STOP, START))

    def order(self) -> list[str]:
        return sorted(self.hosts, key=self._primaries(self.hosts).__contains__)

    def check(self, hosts: Sequence[str]) -> list[str]:
        super().check(hosts)
        if len(self.hosts) == 1:
            return [f"Downtime: the cache is down while {hosts[0]}, its only host, restarts."]
        if not self._primaries(hosts):
            return []
        return ["While a cache replica takes over, requests wait for a few seconds. Tasks get cache errors."]

    def require_spare(self, host: str) -> None:
        others = [name for name in self.hosts if name != host]
        if others and self._in_sync(self.hosts) == [host]:
            raise RefusedError(
                f"Only {host} has the cache's data. Down or not in sync: {listed(others)}.", hint=STATUS
            )

    def leave(self, host: str, report: Report) -> None:
        others = [name for name in self.hosts if name != host]
        if not others or not self._primaries([host]):
            return
        report("switching the cache over to a replica")
        replicas = self._in_sync(others)  # a dead one would delay every poll
        with self._caches.requests_held() as redirect:
            self._caches.work(host, self._stop, START_SECONDS)
            primaries = poll_until(
                partial(self._primaries, replicas), seconds=TAKEOVER_SECONDS, poll_seconds=0.1
            )
            if not primaries:
                self._caches.work(host, self._start, START_SECONDS)
                raise FailedError(f"No cache replica took over from {host}.", hint=STATUS)
            redirect(host, primaries[0])

    def rejoin(self, host: str, report: Report) -> None:
        self._caches.work(host, self._start, START_SECONDS)

    def wait_healthy(self, host: str) -> None:
        self._caches.wait_in_sync(host, START_SECONDS)

    def abandon(self, host: str, say: Callable[[str], None]) -> str:
        return f"Start its cache: {self._caches.command(host, f'sudo {self._start}')}"

    def _in_sync(self, hosts: Iterable[str]) -> list[str]:
        return [name for name, member in self._caches.members(hosts).items() if member.in_sync]

    def _primaries(self, hosts: Iterable[str]) -> list[str]:
        return [name for name, member in self._caches.members(hosts).items() if member.is_primary]


class CacheMembership(Membership):
    """Valkey has no member list: any host that follows the lease in etcd is a member."""

    group = "caches"

    def units(self) -> tuple[str, ...]:
        additional = self.survey.inventory.per_application[1:]
        own = (unit for view in additional for unit in application_units(self.tier.units, view.application))
        return (*super().units(), *own)

    def check_data(self, leaving: Collection[str]) -> None:
        super().check_data(leaving)
        staying = [node for node in self.survey.nodes_of(self.group) if node.host not in leaving]
        if not any(node.cache and node.cache.in_sync for node in staying):
            raise RefusedError(f"No other cache host has the data of {listed(leaving)}.", hint=STATUS)


def service(tier: LiveTier) -> Service:
    suffix = tier.inventory.suffix
    return CacheService(tier.hosts, Caches(*tier.access, suffix=suffix), suffix)
