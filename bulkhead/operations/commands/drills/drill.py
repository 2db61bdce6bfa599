"""Runs one drill: injects a fault into a load balancer under load, undoes it, and reports the client impact.

The fault is always undone: by this program, or by a timer on the host if the program dies. `bulkhead drill
heal` undoes anything that is left.
"""

from collections.abc import Iterable, Mapping
from functools import partial

from bulkhead.cluster import ledger
from bulkhead.config.inventory import Inventory, VirtualAddress
from bulkhead.config.problem import listed
from bulkhead.errors import CancelledError, Error, FailedError, RefusedError
from bulkhead.operations.commands.drills import budgets, page
from bulkhead.operations.commands.drills.faults import FAULTS, Fault
from bulkhead.operations.commands.drills.load import Load
from bulkhead.operations.commands.drills.page import Report
from bulkhead.operations.commands.drills.recording import Recording
from bulkhead.operations.commands.drills.recovery import back, bring_back, move_when_ready, require_healthy
from bulkhead.operations.commands.drills.scene import Scene
from bulkhead.operations.commands.drills.watch import AddressWatch
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.load_balancers import move
from bulkhead.operations.tiers.load_balancers.balancers import LoadBalancers
from bulkhead.operations.tiers.load_balancers.failover import known, plan
from bulkhead.operations.tiers.load_balancers.move import owners_of
from bulkhead.terminal import screen, signals

PLANNED = "lb.planned"
OVER_BUDGET = 5  # the exit code of `bulkhead status` for problems; the cluster still serves
# Load without a fault. Requests that fail at this stage would invalidate the measurement.
BASELINE_SECONDS = 5.0
AFTER_SECONDS = 5.0


