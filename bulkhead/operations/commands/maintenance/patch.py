"""`bulkhead patch`: upgrades the packages of every tier, and reboots the hosts that need it."""

import shlex
import threading
import time
from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Probe
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.config.tiers import TIERS
from bulkhead.errors import (
    FATAL,
    Error,
    FailedError,
    PartialError,
    RefusedError,
    SettingsError,
    UnreachableError,
    UntrustedHostError,
)
from bulkhead.node.updates import Update
from bulkhead.operations.commands.maintenance.upgrade import upgrade_action
from bulkhead.operations.skeleton import machine
from bulkhead.operations.skeleton.containers import Nodes
from bulkhead.operations.skeleton.facade import Remote
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.rolling import (
    Entries,
    Plan,
    in_order,
    left_out,
    past_operations,
    roll,
    services_for,
)
from bulkhead.operations.skeleton.service import Report, Service
from bulkhead.operations.tiers import certificates
from bulkhead.operations.tiers.application import runs
from bulkhead.operations.tiers.catalog import services_of
from bulkhead.operations.tiers.load_balancers.failover import deadline

# Without the option, apt exits with 0 when no mirror responds, and the host would seem up to date.
REFRESH = f"{machine.UPDATE} --error-on=any"
# A lab's hosts share their cores. With apt running on all of them, Patroni fails its health checks.
LAB_REFRESHES_AT_ONCE = 2
SURVEY_SECONDS = 300.0
RESTART_SECONDS = 900.0
RESUME_SECONDS = 24 * 3600  # after this time, `--reboot` starts again from the first host


@dataclass(frozen=True)
class Request:
    target: str | None = None  # a group or host
    reboot: bool | None = None  # None: if the host needs it
    drain_deadline: str | None = None

    @classmethod
    def of(cls, target: str | None, *, reboot: bool, no_reboot: bool, drain_deadline: str | None) -> Request:
        if reboot and no_reboot:
            raise SettingsError("--reboot and --no-reboot are mutually exclusive.", hint="Pass at most one.")
        return cls(target, reboot if reboot or no_reboot else None, drain_deadline)

    @property
    def command(self) -> str:
        flags = {None: [], True: ["--reboot"], False: ["--no-reboot"]}[self.reboot]
        flags += ["--drain-deadline", self.drain_deadline] if self.drain_deadline else []
        return shlex.join(["bulkhead", "patch", *filter(None, [self.target]), *flags])


@dataclass(frozen=True)
class Needs:
    packages: tuple[Update, ...] = ()
    reboot: tuple[str, ...] = ()  # the reasons
    units: tuple[str, ...] = ()  # that run replaced code


class PatchedHosts(Remote):
    def survey(self, hosts: Sequence[str]) -> Mapping[str, Needs | Error]:
        """Refreshes the package lists in parallel, and returns what each host needs."""
        slots = threading.Semaphore(LAB_REFRESHES_AT_ONCE if Nodes.of(self._inventory) else len(hosts))

        def refreshed(host: str) -> Needs:
            with slots:
                machine.run_apt(host, self, REFRESH)
                return self.needs(host)

        return self._connections.map_hosts(
            [self._hosts[name] for name in hosts], lambda host: refreshed(host.name)
        )

    def needs(self, host: str) -> Needs:
        reported = Probe("updates").json(self._connections, self._hosts[host], seconds=SURVEY_SECONDS)
        packages = tuple(Update(**package) for package in reported["packages"])
        return Needs(packages, tuple(reported["reboot"]), tuple(reported["units"]))


def operate(operation: Operation, connections: Connections, request: Request) -> None:
    inventory, seconds = operation.inventory, deadline(request.drain_deadline)
    selected(inventory, request.target)
    with operation.locked(connections) as actions:
        if actions.lock and len(inventory.hosts("databases")) == 1:
            actions.lock.expect_outage()
        hosts = PatchedHosts(inventory, connections, actions)
        services = services_of(inventory, connections, actions, drain_seconds=seconds)
        fate = "is stopped if that host reboots, and a switchover closes its database connections"
        for line in runs.warnings(inventory, connections, fate):
            operation.say(line)
        run(operation, hosts, services, request, past_operations(inventory, connections))
        others = inventory.everyone.keys() - selected(inventory, request.target)
        if not operation.dry_run and not certificates.renew(inventory, connections, others, operation.say):
            raise FailedError(
                "The hosts are patched, but certificates that are due were not renewed.",
                hint="Fix the cause above, then run: bulkhead converge",
            )


def selected(inventory: Inventory, target: str | None) -> list[str]:
    """The hosts of a group, or one host, or all."""
    if target is None:
        return list(inventory.everyone)
    if target in inventory.everyone:
        return [target]
    if hosts := inventory.hosts(target):
        return [host.name for host in hosts]
    groups = [group for group in TIERS if inventory.hosts(group)]
    raise SettingsError(
        f"{target!r} is not a host of the inventory, nor a group with hosts ({inventory.sources}).",
        hint=f"Groups: {', '.join(groups)}. Hosts: {listed(inventory.everyone)}.",
    )


