"""Checks that a load balancer can take over an address, before anything changes."""

from collections.abc import Callable, Mapping

from bulkhead.cluster.programs import Program
from bulkhead.config.inventory import VirtualAddress
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.operations.tiers.load_balancers.balancers import HOLD_DIRECTORY, HandOverState, LoadBalancers
from bulkhead.operations.tiers.load_balancers.move import Move, owners_of
from bulkhead.status.host_facts import HostFacts

# HAProxy writes logs and state files. If the disk fills up after the move, the only active load balancer
# stops.
LEAST_FREE = 0.05
LEAST_DAYS = 1
CONVERGE = "bulkhead converge load_balancers"

Command = Callable[[str, str], str]  # returns the SSH command line that runs a command on a host


def require_known(
    nodes: Mapping[str, HostFacts], addresses: tuple[VirtualAddress, ...], balancers: LoadBalancers
) -> None:
    """Raises RefusedError unless every load balancer reports its addresses, and each address has one
    owner."""
    for name, node in nodes.items():
        if node.unreachable is not None:
            raise RefusedError(
                f"{name} is unreachable ({node.unreachable.rstrip('.')}), so the owners of the virtual IPs "
                "are unknown.",
                hint=f"Bring it back first: {balancers.command(name, 'uptime')}",
            )
        if node.addresses is None:
            raise RefusedError(f"{name} does not report its addresses: {node.unknown.get('addresses', '')}")
    for address in addresses:
        owners = owners_of(nodes, address)
        if len(owners) != 1:
            ownership = f"{len(owners)} owners ({', '.join(owners)})" if owners else "no owner"
            raise RefusedError(
                f"{address.name} ({address.address}) has {ownership}. No virtual IP can move until it has "
                "exactly one.",
                hint="See why: bulkhead status",
            )


def require_ready(
    moves: list[Move],
    nodes: Mapping[str, HostFacts],
    states: Mapping[str, HandOverState],
    balancers: LoadBalancers,
) -> None:
    """Raises RefusedError for the first move that is not safe."""
    command = balancers.command
    for move in moves:
        _require_running(move, nodes, command)
        _require_hand_over(move, states)
        _require_same_configuration(move, states)
        _require_same_drains(move, nodes, command)
        _require_disk_space(move, states, command)
        _require_certificates(move, states)
        state = balancers.state(move.wanted, move.address.name)
        if state != "backup":
            raise _refusal(
                move,
                f"its keepalived is not ready: {state}",
                command(move.wanted, "sudo journalctl -u keepalived -n 50"),
            )


def _refusal(move: Move, reason: str, hint: str) -> RefusedError:
    return RefusedError(f"{move.wanted} cannot take over {move.address.name}: {reason}.", hint=hint)


def _require_running(move: Move, nodes: Mapping[str, HostFacts], command: Command) -> None:
    node, host = nodes[move.wanted], move.wanted
    keepalived = node.services.get("keepalived.service", "unknown")
    if not node.alive:
        raise _refusal(move, "its HAProxy does not respond", command(host, "sudo systemctl status haproxy"))
    if keepalived != "active":
        raise _refusal(
            move, f"its keepalived is {keepalived}", command(host, "sudo systemctl status keepalived")
        )
    if move.address.name in node.holds:
        raise _refusal(
            move,
            "an interrupted operation left a hold on this address",
            command(host, f"sudo rm {HOLD_DIRECTORY}/{move.address.name}"),
        )


def _require_hand_over(move: Move, states: Mapping[str, HandOverState]) -> None:
    for host in (move.wanted, move.owner):
        if missing := states[host].missing:
            raise _refusal(move, f"{host} cannot hand over connections: {missing[0]}", reinstall_hint(host))


def _require_same_configuration(move: Move, states: Mapping[str, HandOverState]) -> None:
    if files := differing_files(states[move.wanted], states[move.owner]):
        raise _refusal(
            move,
            f"its configuration differs from that of {move.owner}: {listed(files)}",
            f"Converge both: {CONVERGE}",
        )


def differing_files(one: HandOverState, other: HandOverState) -> list[str]:
    """The HAProxy configuration files that differ, or that only one of the two hosts has."""
    files = one.configuration.keys() | other.configuration.keys()
    return sorted(file for file in files if one.configuration.get(file) != other.configuration.get(file))


def drained(node: HostFacts) -> set[str]:
    """The servers that this load balancer has drained, as BACKEND/SERVER."""
    servers = node.haproxy.servers if node.haproxy is not None else ()
    return {f"{server.backend}/{server.name}" for server in servers if server.drained or server.maintenance}


def _require_same_drains(move: Move, nodes: Mapping[str, HostFacts], command: Command) -> None:
    for host in (move.wanted, move.owner):
        if nodes[host].haproxy is None:
            raise _refusal(
                move,
                f"the HAProxy of {host} does not report which servers are drained",
                command(host, "sudo journalctl -u haproxy -n 50"),
            )
    if differing := drained(nodes[move.wanted]) ^ drained(nodes[move.owner]):
        raise _refusal(
            move,
            f"its drained servers differ from those of {move.owner}: {listed(sorted(differing))}",
            mark_alike(move.wanted, move.owner, nodes, command),
        )


def _require_disk_space(move: Move, states: Mapping[str, HandOverState], command: Command) -> None:
    for path, free in states[move.wanted].free.items():
        if free < LEAST_FREE:
            raise _refusal(move, f"only {free:.0%} of {path} is free", command(move.wanted, f"df -h {path}"))


def _require_certificates(move: Move, states: Mapping[str, HandOverState]) -> None:
    for file, days in states[move.wanted].certificates.items():
        if days < LEAST_DAYS:
            raise _refusal(
                move,
                f"its certificate {file} has expired, or expires within {LEAST_DAYS} day",
                renew(move.wanted),
            )


# --- hints --------------------------------------------------------------------------------------------------


def reinstall_hint(host: str) -> str:
    return f"Reinstall the rules: {CONVERGE} --limit {host}"


def renew(host: str) -> str:
    return f"Renew it: {CONVERGE} --limit {host}"


def mark_alike(one: str, other: str, nodes: Mapping[str, HostFacts], command: Command) -> str:
    """The hint to undrain the first server that is drained on only one of the two load balancers."""
    server = min(drained(nodes[one]) ^ drained(nodes[other]))
    host = one if server in drained(nodes[one]) else other
    return "Undrain it there too: " + command(host, f"sudo {Program('haproxy-marks')} ready {server}")
