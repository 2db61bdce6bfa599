"""How a load balancer leaves service and returns.

The one with the fewest addresses comes first, so that a mistake does the least harm. Afterwards, every
address returns to its owner in the inventory.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import cached_property, partial

from bulkhead.cluster.cloud import public_balancer
from bulkhead.cluster.waiting import retry_until
from bulkhead.config.inventory import VirtualAddress
from bulkhead.errors import Error, SettingsError
from bulkhead.operations.skeleton.machine import BOOT_POLL_SECONDS
from bulkhead.operations.skeleton.service import LiveTier, Report, Service
from bulkhead.operations.tiers.load_balancers import checks, move
from bulkhead.operations.tiers.load_balancers.balancers import (
    KEEPALIVED_STATE,
    LoadBalancers,
)
from bulkhead.operations.tiers.load_balancers.failover import Choose, drain_seconds, perform, plan
from bulkhead.operations.tiers.load_balancers.move import owners_of
from bulkhead.operations.tiers.load_balancers.own_addresses import (
    CHECK_HAPROXY,
    OwnAddresses,
    OwnAddressService,
)
from bulkhead.status.host_facts import HostFacts
lazy from bulkhead.cluster.aws import Aws

READY_SECONDS = 30.0


# Checked first: with an invalid configuration the old processes would stop and no new ones start.
CHECK = f"{CHECK_HAPROXY} && keepalived --config-test"


class LoadBalancerService(Service):
    def __init__(
        self,
        hosts: Iterable[str],
        addresses: tuple[VirtualAddress, ...],
        balancers: LoadBalancers,
        cloud: Callable[[], Aws | None],
        *,
        seconds: int | None = None,
        fixes: frozenset[str] = frozenset(),
    ) -> None:
        """`cloud` returns the cloud whose load balancer is in front of these. `seconds`: how long connections
        may take to finish. `fixes`: invariants that the work on a host restores."""
        super().__init__("load_balancers", hosts)
        self._addresses = addresses
        self._balancers = balancers
        self._find_cloud = cloud
        self._seconds = seconds
        self._fixes = fixes
        self._tolerated: checks.Tolerated = ()
        self._withdrawn: set[str] = set()

    @cached_property
    def _cloud(self) -> Aws | None:
        """Lazy, because it needs cloud credentials, which work on other tiers does not."""
        return self._find_cloud()

    def order(self) -> list[str]:
        return order(None, self._addresses, self._balancers.inspect())

    def check(self, hosts: Sequence[str]) -> list[str]:
        if len(self.hosts) == 1:
            return [f"Downtime: the site is down while {hosts[0]}, the only load balancer, restarts."]
        planned = plan(self._addresses, self._balancers, partial(move.away, hosts[-1]))
        # Every load balancer may receive addresses along the way, so all of them are in the scope.
        everyone = frozenset(planned.nodes)
        fixes = frozenset((invariant, host) for invariant in self._fixes for host in hosts)
        self._tolerated = checks.before(
            checks.Scope(everyone, everyone, fixes=fixes),
            self._addresses,
            planned.nodes,
            planned.states or self._balancers.hand_over_states(),
            self._balancers,
        )
        limits = {address.kind: drain_seconds(address, self._seconds) for address in self._addresses}
        waits = " and ".join(f"{limit} s on {kind} addresses" for kind, limit in limits.items() if limit)
        return [
            "Each load balancer first hands over its virtual IPs, which move back afterwards. "
            + (
                f"Its connections have up to {waits}, and are then closed."
                if waits
                else "Its connections are closed."
            ),
            *(
                ["It is also deregistered from the cloud's load balancer until it is back."]
                if self._cloud
                else []
            ),
        ]

    def require_spare(self, host: str) -> None:
        if len(self.hosts) > 1:
            plan(self._addresses, self._balancers, partial(move.away, host))

    def leave(self, host: str, report: Report) -> None:
        if len(self.hosts) == 1:
            return
        self._move(partial(move.away, host), report)
        if self._cloud:
            report.claim(self.group, ["cloud"])
            report("leaving the cloud's load balancer")
            self._withdrawn.add(host)
            self._cloud.withdraw(host)

    def rejoin(self, host: str, report: Report) -> None:
        """Waits until keepalived could take every address again."""
        retry_until(
            lambda: self._balancers.work(host, KEEPALIVED_STATE.command("--ready"), READY_SECONDS),
            seconds=READY_SECONDS,
            poll_seconds=BOOT_POLL_SECONDS,
        )
        if report.claims.get(self.group) and self._cloud:
            self._cloud.restore(host)
            self._withdrawn.discard(host)

    def after_upgrade(self, host: str) -> None:
        self._balancers.work(host, CHECK, 60)

    def abandon(self, host: str, say: Callable[[str], None]) -> str:
        if host in self._withdrawn and self._cloud:
            # Does not wait: the host may be broken, and the cloud's health checks keep clients away from it.
            try:
                self._cloud.restore(host, wait=False)
            except (Error, KeyboardInterrupt) as error:
                reason = error.message if isinstance(error, Error) else "Interrupted."
                outcome = (
                    f"may still be out of the cloud's load balancer. {reason}\n  Run: bulkhead cloud.apply"
                )
            else:
                outcome = (
                    "is in the cloud's load balancer again, and gets clients once its health checks pass."
                )
            with suppress(OSError):  # after SIGHUP there may be no terminal
                say(f"{host} {outcome}")
        return "Move the virtual IPs back: bulkhead lb.failback"

    def finish(self, report: Report) -> str:
        self._move(move.home, report)
        result = "Every virtual IP is back on its owner."
        checks.after(result, self._addresses, self._balancers, self._tolerated)
        return result

    def _move(self, choose: Choose, report: Report) -> None:
        planned = plan(self._addresses, self._balancers, choose)
        if planned.moves:
            perform(
                planned.moves,
                planned.states,
                self._balancers,
                report.record,
                seconds=self._seconds,
                say=report,
            )


def order(
    host: str | None, addresses: tuple[VirtualAddress, ...], nodes: Mapping[str, HostFacts]
) -> list[str]:
    """The load balancers to work on; those with the fewest addresses first."""
    if host is not None and host not in nodes:
        raise SettingsError(f"{host!r} is not a load balancer.", hint=f"Load balancers: {', '.join(nodes)}.")
    counts = {name: sum(name in owners_of(nodes, address) for address in addresses) for name in nodes}
    return [host] if host is not None else sorted(nodes, key=lambda name: counts[name])


def service(tier: LiveTier) -> Service:
    inventory, seconds = tier.inventory, tier.drain_seconds
    if inventory.serves_own_addresses:
        return OwnAddressService(inventory, OwnAddresses(*tier.access), seconds=seconds)
    balancers, cloud = LoadBalancers(*tier.access), partial(public_balancer, inventory)
    return LoadBalancerService(tier.hosts, inventory.virtual_addresses, balancers, cloud, seconds=seconds)