def run(
    operation: Operation,
    hosts: PatchedHosts,
    services: Sequence[Service],
    request: Request,
    past: Sequence[Entries],
) -> None:
    names = selected(operation.inventory, request.target)
    out = left_out(past, operation.inventory.everyone)
    operation.say(f"Refreshing the package lists of {listed(names)}.")
    needs, down = _survey(hosts, list(dict.fromkeys([*names, *out])), out)
    out = {host: claims for host, claims in out.items() if host not in down}
    rebooted = _rebooted_before(past) if request.reboot else []
    forced = {host for host in names if request.reboot and host not in rebooted}
    lines = {
        host: _line(needs[host], request, forced=host in forced)
        or ("finish its upgrade" if host in out else "")
        for host in names
        if host in needs
    }
    skipped = {host: f"it is down: {reason}" for host, reason in down.items()} | {
        host: reason
        for host in filter(lines.get, lines)
        for service in services_for(host, services)
        if (reason := service.why_manual(host))
    }
    lines = {host: line for host, line in lines.items() if host not in skipped}
    todo = {host: lines[host] for host in in_order([host for host in lines if lines[host]], services)}
    notes = [f"{host} is skipped: {reason}" for host, reason in skipped.items()]
    if current := [host for host in lines if not lines[host]]:
        notes.append(f"Nothing to do on {listed(current)}.")
    postponed = [host for host in current if needs[host].reboot]

    def activate(host: str, report: Report) -> None:
        current_needs = hosts.needs(host)
        if host in forced or (current_needs.reboot and request.reboot is None):
            report("rebooting" + (f": {'; '.join(current_needs.reboot)}" if current_needs.reboot else ""))
            machine.reboot(host, hosts)
            return
        if current_needs.reboot:
            postponed.append(host)
        if current_needs.units:
            report(f"restarting {listed(current_needs.units)}")
            hosts.work(
                host, shlex.join(["systemctl", "try-restart", "--", *current_needs.units]), RESTART_SECONDS
            )

    if todo or out:
        title = "These hosts leave service and are patched, one at a time"
        title += ". A host reboots if its upgrade needs it:" if request.reboot is None else ":"
        details = {"command": request.command, "reboot": request.reboot, "rebooted": rebooted}
        action = upgrade_action(hosts, services, activate, fetch=machine.DOWNLOAD)
        if not roll(operation, Plan(title, todo, action, services, notes, out, details)):
            return
    else:
        operation.has_nothing_to_do("\n".join(notes))
    if postponed:
        operation.say(
            f"A reboot is pending on {listed(postponed)}. Run `bulkhead patch` without --no-reboot."
        )
    if skipped and not operation.dry_run:
        reasons = "".join(f"\n  {host}: {reason}" for host, reason in skipped.items())
        raise PartialError(
            f"Some hosts were not patched:{reasons}", hint=f"Then run again: {request.command}"
        )


def _survey(
    hosts: PatchedHosts, names: Sequence[str], out: Container[str]
) -> tuple[dict[str, Needs], dict[str, str]]:
    """What each host needs, and why the others are down. Raises RefusedError if apt fails on a host."""
    needs, down = {}, {}
    for host, result in hosts.survey(names).items():
        if isinstance(result, FATAL):
            raise result
        if isinstance(result, Needs):
            needs[host] = result
        elif isinstance(result, UnreachableError) and not isinstance(result, UntrustedHostError):
            down[host] = result.reason
        elif host in out:  # its interrupted upgrade may still run, or needs the repair
            needs[host] = Needs()
        else:
            raise RefusedError(
                result.message, hint=result.hint or "Fix apt on that host. No package was changed."
            )
    return needs, down


def _line(needs: Needs, request: Request, *, forced: bool) -> str:
    """The host's line in the plan; empty if it has nothing to do."""
    parts = []
    if needs.packages:
        security = sum(package.security for package in needs.packages)
        names = listed(package.name for package in needs.packages)
        parts.append(f"upgrade {names}" + (f" (security updates: {security})" if security else ""))
    if forced or (needs.reboot and request.reboot is None):
        parts.append("reboot" + (f" ({'; '.join(needs.reboot)})" if needs.reboot else ""))
    elif needs.units:
        parts.append(f"restart {listed(needs.units)}")
    return "; ".join(parts)


def _rebooted_before(past: Sequence[Entries]) -> list[str]:
    """The hosts that an unfinished `patch --reboot` completed, if it was the last patch run and is recent."""
    runs = [entries for entries in past if entries[0]["operation"] == "patch"]
    if not runs or runs[-1][-1].get("result") == "done" or not runs[-1][0].get("reboot"):
        return []
    first = runs[-1][0]
    if time.time() - datetime.fromisoformat(first["at"]).timestamp() > RESUME_SECONDS:
        return []
    return [*first["rebooted"], *(entry["host"] for entry in runs[-1] if entry["event"] == "patched")]
