"""Moves one virtual IP while its old owner continues to serve established connections.

The order of the steps avoids packet loss. First the new owner forwards unknown connections, and the old owner
keeps the address for its established ones. Only then does the address move. The old owner responds until the
new one announces the address. Each rule has a time limit on its host, so an interrupted move needs no
cleanup.
"""

import math
import time
from collections.abc import Callable, Mapping
from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial

from bulkhead.errors import FATAL, Error, FailedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.tiers.load_balancers.balancers import HandOverState, LoadBalancers, OpenConnections
from bulkhead.operations.tiers.load_balancers.move import Move
from bulkhead.terminal import signals

# A move takes well under a second. During that time, the address may have no owner.
MOVE_SECONDS = 3.0
SETTLE_SECONDS = 10.0
RESPONSE_SECONDS = 5.0
POLL_SECONDS = 0.1
DRAIN_POLL_SECONDS = 1.0
PAUSE_SECONDS = 2.5  # one poll, and the pause itself
# A cloud takes a few seconds to route an address to its new owner, and longer when it throttles API calls.
CLOUD_SECONDS, CLOUD_POLL_SECONDS = 60, 0.5


@dataclass(frozen=True)
class CutConnections:
    """The old owner's connections at the deadline, by port. `cut` is None if the host did not respond."""

    one: Move
    cut: Mapping[str, int] | None
    early: bool = False  # before the deadline, because no long transaction was running


def move(
    one: Move,
    states: Mapping[str, HandOverState],
    everyone: list[str],
    balancers: LoadBalancers,
    *,
    seconds: int,
) -> float:
    """Moves one address. Returns an upper bound on the time in which no load balancer announced it.
    `seconds`: how long the old owner continues to serve its connections."""
    name, address = one.address.name, one.address.address
    if one.address.in_cloud:
        # A cloud routes to one host only. The old owner serves the address until the route has changed.
        seconds = CLOUD_SECONDS
    else:
        balancers.carry(one.wanted, address, one.owner, seconds)
    balancers.keep(one.owner, address, seconds)
    bystanders = [host for host in everyone if host not in (one.wanted, one.owner)]
    try:
        if bystanders:
            balancers.hold(name, bystanders)
        started = time.monotonic()
        balancers.hold(name, [one.owner])
        arrived = poll_until(
            lambda: balancers.owners(address) == [one.wanted],
            seconds=MOVE_SECONDS,
            poll_seconds=POLL_SECONDS,
        )
        elapsed = time.monotonic() - started
    finally:
        # A second Ctrl-C must not leave a hold on a load balancer.
        with signals.undisturbed():
            balancers.release(name, [*bystanders, one.owner])
    if not arrived:
        owners = poll_until(
            lambda: balancers.owners(address),
            lambda owners: len(owners) == 1,
            seconds=SETTLE_SECONDS,
            poll_seconds=POLL_SECONDS,
        )
        if one.wanted not in owners:
            balancers.end(one.wanted, address)
            balancers.drop(one.owner, address)
        raise FailedError(
            f"{name} did not move to {one.wanted} within {MOVE_SECONDS:g} s. "
            f"It is on {', '.join(owners) or 'no load balancer'}, and all holds were removed.",
            hint=balancers.command(one.wanted, "sudo journalctl -u keepalived -n 50"),
        )
    if one.address.in_cloud:
        _wait_for_cloud(one, balancers)
        elapsed = time.monotonic() - started
    # An earlier move in the other direction may still be draining. Its connections belong to the new owner,
    # which has the address again, so nothing needs to be forwarded any more.
    earlier = states[one.owner].carried.get(address)
    if earlier is not None and earlier.to == balancers.own(one.wanted, address):
        balancers.end(one.owner, address)
    if address in states[one.wanted].kept:
        balancers.drop(one.wanted, address)
    return elapsed


def _wait_for_cloud(one: Move, balancers: LoadBalancers) -> None:
    if not poll_until(
        lambda: balancers.in_place(one.wanted, one.address.name),
        seconds=CLOUD_SECONDS,
        poll_seconds=CLOUD_POLL_SECONDS,
    ):
        raise FailedError(
            f"{one.address.name} is on {one.wanted}, but the cloud did not route it there within "
            f"{CLOUD_SECONDS} s.",
            hint=balancers.command(one.wanted, "sudo journalctl -u bulkhead-cloud-addresses -n 50"),
        )


