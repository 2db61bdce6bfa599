"""The faults: what each does to a load balancer, how it is undone, and which budgets apply.

Most faults are a command on the node, which also starts a timer that undoes it if the controller does not.
Some faults of a lab are podman commands on this machine; there a background process is the timer.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

UNITS = "keepalived haproxy bulkhead-address-guard"
TABLE = "inet bulkhead_drill"
TIMER = "bulkhead-drill"

# Budgets, by the names of their variables.
GAP, OVERLAP, FAILED, BROKEN, WAIT = (
    "drill_gap_ms",
    "drill_overlap_ms",
    "drill_failed",
    "drill_broken",
    "drill_wait_ms",
)


@dataclass(frozen=True)
class Fault:
    does: str  # what happens to the load balancer, for the screen and the report
    undone: str
    budgets: tuple[str, ...]
    strike: str = ""  # command on the node, as root; {drops_from} and {drops_to}: rules against its peers
    undo: str = ""  # command on the node; harmless without the fault
    in_lab: str = ""  # podman command that a lab uses instead


NEEDS_NO_CLIENT = (FAILED, BROKEN, OVERLAP)

FAULTS: Mapping[str, Fault] = {
    "lb.freeze": Fault(
        does="is frozen, while its kernel still answers",
        undone="its processes continue",
        budgets=(GAP, BROKEN, OVERLAP),
        strike=f"systemctl kill --signal=STOP {UNITS}",
        undo=f"systemctl kill --signal=CONT {UNITS} || :",
        in_lab="pause",
    ),
    "lb.kill-haproxy": Fault(
        does="loses HAProxy (SIGKILL)",
        undone="HAProxy is started, unless systemd has done so",
        budgets=(GAP, BROKEN, OVERLAP),
        strike="systemctl kill --signal=KILL haproxy",
        undo="systemctl is-active --quiet haproxy || { systemctl reset-failed haproxy || :; "
        "systemctl start haproxy; }",
    ),
    "lb.partition": Fault(
        does="is cut off from the other load balancers",
        undone="the rules that drop their packets are removed",
        budgets=NEEDS_NO_CLIENT,
        strike=f"""nft --file - <<'RULES'
table {TABLE} {{
  chain hears {{ type filter hook input priority -310; {{drops_from}} }}
  chain says {{ type filter hook output priority -310; {{drops_to}} }}
}}
RULES""",
        undo=f"nft add table {TABLE}; nft delete table {TABLE}",
    ),
    "lb.power-off": Fault(
        does="loses power",
        undone="it is started, or boots by itself",
        budgets=(GAP, BROKEN, OVERLAP),
        # Like a power cut, after which the machine boots again: no data is written, no process ends. The
        # sleep lets the command return first; its caller would wait for a dead host otherwise.
        strike="systemd-run --quiet --collect sh -c 'sleep 0.2; echo b > /proc/sysrq-trigger'",
        in_lab="kill",
    ),
    "lb.planned": Fault(
        does="gives its addresses to the next one, as with `bulkhead lb.failover`",
        undone="they return, as with `bulkhead lb.failback`",
        budgets=(*NEEDS_NO_CLIENT, WAIT),
    ),
}


def strike(fault: Fault, peers: Sequence[str], seconds: int) -> str:
    """The command for the node: it starts the timer that undoes the fault, then makes the fault."""
    drops = {
        word: " ".join(f"{'ip6' if ':' in peer else 'ip'} {field} {peer} drop;" for peer in peers)
        for word, field in (("{drops_from}", "saddr"), ("{drops_to}", "daddr"))
    }
    command = fault.strike
    for word, rules in drops.items():
        command = command.replace(word, rules)
    if not fault.undo:
        return command
    return (
        f"set -e\nsystemctl stop {TIMER}.timer {TIMER}.service 2>/dev/null || :\n"
        f"systemd-run --quiet --collect --unit={TIMER} --on-active={seconds}s "
        f"--timer-property=AccuracySec=100ms sh -c {shlex.quote(fault.undo)}\n{command}"
    )


def undo() -> str:
    """The command that undoes every fault on a node, and stops the timer."""
    commands = [fault.undo for fault in FAULTS.values() if fault.undo]
    return "\n".join(["set -e", *commands, f"systemctl stop {TIMER}.timer 2>/dev/null || :"])
