"""Pairs of filers: which host serves, and whether the other could take over."""

from rich.console import RenderableType

from bulkhead.config.filers import PAIR_UNITS, Pair, paired_units, pairs_of
from bulkhead.node.filers.probe import filer_pair
from bulkhead.node.filers.state import DETACHED, PRIMARY, FilerState
from bulkhead.status.audit import UNKNOWN, Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.report import Filer
from bulkhead.status.tier import Request, TierStatus
from bulkhead.status.widgets import BAD, GOOD, columns, state_label

_FACT, _WATCH = "filer_pair", PAIR_UNITS[0]


def _request(request: Request) -> None:
    if request.host.name in pairs_of(request.inventory.cluster.variables.get("volumes")):
        request.parts.append(filer_pair)
        request.services = paired_units(request.services)


def _filers(audit: Audit) -> tuple[Filer, ...]:
    rows: list[Filer] = []
    for pair in dict.fromkeys(pairs_of(audit.inventory.cluster.variables.get("volumes")).values()):
        nodes = [node for node in audit.nodes("filers") if node.host in pair.hosts]
        if nodes and not pair.is_retired:
            _check(audit, pair, nodes)
        rows += [_row(pair, node) for node in nodes]
    return tuple(rows)


def _check(audit: Audit, pair: Pair, nodes: list[HostFacts]) -> None:
    states = {node.host: node.filer_pair for node in nodes if node.filer_pair}
    if primary := next((host for host, state in states.items() if state.is_serving), None):
        if not states[primary].in_sync:
            reason, hint = _why_not_replicated(audit, primary, pair.peer_of(primary), states[primary])
            audit.report(
                Code.filer_not_replicated, pair.volume, f"{pair.volume} has one current copy: {reason}", hint
            )
        return
    if len(states) == 1 and next(iter(states.values())).peer_role == PRIMARY:
        return  # the primary replicates, although it does not respond here
    if not states and audit.any_busy("filers", _FACT):
        return
    message = f"no filer serves {pair.volume}, so requests that use it wait"
    if frozen := [host for host, state in states.items() if state.is_suspended]:
        message += f". {frozen[0]} has lost its peer, and may not continue alone"
    candidates = [host for host, state in states.items() if state.has_usable_disk and not state.is_primary]
    if candidates:
        hint = f"bulkhead filers.failover {candidates[0]}"
    elif states:
        hint = audit.journal(next(iter(states)), _WATCH)
    elif reachable := [node.host for node in nodes if node.unreachable is None]:
        hint = audit.converge("filers", reachable[0] if len(reachable) == 1 else "")
    elif all(node.unreachable is not None for node in audit.facts.nodes.values()):
        return  # this machine may be offline
    else:
        hint = audit.bring_back(pair.hosts[0])
    audit.report(Code.filer_no_primary, pair.volume, message, hint)


def _why_not_replicated(audit: Audit, primary: str, standby: str, state: FilerState) -> tuple[str, str]:
    if state.disk in DETACHED:
        return f"the disk of {primary} has failed", f"bulkhead filers.failover {standby}"
    if state.peer_disk in DETACHED:
        return f"the disk of {standby} has failed", audit.on(standby, "sudo journalctl --dmesg --grep drbd")
    if state.is_connected:
        return f"{standby} is resynchronizing ({state.synced_percent or 0}%)", "bulkhead status"
    reason = f"{standby} is not connected to {primary}"
    if (node := audit.facts.nodes.get(standby)) and node.unreachable is None:
        return reason, audit.on(standby, "sudo journalctl --dmesg --grep drbd")
    return reason, audit.bring_back(standby)


def _row(pair: Pair, node: HostFacts) -> Filer:
    state = node.filer_pair
    if state is None:
        return Filer(node.host, pair.volume, UNKNOWN, "unreachable" if node.unreachable else "down", False)
    if state.is_primary and not state.is_serving:
        text = "frozen" if state.is_suspended else "not serving"
    elif state.disk in DETACHED:
        text = "disk failed"
    elif state.is_primary:
        text = f"serves {pair.address}"
    elif state.synced_percent is not None:
        text = f"resync {state.synced_percent}%"
    else:
        text = "in sync" if state.in_sync else "out of sync" if state.is_connected else "disconnected"
    is_healthy = state.is_serving and state.has_usable_disk if state.is_primary else state.in_sync
    return Filer(node.host, pair.volume, "primary" if state.is_primary else "standby", text, is_healthy)


def _table(rows: tuple[Filer, ...]) -> RenderableType:
    table = columns("", "volume", "role", "state")
    for row in rows:
        table.add_row(row.name, row.volume, row.role, state_label(row.state, GOOD if row.is_healthy else BAD))
    return table


STATUS = TierStatus(
    "filers",
    request=_request,
    parse=lambda response: {_FACT: response.parsed(_FACT, lambda data: FilerState(**data))},
    check=lambda audit: {"filers": _filers(audit)},
    sections=lambda view: [("FILER PAIRS", view.filers, _table(view.filers))],
)