def verify(one: Move, balancers: LoadBalancers) -> str:
    """Checks that the address has one owner and responds. Returns a suffix for the progress line."""
    owners = balancers.owners(one.address.address)
    if owners != [one.wanted]:
        raise FailedError(
            f"{one.address.name} did not stay on {one.wanted}: it is on "
            f"{', '.join(owners) or 'no load balancer'}.",
            hint="See why: bulkhead status",
        )
    if one.address.kind != "public":
        return ""
    response = poll_until(
        lambda: balancers.check_address(one.address),
        # Any status will do: before the first release, the load balancer returns 503.
        lambda response: response.code is not None,
        seconds=RESPONSE_SECONDS,
        poll_seconds=POLL_SECONDS,
    )
    if response.code is None:
        raise FailedError(
            f"{one.address.name} is on {one.wanted}, but does not respond: {response.problem}.",
            hint="See why: bulkhead status",
        )
    return f", HTTP {response.code} in {response.milliseconds} ms"


def finish(
    moves: Mapping[str, tuple[Move, float]],
    states: Mapping[str, HandOverState],
    balancers: LoadBalancers,
    say: Callable[[str], None],
    *,
    patient: bool = True,
) -> list[CutConnections]:
    """Waits for the old owners' connections, up to each address's deadline (the number in `moves`), then
    removes the handover rules. An old owner that briefly does not respond still serves, so the wait
    continues. Pooled connections on an internal address never finish: unless `patient`, they are closed as
    soon as no long transaction is running."""
    open_moves = {name: move for name, (move, _) in moves.items()}
    results: list[CutConnections] = []
    reloaded: set[str] = set()
    unresponsive: set[str] = set()
    reported = ""

    def poll_connections() -> Mapping[str, OpenConnections]:
        """The connections of the old owners that respond."""
        results_by_host = balancers.connections(sorted({move.owner for move in open_moves.values()}))
        for host, result in results_by_host.items():
            if not isinstance(result, Error):
                unresponsive.discard(host)
            elif host not in unresponsive:
                unresponsive.add(host)
                say(f"{host} did not report its connections; retrying: {result.message}")
        return {host: result for host, result in results_by_host.items() if not isinstance(result, Error)}

    def all_drained() -> bool:
        nonlocal reported
        connections = poll_connections()
        counts = []
        for name, move in list(open_moves.items()):
            responded = move.owner in connections
            ports = connections[move.owner].get(move.address.address, {}) if responded else None
            seconds = moves[name][1] - time.monotonic()
            pooled = bool(ports) and move.address.kind == "internal" and not move.address.in_cloud
            early = pooled and not patient and not balancers.has_long_transactions()
            # The old owner closes them itself at the deadline, so requests have to pause before that.
            if ports != {} and seconds > (PAUSE_SECONDS if pooled else 0) and not early:
                if ports and move.owner not in reloaded and _must_reload(move, seconds, states[move.owner]):
                    reloaded.add(move.owner)
                    _reload(move.owner, balancers, say)
                if ports:
                    counts.append(f"{move.address.name} {sum(ports.values())}")
                continue
            with balancers.requests_paused() if pooled else nullcontext():
                # The old owner first: its clients see the close while their packets still reach it.
                _remove(partial(balancers.drop, move.owner, move.address.address), say)
                _remove(partial(balancers.end, move.wanted, move.address.address), say)
            del open_moves[name]
            results.append(CutConnections(move, ports, early))
        summary = ", ".join(counts)
        if summary and summary != reported:
            say(f"connections still on the old owner: {summary}")
            reported = summary
        return not open_moves

    # No limit here: `all_drained` is true after the last deadline.
    poll_until(all_drained, seconds=math.inf, poll_seconds=DRAIN_POLL_SECONDS)
    return results


def _remove(remove_rule: Callable[[], None], say: Callable[[str], None]) -> None:
    """Reports an error instead of raising it, because other addresses are still draining."""
    try:
        remove_rule()
    except FATAL:
        raise
    except Error as error:
        say(f"{error.message}: the handover rule expires at its time limit")


def _must_reload(move: Move, seconds: float, owner: HandOverState) -> bool:
    """A busy keep-alive connection stays open until HAProxy closes it, which a reload does. But the old
    process closes all its connections `worker_seconds` after the reload, which must not be before the
    deadline."""
    return move.address.kind == "public" and seconds <= owner.worker_seconds


def _reload(owner: str, balancers: LoadBalancers, say: Callable[[str], None]) -> None:
    """Reports an error instead of raising it. Busy connections are then closed at the deadline."""
    try:
        balancers.close_keep_alive(owner)
    except FATAL:
        raise
    except Error as error:
        say(f"{owner} could not ask its clients to reconnect: {error.message}")
