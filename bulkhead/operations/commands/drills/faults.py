"""The faults: what each does to a load balancer, how it is undone, and which budgets apply.

Most faults are a command on the host, which also starts a timer that undoes the fault if the controller does
not. In a lab, some faults are podman commands on the controller, and a background process is the timer.
"""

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
    effect: str  # what happens to the load balancer, for the screen and the report
    undone: str
    budgets: tuple[str, ...]
    injection: str = ""  # command on the host, as root; {drops_from} and {drops_to}: rules against its peers
    undo: str = ""  # command on the host; harmless without the fault
    in_lab: str = ""  # podman command that a lab uses instead


NEEDS_NO_CLIENT = (FAILED, BROKEN, OVERLAP)

FAULTS: Mapping[str, Fault] = {
    "lb.freeze": Fault(
        effect="is frozen while its kernel still responds",
        undone="its processes resume",
        budgets=(GAP, BROKEN, OVERLAP),
        injection=f"systemctl kill --signal=STOP {UNITS}",
        undo=f"systemctl kill --signal=CONT {UNITS} || :",
        in_lab="pause",
    ),
    "lb.kill-haproxy": Fault(
        effect="loses HAProxy (SIGKILL)",
        undone="HAProxy is started, unless systemd has restarted it",
        budgets=(GAP, BROKEN, OVERLAP),
        injection="systemctl kill --signal=KILL haproxy",
        undo="systemctl is-active --quiet haproxy || { systemctl reset-failed haproxy || :; "
        "systemctl start haproxy; }",
    ),
    "lb.partition": Fault(
        effect="is partitioned from the other load balancers",
        undone="the rules that drop their packets are removed",
        budgets=NEEDS_NO_CLIENT,
        injection=f"""nft --file - <<'RULES'
table {TABLE} {{
  chain hears {{ type filter hook input priority -310; {{drops_from}} }}
  chain says {{ type filter hook output priority -310; {{drops_to}} }}
}}
RULES""",
        undo=f"nft add table {TABLE}; nft delete table {TABLE}",
    ),
    "lb.power-off": Fault(
        effect="loses power",
        undone="it boots again",
        budgets=(GAP, BROKEN, OVERLAP),
        # Like a power cut followed by a reboot: nothing is synced, and no process exits cleanly. The sleep
        # lets the command return first; otherwise its caller would wait for a dead host.
        injection="systemd-run --quiet --collect sh -c 'sleep 0.2; echo b > /proc/sysrq-trigger'",
        in_lab="kill",
    ),
    "lb.planned": Fault(
        effect="hands over its addresses to the next load balancer, as with `bulkhead lb.failover`",
        undone="they move back, as with `bulkhead lb.failback`",
        budgets=(*NEEDS_NO_CLIENT, WAIT),
    ),
}


def inject_command(fault: Fault, peers: Sequence[str], seconds: int) -> str:
    """The command that starts the timer that undoes the fault, and then injects the fault."""
    drops = {
        placeholder: " ".join(f"{'ip6' if ':' in peer else 'ip'} {field} {peer} drop;" for peer in peers)
        for placeholder, field in (("{drops_from}", "saddr"), ("{drops_to}", "daddr"))
    }
    command = fault.injection
    for placeholder, rules in drops.items():
        command = command.replace(placeholder, rules)
    if not fault.undo:
        return command
    return (
        f"set -e\nsystemctl stop {TIMER}.timer {TIMER}.service 2>/dev/null || :\n"
        f"systemd-run --quiet --collect --unit={TIMER} --on-active={seconds}s "
        f"--timer-property=AccuracySec=100ms sh -c {shlex.quote(fault.undo)}\n{command}"
    )


def undo() -> str:
    """The command that undoes every fault on a host, and stops the timer."""
    commands = [fault.undo for fault in FAULTS.values() if fault.undo]
    return "\n".join(["set -e", *commands, f"systemctl stop {TIMER}.timer 2>/dev/null || :"])
