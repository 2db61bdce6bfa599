"""`bulkhead drill acceptance`: reboots each host under load, then tests a notification and a restore."""

import math
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from bulkhead.cluster import ledger
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.monitors import monitors_of
from bulkhead.config.inventory import Inventory
from bulkhead.config.monitoring import HEARTBEAT, RECEIVERS
from bulkhead.errors import FATAL, CancelledError, FailedError, RefusedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.commands.drills import page
from bulkhead.operations.commands.drills.drill import (
    AFTER_SECONDS,
    BASELINE_SECONDS,
    OVER_BUDGET,
    require_baseline,
)
from bulkhead.operations.commands.drills.load import NEW, Client, Load
from bulkhead.operations.commands.drills.recovery import HEAL, HEALTHY_POLL_SECONDS
from bulkhead.operations.commands.drills.verdict import (
    Check,
    Outcome,
    Reboot,
    Results,
    address_lost_with,
    judge_reboot,
    judge_requests,
)
from bulkhead.operations.skeleton import machine, rolling
from bulkhead.operations.skeleton.facade import Remote
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.service import Report, Service
from bulkhead.operations.skeleton.stop import stoppable
from bulkhead.operations.tiers import notifications
from bulkhead.operations.tiers.application import runs
from bulkhead.operations.tiers.catalog import services_of
from bulkhead.operations.tiers.databases.restore import drill as restore_drill
from bulkhead.operations.tiers.databases.restore.cluster import Databases
from bulkhead.status.audit import Finding
from bulkhead.status.codes import Code
from bulkhead.status.facts import gather
from bulkhead.status.outside import ready_path
from bulkhead.status.report import View
from bulkhead.status.view import view

ACCEPTANCE = "acceptance"
NAME = f"drill {ACCEPTANCE}"
# Requests per second over all addresses. Low, because each may render the front page on a small cluster.
RATE = 10
REQUESTS, HEALTH, NOTIFICATION, RESTORE = "requests", "health", "notification", "restore"
# These findings make a part untestable, but no reboot unsafe.
UNTESTABLE = {
    code.name for code in (Code.monitor_no_receiver, Code.backup_key_missing, Code.backup_repository_missing)
}
TIMEOUT_RETRY_SECONDS = 30.0
# Longer than the five minutes for which `status` counts the errors of a booting host.
SETTLE_SECONDS = 420.0


def operate(
    operation: Operation, connections: Connections, rate: int, allowed: float, drain: int | None
) -> int:
    """Returns the exit code: 0 only if every part was tested and has passed."""
    inventory = operation.inventory
    if not inventory.public:
        raise RefusedError(f"The inventory has no public address to send requests to ({inventory.sources}).")
    test = Acceptance(operation, connections, rate, allowed)
    try:
        with operation.locked(connections) as actions:
            if actions.lock and len(inventory.hosts("databases")) == 1:
                actions.lock.expect_outage()
            services = services_of(inventory, connections, actions, drain_seconds=drain)
            plan = test.plan(services, Remote(inventory, connections, actions))
            rolling.show(operation, plan)
            if not operation.confirm("Start the acceptance test?"):
                return 0
            with operation.record(hosts=list(plan.hosts), rate=rate) as record:
                test.run(plan, actions, record)
        # A restore can take hours, and the lock would block deploys and suppress alerts for that long.
        test.finish_restore()
    finally:
        test.report()
    return 0 if test.results.verdict == "passed" else OVER_BUDGET


