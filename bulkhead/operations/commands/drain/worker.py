"""Stops a host's workers once their tasks have finished, and starts them again. No task is lost."""

from dataclasses import dataclass

from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import CancelledError, FailedError, HostError, RefusedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.releases.manifest import PROGRAM
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.workers import cluster as worker_cluster
from bulkhead.operations.tiers.workers.cluster import (
    SCHEDULER,
    Tier,
    WorkerCluster,
    is_drained,
    last_of,
    require_brokers,
    require_node,
    require_report,
    serves,
    wait_served,
)
from bulkhead.terminal import screen


@dataclass(frozen=True)
class DrainPlan:
    host: str
    done: bool  # it is drained already, and no worker runs
    unserved: tuple[str, ...]  # services that no other host has

    def lines(self, tier: Tier) -> list[str]:
        shown = [f"This stops the workers of {self.host}. Running tasks finish first:"]
        for name, seconds in tier.deadlines.items():
            shown.append(f"  queue {name}: up to {seconds} s; a longer task is interrupted")
        if tier.has_scheduler and SCHEDULER not in self.unserved:
            shown.append("  the scheduler: another host takes over")
        for name, seconds in tier.processes.items():
            shown.append(f"  process {name}: up to {seconds} s to exit")
        for name in tier.singles:
            if f"process {name}" not in self.unserved:
                shown.append(f"  process {name}: another host takes over if it runs here")
        for name, seconds in tier.timers.items():
            shown.append(f"  timer {name}: up to {seconds} s for a run in progress")
        if self.unserved:
            shown.append(f"  NO OTHER HOST serves {listed(self.unserved)}: jobs wait until this host is back")
        shown.append("They stay stopped through reboots, converges and deploys, until you run:")
        shown.append(f"  {tier.command_line('undrain', self.host)}")
        return shown


def plan_drain(host: str, cluster: WorkerCluster, *, last: bool) -> DrainPlan:
    """`last`: drain it even if no other host runs one of its services."""
    nodes = cluster.inspect_hosts()
    if is_drained(require_node(host, nodes, cluster)):
        return DrainPlan(host, True, ())
    unserved = tuple(last_of(host, nodes, cluster.tier))
    if unserved and not last:
        idle = [name for name, other in nodes.items() if name != host and not serves(other, cluster.tier)]
        raise RefusedError(
            f"{host} is the last host that serves {listed(unserved)}: jobs would wait"
            + (f" (not serving: {listed(idle)})." if idle else "."),
            hint="Restore another host first (see `bulkhead status`). To drain it anyway: "
            + cluster.tier.command_line("drain", host, "--last"),
        )
    return DrainPlan(host, False, unserved)


def run_drain(
    inventory: Inventory,
    cluster: WorkerCluster,
    host: str,
    *,
    last: bool = False,
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    operation = Operation(inventory, f"drain {host}", yes, dry_run, kind="drain")
    plan = plan_drain(host, cluster, last=last)
    undrain_command = inventory.command_line("undrain", host)
    if plan.done:
        operation.has_nothing_to_do(
            f"{host} is already drained. Nothing to do. To undo: {undrain_command}", host=host
        )
        return
    for line in plan.lines(cluster.tier):
        operation.say(line)
    # To drain a queue's last host, the operator must confirm with its name.
    if not operation.confirm(f"Drain {host}?", answer=host if plan.unserved else "yes"):
        return
    _stop_workers(operation, cluster, plan, undrain_command)
    operation.say(f"Drained {host}. To undo: {undrain_command}")


def _stop_workers(
    operation: Operation, cluster: WorkerCluster, plan: DrainPlan, undrain_command: str
) -> None:
    host, steps = plan.host, screen.Steps(2)
    with operation.record(host=host, unserved=plan.unserved) as record:
        try:
            steps.step("drain", host=host)
            for line in cluster.drain(host).splitlines():
                steps.note(line, host=host)
            record("drained", host=host)
            steps.step("verify that other hosts have taken over")
            for line in _require_drained(host, plan, cluster):
                steps.note(line)
        except KeyboardInterrupt:
            raise CancelledError(
                f"Stopped (Ctrl-C). {host} stays drained; its workers stop when their tasks finish.",
                hint=f"To undo: {undrain_command}",
            ) from None
        except HostError as error:
            raise FailedError(
                f"{error.message}\n  {host} may be partly drained.", hint=f"To undo: {undrain_command}"
            ) from None


def _require_drained(host: str, plan: DrainPlan, cluster: WorkerCluster) -> list[str]:
    """Waits until no worker runs. Returns lines that say which hosts now serve its queues."""
    nodes, brokers = poll_until(
        cluster.inspect,
        lambda state: is_drained(state[0][host]),
        seconds=worker_cluster.SETTLE_SECONDS,
        poll_seconds=worker_cluster.POLL_SECONDS,
    )
    require_report(nodes[host])
    if not is_drained(nodes[host]):
        raise FailedError(
            f"The workers of {host} did not stop.",
            hint=cluster.command(host, f"sudo {PROGRAM} list"),
        )
    if cluster.tier.deadlines and (brokers is None or brokers.queues is None):
        return ["no broker responds, so the queues' other consumers are unknown"]
    lines = []
    for name in cluster.tier.deadlines:
        if name in plan.unserved:
            lines.append(f"queue {name}: no host serves it")
            continue
        hosts = [other for other, node in nodes.items() if name in serves(node, cluster.tier)]
        lines.append(f"queue {name}: {listed(hosts)} {'serves' if len(hosts) == 1 else 'serve'} it")
    return lines


def run_undrain(
    inventory: Inventory, cluster: WorkerCluster, host: str, *, yes: bool = False, dry_run: bool = False
) -> None:
    operation = Operation(inventory, f"undrain {host}", yes, dry_run, kind="undrain")
    nodes, brokers = cluster.inspect()
    release = require_node(host, nodes, cluster).release
    assert release is not None
    tier = cluster.tier
    if release.drained is None and serves(nodes[host], tier) == set(tier.services):
        operation.has_nothing_to_do(
            f"{host} is not drained, and all its workers are running. Nothing to do.", host=host
        )
        return
    require_brokers(brokers, tier)
    if release.drained is not None:
        mark = release.drained
        operation.say(f"{host} was drained by {mark.get('by', '?')} at {mark.get('at', '?')}.")
    operation.say(f"This starts its workers for {tier.names} (release {release.current}).")
    if not operation.confirm("Start its workers?"):
        return
    _start_workers(operation, cluster, host)
    operation.say(f"{host} is serving {tier.names} again.")


def _start_workers(operation: Operation, cluster: WorkerCluster, host: str) -> None:
    steps = screen.Steps(2)
    with operation.record(host=host) as record:
        try:
            steps.step("start the workers", host=host)
            for line in cluster.undrain(host).splitlines():
                steps.note(line, host=host)
            record("undrained", host=host)
            steps.step("wait until they are ready")
            wait_served(host, cluster)
        except KeyboardInterrupt:
            raise CancelledError(
                f"Stopped (Ctrl-C). {host} is no longer drained; its workers are starting.",
                hint=f"Check `bulkhead status`, then retry: {operation.command}",
            ) from None
        except HostError as error:
            raise FailedError(
                f"{error.message}\n  {host} is no longer drained.",
                hint=f"Fix the cause, then run: {operation.command}. "
                f"Or drain it: {operation.inventory.command_line('drain', host)}",
            ) from None