class Drill:
    def __init__(
        self,
        inventory: Inventory,
        balancers: LoadBalancers,
        scene: Scene,
        name: str,
        rate: int,
        seconds: int,
        drain: int | None,  # drain deadline for moving the addresses back; None for the defaults
    ) -> None:
        self._inventory, self._balancers, self._scene = inventory, balancers, scene
        self._name, self._rate, self._seconds = name, rate, seconds
        self._drain = drain
        self._fault: Fault = FAULTS[name]
        self._addresses = inventory.virtual_addresses
        self._steps = screen.Steps(4 if name == PLANNED else 5)

    def run(self, limits: budgets.Budgets, *, yes: bool, dry_run: bool) -> int:
        """Returns the exit code: 0 within the budgets, OVER_BUDGET otherwise."""
        operation = Operation(self._inventory, f"drill {self._name}", yes, dry_run)
        before, struck = self._plan()
        for line in self._lines(before, struck, limits):
            operation.say(line)
        if not operation.confirm("Start the drill?"):
            return 0
        with (
            signals.as_interrupt(),
            operation.record(
                host=struck,
                rate=self._rate,
                duration_seconds=self._seconds,
                owners=dict(before),
            ) as record,
        ):
            try:
                report = self._report(self._act(before, struck, record), limits)
                page.save(
                    self._inventory, self._name, report.recording.fault_at, page.html(report), operation.say
                )
                measured = {line.name: line.measured for line in report.lines}
                record("judged", kept=report.kept, measured=measured)
                operation.say(str(report))
                if self._name != PLANNED:
                    self._restore_addresses(before, record)
                self._verify()
            except KeyboardInterrupt:
                raise CancelledError(
                    f"The drill was stopped, and the fault on {struck} was undone. The virtual IPs stay "
                    "where they are.",
                    hint="See the state: bulkhead status. Move them back: bulkhead lb.failback",
                ) from None
        verdict = "within its budgets" if report.kept else "over budget"
        operation.say(f"Drill {self._name}: {verdict}. The cluster is healthy, and every address is back.")
        return 0 if report.kept else OVER_BUDGET

    # --- plan ---

    def _plan(self) -> tuple[Mapping[str, str], str]:
        """Returns the owner of each address, and the load balancer to break. Raises RefusedError if the drill
        would be unsafe or meaningless."""
        if not self._scene.is_healthy():
            raise RefusedError(
                "The cluster is not healthy, so a drill would be unsafe and its results meaningless.",
                hint="Fix the problems first: bulkhead lb.invariants",
            )
        nodes = known(self._addresses, self._balancers)
        before = {address.name: owners_of(nodes, address)[0] for address in self._addresses}
        struck = target(self._addresses, before, list(nodes))
        # A peer that is not ready for a planned move would fail in an unplanned one.
        plan(self._addresses, self._balancers, partial(move.away, struck))
        self._scene.ready(self._fault, struck)
        return before, struck

    def _lines(self, before: Mapping[str, str], struck: str, limits: budgets.Budgets) -> list[str]:
        """The plan for the screen."""
        owned = listed(name for name, owner in before.items() if owner == struck)
        applicable = ", ".join(f"{name} {limits[name]:g}" for name in self._fault.budgets)
        return [
            f"{self._inventory.environment_name}: {struck} {self._fault.effect}, for {self._seconds} s. "
            f"Its addresses: {owned}.",
            f"After that, {self._fault.undone}. If this program dies, a timer undoes the fault.",
            f"Load: {self._load(before)}, until the end.",
            f"Budgets: {applicable}.",
        ]

    def _load(self, names: Iterable[str]) -> str:
        unreachable = self._scene.unasked()
        targets = listed(name for name in names if name not in unreachable)
        exception = (
            f"; {listed(unreachable)} is unreachable from here, so it gets no requests" if unreachable else ""
        )
        return f"{self._rate} requests/s over TLS on {targets}{exception}"

    # --- act ---

    def _act(self, before: Mapping[str, str], struck: str, record: ledger.Record) -> Recording:
        recording = Recording(
            addresses=self._addresses,
            balancers=tuple(host.name for host in self._inventory.hosts("load_balancers")),
            struck=struck,
            before=before,
            moments=("moved", "moved back") if self._name == PLANNED else ("fault", "healed"),
        )
        with self._scene.watch() as watch, self._scene.load(self._rate) as load:
            recording.started = self._scene.now()
            self._steps.step(f"baseline load, {BASELINE_SECONDS:g} s")
            self._scene.wait(BASELINE_SECONDS)
            require_responses(load, recording.balancers, watch)
            recording.fault_at = self._scene.now()
            try:
                self._inject(struck, record)
                self._scene.wait(self._seconds)
            finally:
                self._undo(struck, record)
                recording.healed_at = self._scene.now()
            if self._name == PLANNED:
                self._restore_addresses(before, record)
            self._scene.wait(AFTER_SECONDS)
            recording.finished = self._scene.now()
        recording.samples, recording.claims, recording.reached = load.samples, watch.claims, watch.reached
        recording.pauses = self._balancers.pauses
        return recording

    def _inject(self, struck: str, record: ledger.Record) -> None:
        self._steps.step(self._fault.effect, host=struck)
        # Recorded before the fault: if the drill dies, the ledger must show that a fault may remain.
        record("strikes", host=struck)
        if self._name == PLANNED:
            move_when_ready(self._addresses, self._balancers, partial(move.away, struck), record, self._drain)
        else:
            self._scene.inject(self._fault, struck, self._seconds)

    def _undo(self, struck: str, record: ledger.Record) -> None:
        if self._name == PLANNED:
            return
        try:
            with signals.undisturbed():
                self._steps.step(self._fault.undone, host=struck)
                self._scene.repair(self._fault, struck)
        except Error as error:
            raise FailedError(
                f"The fault on {struck} could not be undone: {error.message}",
                hint="Try again: bulkhead drill heal",
            ) from None
        record("healed", host=struck)

    def _restore_addresses(self, before: Mapping[str, str], record: ledger.Record) -> None:
        self._steps.step("move the addresses back")
        failure = "The addresses could not be moved back"
        bring_back(self._addresses, self._balancers, partial(back, before), record, self._drain, failure)

    # --- verify ---

    def _verify(self) -> None:
        self._steps.step("check the load balancers")
        require_healthy(
            self._scene,
            "The fault was undone, but the cluster is not healthy",
            "See the problems: bulkhead lb.invariants. Undo the fault again: bulkhead drill heal",
        )

    def _report(self, recording: Recording, limits: budgets.Budgets) -> Report:
        return Report(
            name=self._name,
            environment=self._inventory.environment_name,
            what=f"{recording.struck} {self._fault.effect}, for {self._seconds} s.",
            undone=self._fault.undone,
            load=f"Load: {self._load(recording.before)}.",
            recording=recording,
            lines=budgets.evaluate(recording, self._fault, limits),
        )


def target(addresses: tuple[VirtualAddress, ...], before: Mapping[str, str], hosts: list[str]) -> str:
    """The load balancer with the most addresses."""
    return max(hosts, key=lambda host: sum(before[address.name] == host for address in addresses))


def require_responses(load: Load, balancers: tuple[str, ...], watch: AddressWatch) -> None:
    """Raises RefusedError, before any fault, unless every kind of request gets a response and every load
    balancer reports its addresses."""
    require_baseline(load)
    silent = [host for host in balancers if host not in watch.reporting_hosts()]
    if silent:
        raise RefusedError(
            f"{listed(silent)} did not report its addresses. No fault was injected.",
            hint="See why: bulkhead status",
        )


def require_baseline(load: Load) -> None:
    """Raises RefusedError unless every kind of request has had a response, and none has failed."""
    if load.lost:
        raise RefusedError(
            f"{load.lost} of {load.requests} baseline requests failed before the fault: "
            f"{load.losses[0]}. No fault was injected.",
            hint="See why: bulkhead status. If a load balancer rate-limits this machine, use a lower --rate.",
        )
    responded = {(sample.kind, sample.address) for sample in list(load.samples)}
    missing = [f"{kind} on {address}" for kind, address in load.wanted() if (kind, address) not in responded]
    if missing:
        raise RefusedError(
            f"No response within {BASELINE_SECONDS:g} s to these requests: {listed(missing)}. No fault was "
            "injected.",
            hint="See why: bulkhead status. If this machine is too slow, use a lower --rate.",
        )
