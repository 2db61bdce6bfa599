"""`bulkhead filers.failover`: makes the other filer of a pair the primary."""

import time
from collections.abc import Mapping
from functools import partial

from bulkhead.cluster.connections import Connections
from bulkhead.config.filers import Pair, pairs_of
from bulkhead.errors import CancelledError, RefusedError, SettingsError
from bulkhead.node.filers.state import FilerState
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.service import STATUS
from bulkhead.operations.tiers.filer_pairs import Pairs
from bulkhead.terminal import screen


def operate(
    operation: Operation,
    connections: Connections,
    host: str | None = None,
    *,
    accept_data_loss: bool = False,
    without_lock: str | None = None,
) -> None:
    pair = _selected(pairs_of(operation.inventory.cluster.variables.get("volumes")), host)
    with operation.locked(connections, without=without_lock, may_go_without=True) as actions:
        pairs = Pairs(operation.inventory.cluster, connections, actions)
        states = pairs.states(pair.hosts)
        new = _successor(pair, states, host)
        old = pair.peer_of(new)
        if states[new].is_serving:
            pairs.wait_until_served(pair, new, operation.say)  # an interrupted run has not checked that
            operation.has_nothing_to_do(f"{new} is already the primary of {pair.volume}.")
            return
        pairs.claim(pair, new, dry_run=True, accept_data_loss=accept_data_loss)
        if not _confirm(operation, pair, new, states, accept_data_loss=accept_data_loss):
            return
        started = time.monotonic()
        _take_over(operation, pairs, pair, new, accept_data_loss=accept_data_loss)
    operation.say(f"{new} serves {pair.volume} ({time.monotonic() - started:.0f} s).")
    if not states[new].is_connected:
        operation.say(
            f"It has the only current copy until {old} is back. If {old} is lost: bulkhead host.replace {old}"
        )


def _confirm(
    operation: Operation, pair: Pair, new: str, states: Mapping[str, FilerState], *, accept_data_loss: bool
) -> bool:
    old = pair.peer_of(new)
    note = "" if old in states else ", which does not respond"
    operation.say(f"{new} takes over {pair.volume} from {old}{note}.")
    operation.say("Clients keep their mounts and locks, and wait until it serves.")
    if accept_data_loss:
        operation.say(f"Writes that only {old} has are LOST.")
    return operation.confirm("Fail over?", answer=new if accept_data_loss else "yes")


def _take_over(operation: Operation, pairs: Pairs, pair: Pair, new: str, *, accept_data_loss: bool) -> None:
    steps = screen.Steps(2)
    with operation.record(host=new, accept_data_loss=accept_data_loss) as record:
        try:
            steps.step(f"claim {pair.volume} in etcd", host=new)
            pairs.claim(pair, new, accept_data_loss=accept_data_loss)
            record("claimed", host=new)
            steps.step("mount it, start NFS and take the address", host=new)
            pairs.wait_until_served(pair, new, partial(steps.note, host=new))
        except KeyboardInterrupt:
            raise CancelledError(
                "Stopped (Ctrl-C). A failover that has started still completes.",
                hint="Check which host is the primary: bulkhead status",
            ) from None


def _selected(pairs: Mapping[str, Pair], host: str | None) -> Pair:
    if not pairs:
        raise SettingsError(
            "This environment has no pair of filers.",
            hint="A volume needs `peer` and `address`: docs/storage.md",
        )
    if host is None and len(set(pairs.values())) == 1:
        return next(iter(pairs.values()))
    if host is None or host not in pairs:
        raise SettingsError(
            f"{host!r} is not in a pair of filers." if host else "There are several pairs of filers.",
            hint=f"Name the filer that takes over: {' or '.join(pairs)}.",
        )
    return pairs[host]


def _successor(pair: Pair, states: Mapping[str, FilerState], host: str | None) -> str:
    standbys = [name for name, state in states.items() if not state.is_primary]
    if host is None and len(standbys) == len(pair.hosts):
        raise RefusedError(
            f"Neither {' nor '.join(standbys)} is the primary.",
            hint=f"Name the one that takes over, for example: bulkhead filers.failover {standbys[0]}",
        )
    if host is None and len(states) == len(pair.hosts) and not standbys:
        raise RefusedError("The former primary is still shutting down.", hint=STATUS)
    name = host or next(iter(standbys), None) or next(name for name in pair.hosts if name not in states)
    if name not in states:
        raise RefusedError(f"{name} cannot take over {pair.volume}: it does not respond.", hint=STATUS)
    return name
