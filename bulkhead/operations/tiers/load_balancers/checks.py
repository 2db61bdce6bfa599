"""Checks the load balancers' invariants before and after an operation.

A violation blocks the operation, unless the operation fixes it or does not use that load balancer. Without
these exceptions, the operations could not repair a degraded pair.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import partial

from bulkhead.config.inventory import VirtualAddress
from bulkhead.errors import CancelledError, Error, FailedError, RefusedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.tiers.load_balancers import invariants
from bulkhead.operations.tiers.load_balancers.balancers import HandOverState, LoadBalancers
from bulkhead.operations.tiers.load_balancers.invariants import REACHED, InvariantReport, Violation
from bulkhead.operations.tiers.load_balancers.move import Move
from bulkhead.status.host_facts import HostFacts
from bulkhead.terminal import screen

# Hosts that missed the gratuitous ARP of a move get another one a second later.
HOLDS_SECONDS = 10.0
HOLDS_POLL_SECONDS = 1.0

Tolerated = Collection[tuple[str, frozenset[str]]]  # an invariant, and the load balancers that violate it


@dataclass(frozen=True)
class Scope:
    """What an operation uses and what it fixes."""

    gives: frozenset[str]  # load balancers that give up addresses
    takes: frozenset[str]  # load balancers that receive addresses
    moves: frozenset[tuple[str, str]] = frozenset()  # an address's name, and its owner after the operation
    # An invariant, and the load balancer on which the operation restores it.
    fixes: frozenset[tuple[str, str]] = frozenset()

    @classmethod
    def of(cls, moves: Collection[Move]) -> Scope:
        return cls(
            gives=frozenset(move.owner for move in moves),
            takes=frozenset(move.wanted for move in moves),
            moves=frozenset((move.address.name, move.wanted) for move in moves),
        )

    def mended(self, invariant: str, one: Violation) -> bool:
        """Whether the operation fixes the violation."""
        places = {(invariant, host) for host in one.hosts}
        return one.right_when in self.moves or (bool(places) and places <= self.fixes)

    def apart(self, one: Violation) -> bool:
        """Whether the operation avoids the affected load balancers."""
        used = self.takes if one.of_takers else self.takes | self.gives
        return bool(one.hosts) and not one.hosts <= used


def before(
    rests: Scope,
    addresses: tuple[VirtualAddress, ...],
    nodes: Mapping[str, HostFacts],
    states: Mapping[str, HandOverState],
    balancers: LoadBalancers,
) -> Tolerated:
    """Raises RefusedError for a violation that blocks the operation. Prints the other violations, and returns
    those that the operation does not fix."""
    report = poll_until(
        lambda: invariants.evaluate(addresses, nodes, states, balancers),
        # A host may not have learned of an address's last move yet. Other violations do not clear with time.
        lambda report: not any(not violation.hosts for violation in _blocking(report, rests)),
        seconds=HOLDS_SECONDS,
        poll_seconds=HOLDS_POLL_SECONDS,
    )
    if blocking := list(_blocking(report, rests)):
        raise RefusedError(
            f"Fix these problems first:{_lines(blocking)}",
            hint="\n  ".join(dict.fromkeys(violation.hint for violation in blocking)),
        )
    output = screen.console()
    tolerated = set()
    for invariant, violation in _violations(report):
        fixed = rests.mended(invariant, violation)
        effect = "this operation fixes it" if fixed else "this operation is not affected"
        output.print(f"!! {violation.message}: {effect}", markup=False, soft_wrap=True)
        if not fixed:
            tolerated.add((invariant, violation.hosts))
    return tolerated


def after(
    done: str, addresses: tuple[VirtualAddress, ...], balancers: LoadBalancers, apart: Tolerated
) -> None:
    """Waits until every invariant holds, except those violated before. `done` describes what was changed."""
    try:
        report = poll_until(
            partial(_inspect, addresses, balancers),
            lambda report: not _new(report, apart),
            seconds=HOLDS_SECONDS,
            poll_seconds=HOLDS_POLL_SECONDS,
        )
    except KeyboardInterrupt:
        raise CancelledError(
            f"Stopped (Ctrl-C) during the final checks. {done}", hint="Check again: bulkhead lb.invariants"
        ) from None
    if violations := _new(report, apart):
        hints = dict.fromkeys(violation.hint for violation in violations if violation.hint)
        raise FailedError(
            f"{done} But there are new problems:{_lines(violations)}",
            hint="\n  ".join([*hints, "Check again: bulkhead lb.invariants"]),
        )
    screen.console().print("All load balancer checks passed.")


def _inspect(addresses: tuple[VirtualAddress, ...], balancers: LoadBalancers) -> InvariantReport:
    try:
        return invariants.check_all(addresses, balancers)
    except Error as error:
        return InvariantReport({REACHED: [Violation(error.message, error.hint)]}, 0, 0)


def _blocking(report: InvariantReport, scope: Scope) -> Iterator[Violation]:
    for invariant, violation in _violations(report):
        if not scope.mended(invariant, violation) and not scope.apart(violation):
            yield violation


def _new(report: InvariantReport, tolerated: Tolerated) -> list[Violation]:
    return [
        violation
        for invariant, violation in _violations(report)
        if (invariant, violation.hosts) not in tolerated
    ]


def _violations(report: InvariantReport) -> Iterator[tuple[str, Violation]]:
    for invariant, violations in report.broken.items():
        for violation in violations:
            yield invariant, violation


def _lines(violations: Collection[Violation]) -> str:
    return "".join(f"\n  {violation.message}" for violation in violations)