class Acceptance:
    def __init__(self, operation: Operation, connections: Connections, rate: int, allowed: float) -> None:
        """`allowed`: the number of requests that may fail."""
        self._operation, self._connections, self._allowed = operation, connections, allowed
        self._inventory = inventory = operation.inventory
        addresses, path = inventory.public_addresses, ready_path(inventory)
        clients = [Client(NEW, (address,), len(addresses) / rate) for address in addresses]
        self._load = Load(inventory, clients, paths=[path], longest_seconds=math.inf)
        load = f"Load: {rate} requests/s for {path}, over TLS on {', '.join(addresses)}."
        self.results = Results(inventory.environment_name, load)
        self._untestable: dict[str, str] = {}  # the reasons, by check
        self._restore: tuple[str, str] | None = None  # the host and ID of the running drill

    def plan(self, services: Sequence[Service], machines: Remote) -> rolling.Plan:
        """Raises RefusedError unless the cluster is healthy."""
        inventory = self._inventory
        state = require_healthy(inventory)
        needed = [
            host
            for host in inventory.everyone
            if any(service.why_manual(host) for service in rolling.services_for(host, services))
        ]
        hosts = rolling.in_order([host for host in inventory.everyone if host not in needed], services)
        reasons = {reboot_of(host): "One of its tiers cannot spare it." for host in needed}
        reasons |= {NOTIFICATION: why_no_notification(inventory), RESTORE: why_no_restore(inventory, state)}
        self._untestable = {name: reason for name, reason in reasons.items() if reason}
        for name in (*map(reboot_of, (*hosts, *needed)), REQUESTS, HEALTH, NOTIFICATION, RESTORE):
            self._set(name, Outcome.UNTESTED, self._untestable.get(name, "The test stopped before this."))

        def reboot(host: str, report: Report) -> None:
            report("rebooting")
            self.results.reboots.append(Reboot(host, address_lost_with(inventory, host), self._load.now()))
            machine.reboot(host, machines)

        afterwards = {
            NOTIFICATION: "Afterwards, every receiver gets a test notification.",
            RESTORE: "Afterwards, a database host restores a copy of a backup, verifies it, and deletes it.",
        }
        notes = [
            self.results.load,
            *(line for name, line in afterwards.items() if name not in self._untestable),
            *(f"Not tested: {name}. {reason}" for name, reason in self._untestable.items()),
            *runs.warnings(inventory, self._connections, "is stopped when that host reboots"),
        ]
        return rolling.Plan(
            f"{inventory.environment_name}: these hosts leave service and reboot, one at a time:",
            dict.fromkeys(hosts, ""),
            rolling.Action("reboot", "rebooted", reboot),
            services,
            notes,
            details={"command": f"bulkhead drill {HEAL} && bulkhead {NAME}"},
        )

    def run(self, plan: rolling.Plan, actions: Actions, record: ledger.Record) -> None:
        """Everything that needs the lock. The restore is still running when this returns."""
        self._reboot_under_load(plan, record)
        self._operation.say("Waiting until the cluster is healthy.")
        state = observe_until(self._inventory, lambda findings: not findings, SETTLE_SECONDS)
        if findings := problems(state):
            self._set(HEALTH, Outcome.FAILED, "\n".join(finding.what for finding in findings))
        else:
            self._set(HEALTH, Outcome.PASSED, "`bulkhead status` finds no problem after the reboots.")
        if NOTIFICATION not in self._untestable:
            self._notify()
        if RESTORE not in self._untestable:
            with self._checking(RESTORE):
                databases = Databases(self._inventory, self._connections, actions)
                host = restore_drill.choose_host(databases)
                self._restore = host, restore_drill.start(databases, self._inventory.host(host))
        checks = [
            check for check in self.results.checks.values() if check.name != RESTORE or not self._restore
        ]
        record("judged", checks={check.name: check.outcome for check in checks})

    def finish_restore(self) -> None:
        if self._restore:
            with self._checking(RESTORE):
                result = restore_drill.follow(self._inventory, self._connections, *self._restore)
                self._set(RESTORE, Outcome.PASSED, result)

    def report(self) -> None:
        """Also after a failure or an interruption, unless the test never started."""
        results, say = self.results, self._operation.say
        if results.started:
            say("\n".join(["", *map(str, results.checks.values())]))
            page.save(self._inventory, ACCEPTANCE, results.started, page.acceptance_html(results), say)
            say(f"Acceptance test: {results.verdict}.")

    def _reboot_under_load(self, plan: rolling.Plan, record: ledger.Record) -> None:
        load, results = self._load, self.results

        def observe(event: str, **fields: Any) -> None:
            record(event, **fields)
            if event == rolling.RETURNED and results.reboots and results.reboots[-1].host == fields["host"]:
                results.reboots[-1].returned = load.now()

        try:
            with load:
                started = load.now()
                time.sleep(BASELINE_SECONDS)  # a sample of the load, to refuse a site that fails already
                require_baseline(load)
                results.started = started
                with stoppable(self._operation.say, abortable=True) as stopping:
                    rolling.execute(self._operation, plan, observe, stopping)
                if stopping.is_set():  # during the last host's turn
                    raise CancelledError("Stopped (Ctrl-C). Every host is in service.")
                time.sleep(AFTER_SECONDS)  # so that the load also samples the last host after its return
        except FailedError as error:
            self._set(HEALTH, Outcome.FAILED, error.message)
            raise
        finally:
            results.finished, results.samples = load.now(), list(load.samples)
            self._judge_reboots()
        is_single_host = len(self._inventory.everyone) == 1
        self._set(REQUESTS, *judge_requests(results, self._allowed, is_single_host=is_single_host))

    def _judge_reboots(self) -> None:
        for reboot in self.results.reboots:
            if reboot.returned == math.inf:
                self._set(reboot_of(reboot.host), Outcome.FAILED, "It has not returned to service.")
            else:
                leaves_dns = reboot.host in self._inventory.dns_failover_hosts
                detail = judge_reboot(reboot, self.results.samples, leaves_dns=leaves_dns)
                self._set(reboot_of(reboot.host), Outcome.PASSED, detail)

    def _notify(self) -> None:
        lines: list[str] = []

        def say(line: str) -> None:
            self._operation.say(line)
            lines.append(line.strip())

        outcome = Outcome.PASSED
        try:
            notifications.send_test(self._inventory, monitors_of(self._inventory, self._connections), say)
        except FailedError as error:
            outcome = Outcome.FAILED
            lines.append(str(error))
        self._set(NOTIFICATION, outcome, "\n".join(lines))

    @contextmanager
    def _checking(self, name: str) -> Iterator[None]:
        """A failure in the block fails this check, and the test continues."""
        try:
            yield
        except FATAL:
            raise
        except (FailedError, RefusedError) as error:
            self._set(name, Outcome.FAILED, str(error))

    def _set(self, name: str, outcome: Outcome, detail: str) -> None:
        self.results.checks[name] = Check(name, outcome, detail)


