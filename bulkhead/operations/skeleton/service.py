"""The interface between a tier and the rolling runner: when a host can be spared, and how it leaves and
returns."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace

from bulkhead.cluster import ledger
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.waiting import retry_until
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.config.tiers import Tier
from bulkhead.errors import FATAL, FailedError, HostError, RefusedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.facade import Remote

STATUS = "See the problem: bulkhead status"
START_SECONDS = 180.0
POLL_SECONDS = 1.0
DRAINING = "draining"  # recorded in the ledger before the host leaves service

type Access = tuple[Inventory, Connections, Actions]  # the arguments of Remote


@dataclass
class Report:
    """The progress of the work on one host. Calling it prints a line."""

    host: str
    note: Callable[[str], None]
    record: ledger.Record
    # What this operation has drained, by tier. An operator's own drains are not listed, and remain.
    claims: dict[str, list[str]] = field(default_factory=dict)

    def __call__(self, line: str) -> None:
        self.note(line)

    def claim(self, group: str, parts: Iterable[str]) -> None:
        """Call this before the drain, so that a later run knows what to undo after an interruption."""
        self.claims[group] = list(parts)
        self.record(DRAINING, host=self.host, claims=self.claims)


class Service:
    """One tier of a running cluster. The defaults suit a tier whose hosts can restart at any time."""

    def __init__(self, group: str, hosts: Iterable[str]) -> None:
        self.group = group
        self.hosts = list(hosts)

    def order(self) -> list[str]:
        """All hosts. The one whose loss costs most, such as a primary, comes last."""
        return self.hosts

    def why_manual(self, host: str) -> str:
        """Why the host can only be taken out of service manually; empty if an operation can do it."""
        return ""

    def check(self, hosts: Sequence[str]) -> list[str]:
        """Raises RefusedError unless each host can leave in turn. Returns what clients will notice."""
        for host in hosts:
            self.require_spare(host)
        return []

    def require_spare(self, host: str) -> None:
        """Raises RefusedError if the host must not leave now, counting the hosts that are out already. A tier
        that is too small to spare any host does not refuse: `check` announces the downtime."""

    def leave(self, host: str, report: Report) -> None:
        """Moves the host's work to the others."""

    def rejoin(self, host: str, report: Report) -> None:
        """Undoes `leave`, even if that was interrupted."""

    def wait_healthy(self, host: str) -> None:
        """Waits until the host serves and the tier can spare another one. Raises FailedError."""

    def before_upgrade(self, host: str) -> None:
        """Raises an Error if the host must not get the packages that apt offers."""

    def after_upgrade(self, host: str) -> None:
        """Raises an Error if the services must not restart with the new packages."""

    def abandon(self, host: str, say: Callable[[str], None]) -> str:
        """Called when the operation stops before the host is back. Returns a hint for recovering it."""
        return ""

    def finish(self, report: Report) -> str:
        """Called after the last host. Returns a sentence for the result."""
        return ""


class UnitService(Service):
    """A tier without a drain. It is healthy if its units run."""

    def __init__(self, tier: Tier, hosts: Iterable[str], machines: Remote, notice: str = "") -> None:
        super().__init__(tier.group, hosts)
        self._tier = tier
        self._machines = machines
        self._notice = notice

    def check(self, hosts: Sequence[str]) -> list[str]:
        return super().check(hosts) + ([self._notice] if self._notice else [])

    def require_spare(self, host: str) -> None:
        if not self._tier.majority:
            return
        down = [name for name in self.hosts if name != host and not self._runs(name)]
        if down and len(down) + 1 > (len(self.hosts) - 1) // 2:
            raise RefusedError(
                f"Without {host}, the {self.group} have no majority. Already down: {listed(down)}.",
                hint=STATUS,
            )

    def wait_healthy(self, host: str) -> None:
        if not poll_until(lambda: self._runs(host), seconds=START_SECONDS, poll_seconds=POLL_SECONDS):
            raise FailedError(
                f"{listed(self._tier.units)} did not start on {host} within {START_SECONDS:g} s.", hint=STATUS
            )

    def _runs(self, host: str) -> bool:
        try:
            for unit in self._tier.units:
                self._machines.work(host, f"systemctl is-active {unit}", 10)
        except FATAL:
            raise
        except HostError:
            return False
        return True


def wait_until_passes(gate: Callable[[], object], host: str, seconds: float) -> None:
    """Waits until the gate raises no RefusedError, and raises FailedError at the deadline."""
    try:
        retry_until(gate, seconds=seconds, poll_seconds=POLL_SECONDS)
    except RefusedError as error:
        raise FailedError(
            f"{host} is still unhealthy after {seconds:g} s: {error.message}", hint=error.hint
        ) from None


@dataclass(frozen=True)
class LiveTier:
    """A tier's hosts in a running cluster, from which the tier creates its Service."""

    record: Tier
    hosts: list[str]
    access: Access
    drain_seconds: int | None  # the operator's limit for a load balancer's connections

    @property
    def inventory(self) -> Inventory:
        return self.access[0]

    def per_application(self) -> list[LiveTier]:
        """The tier as each application sees it that uses it."""
        users = (own for own in self.inventory.per_application if own.hosts(self.record.group))
        return [replace(self, access=(own, *self.access[1:])) for own in users]

    def without_drain(self, notice: str = "") -> Service:
        """`notice`: the impact of a restart on clients."""
        return UnitService(self.record, self.hosts, Remote(*self.access), notice)
