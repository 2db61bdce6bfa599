"""Compares the measurements of a drill with its budgets, the inventory's `drill_*` variables."""

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from bulkhead.config.environment import Environment
from bulkhead.config.inventory import Inventory
from bulkhead.config.schema import problems_with
from bulkhead.errors import SettingsError
from bulkhead.operations.commands.drills import recording as measured
from bulkhead.operations.commands.drills.faults import BROKEN, FAILED, GAP, OVERLAP, WAIT, Fault
from bulkhead.operations.commands.drills.recording import Recording

PREFIX = "drill_"
FIELDS = {name: field for name, field in Environment.model_fields.items() if name.startswith(PREFIX)}

Budgets = Mapping[str, float]


@dataclass(frozen=True)
class Measurement:
    """A measured value and its budget."""

    name: str  # the budget's variable
    what: str
    measured: float
    limit: float
    unit: str
    more: str = ""

    @property
    def kept(self) -> bool:
        return self.measured <= self.limit


def budgets_of(inventory: Inventory) -> Budgets:
    """Raises SettingsError if a budget is invalid."""
    values = {name: inventory.variables.get(name, field.default) for name, field in FIELDS.items()}
    problems = [
        problem
        for problem in problems_with(Environment, dict(values), "")
        if problem.where.startswith(PREFIX)
    ]
    if problems:
        lines = "".join(f"\n  {problem.where}: {problem.what}." for problem in problems)
        raise SettingsError(
            f"The inventory has invalid drill budgets ({inventory.sources}):{lines}",
            hint=problems[0].hint,
        )
    return values


def evaluate(recording: Recording, fault: Fault, budgets: Budgets) -> list[Measurement]:
    """The measurements that apply to this fault."""
    return [MEASURES[name](recording, fault, budgets[name]) for name in fault.budgets]


def _gap(recording: Recording, _fault: Fault, limit: float) -> Measurement:
    lengths = {address: end - start for address, (start, end) in measured.gaps(recording).items()}
    worst = max(lengths, key=lambda address: lengths[address], default="")
    name = next((vip.name for vip in recording.addresses if vip.address == worst), "no address got requests")
    resolution_ms = measured.resolution(recording, worst) * 1000
    return Measurement(
        GAP,
        "longest time without a response on a new connection",
        # If no address got a request, the gap is the full drill.
        round(lengths.get(worst, recording.finished - recording.fault_at) * 1000),
        limit,
        "ms",
        f"{name}; a request every {resolution_ms:.0f} ms",
    )


def _overlap(recording: Recording, _fault: Fault, limit: float) -> Measurement:
    lengths = {vip.name: measured.overlap(recording, vip.address) for vip in recording.addresses}
    worst = max(lengths, key=lambda name: lengths[name])
    milliseconds = round(lengths[worst] * 1000)
    return Measurement(
        OVERLAP,
        "split-brain (two owners of one address)",
        milliseconds,
        limit,
        "ms",
        worst if milliseconds else "",
    )


def _failed(recording: Recording, _fault: Fault, limit: float) -> Measurement:
    counts = measured.failed(recording)
    return Measurement(FAILED, "failed requests", sum(counts.values()), limit, "", by_kind(counts))


def _broken(recording: Recording, fault: Fault, limit: float) -> Measurement:
    # A load balancer that dies loses its connections, so only those of the others count.
    counts_all = FAILED in fault.budgets
    counts = measured.broken(recording, None if counts_all else recording.elsewhere())
    description = (
        "dropped connections"
        if counts_all
        else f"dropped connections on addresses that {recording.struck} did not own"
    )
    return Measurement(BROKEN, description, sum(counts.values()), limit, "", by_kind(counts))


def _wait(recording: Recording, _fault: Fault, limit: float) -> Measurement:
    paused = round(measured.longest_wait(recording, paused=True))
    return Measurement(
        WAIT,
        "longest wait for a new request",
        round(measured.longest_wait(recording)),
        limit,
        "ms",
        f"{paused} ms in the pauses for the internal VIP" if paused else "",
    )


def by_kind(counts: Counter[str]) -> str:
    return ", ".join(f"{count} {kind}" for kind, count in sorted(counts.items()))


MEASURES: Mapping[str, Callable[[Recording, Fault, float], Measurement]] = {
    GAP: _gap,
    OVERLAP: _overlap,
    FAILED: _failed,
    BROKEN: _broken,
    WAIT: _wait,
}