def reboot_of(host: str) -> str:
    """The name of a host's check."""
    return f"reboot of {host}"


def problems(state: View) -> list[Finding]:
    return [finding for finding in state.findings if finding.code not in UNTESTABLE]


def observe_until(inventory: Inventory, is_final: Callable[[list[Finding]], bool], seconds: float) -> View:
    """What `bulkhead status` shows when its problems are accepted as final, or at the deadline."""

    def observe() -> View:
        with Connections() as connections:  # `gather` needs new ones
            return view(inventory, gather(inventory, connections))

    return poll_until(
        observe, lambda state: is_final(problems(state)), seconds=seconds, poll_seconds=HEALTHY_POLL_SECONDS
    )


def require_healthy(inventory: Inventory) -> View:
    state = observe_until(
        inventory, lambda findings: not any(finding.late for finding in findings), TIMEOUT_RETRY_SECONDS
    )
    if findings := problems(state):
        lines = "".join(f"\n  {finding.what}" for finding in findings)
        raise RefusedError(
            f"The cluster is not healthy, so no host was rebooted:{lines}",
            hint=f"See the fixes: bulkhead status. After an interrupted test: bulkhead drill {HEAL}",
        )
    return state


def why_no_notification(inventory: Inventory) -> str:
    """Empty if it can be tested."""
    if not (monitors := inventory.hosts("monitors")):
        return "The cluster has no monitors (docs/monitoring.md)."
    receivers = monitors[0].variables.get(RECEIVERS) or {}
    # A template counts as a receiver: only Ansible evaluates it.
    if isinstance(receivers, dict) and all(
        isinstance(receiver, dict) and receiver.get("kind") == HEARTBEAT for receiver in receivers.values()
    ):
        return f"No one gets alerts: add a receiver to {RECEIVERS} (docs/monitoring.md)."
    return ""


def why_no_restore(inventory: Inventory, state: View) -> str:
    """Empty if it can be tested."""
    if inventory.application_name in inventory.with_own_database:
        return "The application has its own DATABASE_URL, which Bulkhead does not back up."
    # The repositories take turns, so the drill may choose any of them.
    if not state.backups or not all(repository.last for repository in state.backups):
        return "The database has no backup, or not in every repository. Take one: bulkhead db.backup"
    return ""


def return_hosts(operation: Operation, connections: Connections, actions: Actions, drain: int | None) -> bool:
    """Returns the hosts to service that a test has left out. False if there are none."""
    inventory = operation.inventory
    out = rolling.left_out(rolling.past_operations(inventory, connections), inventory.everyone, by=NAME)
    if out:
        services = services_of(inventory, connections, actions, drain_seconds=drain)
        action = rolling.Action("reboot", "rebooted", lambda _host, _report: None)
        rolling.roll(operation, rolling.Plan("", {}, action, services, left_out=out))
    return bool(out)
