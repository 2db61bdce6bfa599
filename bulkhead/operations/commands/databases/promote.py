"""`bulkhead db.promote HOST`: promotes one database host after the majority is lost.

The other hosts are fenced first, so that they do no harm if they return. Then etcd restarts as a
single-member cluster, and PostgreSQL replays the archived WAL that the host lacks. Every step can be
repeated.
"""

import secrets
import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from bulkhead.cluster import fencing, lock
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.etcd import Etcd
from bulkhead.cluster.garage import SERVE_ALONE
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.cluster.waiting import retry_until
from bulkhead.config.fence import Fence, FencedHost
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import FATAL, CancelledError, Error, FailedError, RefusedError
from bulkhead.operations.skeleton import playbooks
from bulkhead.operations.skeleton.moment import END, moment_of
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases import stored
from bulkhead.operations.tiers.databases.members import STATUS, require
from bulkhead.operations.tiers.databases.restore.cluster import Databases
from bulkhead.operations.tiers.databases.restore.program import Order
from bulkhead.status import facts, host_facts
from bulkhead.status.host_facts import HostFacts
from bulkhead.terminal import screen

# The flag is for one start only: at a later one it would remove the members that have joined since.
FORCE_NEW_CLUSTER = """\
set -e; settings=/run/systemd/system/etcd.service.d
trap 'rm -f $settings/force-new-cluster.conf; systemctl daemon-reload' EXIT
mkdir -p $settings
printf '[Service]\\nEnvironment=ETCD_FORCE_NEW_CLUSTER=true\\n' >$settings/force-new-cluster.conf
systemctl daemon-reload; systemctl restart etcd"""
STOP_ALL = "systemctl disable --quiet --now patroni etcd"
SECONDS = 300.0
ETCD_SECONDS = 30.0


@dataclass(frozen=True)
class PromotePlan:
    host: str
    fenced: tuple[str, ...]  # the other members, unless they are empty already
    stopped: tuple[str, ...]  # the fenced hosts that are reachable
    unprotected: tuple[str, ...]  # other unreachable hosts, which do not learn of the fence


def build_plan(
    inventory: Inventory,
    host: str,
    disks: Mapping[str, stored.Stored],
    nodes: Mapping[str, HostFacts],
    *,
    alone: bool,
) -> PromotePlan:
    """Raises RefusedError unless the quorum is lost. `alone`: etcd has no other unfenced member."""
    members = [member.name for member in inventory.hosts("databases")]
    others = [name for name in members if name != host]
    if host not in disks:
        raise RefusedError(f"{host} is unreachable.", hint=f"Test it: {ssh_command(inventory.host(host))}")
    if not (disks[host].postgres and disks[host].etcd):
        raise RefusedError(
            f"{host} has no {'etcd' if disks[host].postgres else 'PostgreSQL'} data.",
            hint="Choose another host, or restore the backups: bulkhead recover",
        )
    for name, node in nodes.items():
        primaries = node.haproxy.backend("postgres_primary") if node.haproxy else {}
        serving = [server for server in others if server in primaries and primaries[server].health == "up"]
        if serving or (name in others and node.patroni and node.patroni.writable):
            raise RefusedError(f"{(serving or [name])[0]} is the primary, and accepts writes.", hint=STATUS)
    healthy = [name for name in members if (etcd := nodes[name].etcd) and etcd.healthy]
    if healthy and not alone:
        raise RefusedError(
            f"{healthy[0]} reports that etcd has a quorum, so Patroni will elect a primary.", hint=STATUS
        )
    with_data = [name for name in members if name in disks and disks[name].etcd]
    if 2 * len(with_data) > len(members) and not alone:
        raise RefusedError(
            f"{listed(with_data)} are reachable and can form a quorum. Repair their etcd instead.",
            hint=STATUS,
        )
    fenced = [name for name in others if name not in disks or disks[name].postgres or disks[name].etcd]
    return PromotePlan(
        host=host,
        fenced=tuple(fenced),
        stopped=tuple(name for name in fenced if name in disks),
        unprotected=tuple(name for name in inventory.everyone if name not in disks and name not in members),
    )


def lines(plan: PromotePlan, survey: Mapping[str, Any], environment: str) -> list[str]:
    """The plan as text. `survey` is the host's report (node/database_restore/survivor.py)."""
    host, own, archived = plan.host, int(survey["last_change"]), survey["archive_end"]
    plan_lines = [
        f"Promote {host} to the only database host of {environment}",
        f"  {host:<10}  has all commits up to at least {moment_of(own)}",
    ]
    if archived is None:
        plan_lines.append(f"  archive     cannot be replayed: {survey['problem']}")
    elif survey["backup"] == "none":
        plan_lines.append(
            f"  archive     was last written at {moment_of(archived)}; {host} replays what it lacks"
        )
    else:
        plan_lines += [
            f"  archive     ends at {moment_of(archived)}, on a timeline that {host} cannot follow",
            f"  restore     backup {survey['backup']} and the archive replace the data of {host}",
        ]
    plan_lines.append(
        f"  at risk     commits after {moment_of(max(own, (archived or 0) - 60))} that had reached only the "
        "other members"
    )
    if plan.fenced:
        plan_lines.append(
            f"  fenced      {listed(plan.fenced)}: no traffic and no archive access, until rebuilt"
        )
    if plan.unprotected:
        plan_lines.append(
            f"  warning     {listed(plan.unprotected)} cannot be reached, and may connect to fenced hosts "
            "until the next converge"
        )
    return plan_lines


def operate(operation: Operation, connections: Connections, host: str) -> None:
    inventory = operation.inventory
    require(inventory, host)
    fence = _read_fence(inventory, connections, host)
    disks = stored.survey(connections, list(inventory.everyone.values()))
    hosts = [*inventory.hosts("databases"), *inventory.hosts("load_balancers")]
    nodes = facts.probe_hosts(inventory, connections, hosts, patient=True)
    alone = _is_only_member(inventory, connections, nodes[host], fence)
    if alone and (patroni := nodes[host].patroni) and patroni.writable:
        operation.has_nothing_to_do(f"{host} is already the primary. Nothing was changed.", host=host)
        return
    plan = build_plan(inventory, host, disks, nodes, alone=alone)
    unlocked = Databases(inventory, connections, Actions(connections, None))
    if not _confirm(operation, plan, unlocked.survey(host)):
        return
    steps = screen.Steps(5)
    with _resumable(operation):
        with operation.record(host=host, fenced=list(plan.fenced)):  # in the local ledger: etcd is down
            _isolate(operation, connections, plan, fence, steps)
            steps.step("stop PostgreSQL, and restart etcd with one member", host=host)
            unlocked.stop(host)
            _shrink_etcd(inventory, connections, host, alone=alone)
        with operation.locked(connections) as actions, operation.record(host=host, fenced=list(plan.fenced)):
            _promote(Databases(inventory, connections, actions), host, steps)
    _show_outcome(operation, host, disks)


def _read_fence(inventory: Inventory, connections: Connections, host: str) -> Fence:
    """Raises RefusedError if the host itself is fenced."""
    fence = fencing.read(connections, list(inventory.everyone.values()))
    if fence.of(inventory.host(host).node_address):
        raise RefusedError(f"{host} is fenced: another host was promoted without it.", hint=STATUS)
    return fence


def _is_only_member(inventory: Inventory, connections: Connections, node: HostFacts, fence: Fence) -> bool:
    """Whether its etcd is healthy, and has no other member that is not fenced."""
    if not (node.etcd and node.etcd.healthy):
        return False
    others = _other_members(Etcd(inventory, connections), inventory.host(node.host).node_address)
    return all(fence.of(member.address) for member in others)


def _confirm(operation: Operation, plan: PromotePlan, survey: Mapping[str, Any]) -> bool:
    environment = operation.inventory.environment_name
    for line in lines(plan, survey, environment):
        operation.say(line)
    return operation.confirm("Are the other database hosts permanently lost?", answer=environment)


@contextmanager
def _resumable(operation: Operation) -> Iterator[None]:
    """Adds the command that continues the promotion to errors."""
    again = f"To continue, run: {operation.command}"
    try:
        yield
    except KeyboardInterrupt:
        raise CancelledError("Stopped (Ctrl-C).", hint=again) from None
    except FATAL:
        raise
    except Error as error:
        raise FailedError(error.message, hint="\n  ".join(filter(None, [error.hint, again]))) from None


def _shrink_etcd(inventory: Inventory, connections: Connections, name: str, *, alone: bool) -> None:
    host = inventory.host(name)
    if not alone:
        connections.run(host, FORCE_NEW_CLUSTER, timeout_seconds=SECONDS)
        store = Etcd(inventory, connections)
        retry_until(lambda: lock.reset(store), seconds=ETCD_SECONDS, poll_seconds=1.0)
    root = Etcd(inventory, connections, user="root")
    remove_stale_members(Etcd(inventory, connections), root, host.node_address)


def _show_outcome(operation: Operation, host: str, reachable: Collection[str]) -> None:
    operation.say(f"{host} is the primary. It has no standby, so new commits are on one host only.")
    operation.say("Rebuild the other database hosts, then run: bulkhead converge")
    for line in _uploads_advice(operation.inventory, reachable):
        operation.say(line)


def _uploads_advice(inventory: Inventory, reachable: Collection[str]) -> list[str]:
    members = inventory.hosts("object_stores")
    survivors = [member for member in members if member.name in reachable]
    if not survivors or len(members) - len(survivors) <= 1:
        return []
    return [
        "Uploads and downloads fail until then, because the object store has lost its quorum too.",
        "This serves the surviving copies now. Recent files may be missing (docs/disaster-recovery.md):",
        *(f"  {ssh_command(member)} {SERVE_ALONE}" for member in survivors),
    ]


def _other_members(store: Etcd, address: str) -> list[host_facts.EtcdMember]:
    (response,) = store.calls(("cluster/member/list", {}))
    return [
        member for member in host_facts.parse_etcd_members(response["members"]) if member.address != address
    ]


def remove_stale_members(store: Etcd, root: Etcd, address: str) -> None:
    """Raises FailedError unless the host at `address` ends up as etcd's only member.

    Before 3.5.22, --force-new-cluster can leave members behind after a power loss (etcd-io/etcd#20339)."""
    reason = ""
    for member in _other_members(store, address):
        try:
            root.calls(("cluster/member/remove", {"ID": str(member.id)}))
        except FailedError as error:
            reason = f" {error.message}"
    if stale := [member.name or member.address for member in _other_members(store, address)]:
        raise FailedError(
            f"etcd still lists {listed(stale)} after its restart as a single member.{reason}",
            hint="If this persists, restore the backups instead: docs/disaster-recovery.md",
        )


def _isolate(
    operation: Operation, connections: Connections, plan: PromotePlan, before: Fence, steps: screen.Steps
) -> None:
    inventory = operation.inventory
    steps.step(f"fence {listed(plan.fenced)}")
    for name in plan.stopped:
        connections.run(inventory.host(name), STOP_ALL, timeout_seconds=SECONDS)
    now = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime())
    addresses = {name: inventory.host(name).node_address for name in plan.fenced}
    new = [FencedHost(name, address, now) for name, address in addresses.items() if not before.of(address)]
    fence = Fence(before.serial + 1, (*before.hosts, *new))
    hosts = [name for name in inventory.everyone if name not in (*plan.fenced, *plan.unprotected)]
    variables = {"fencing_record": fence.data()}
    playbooks.run_playbook("fencing", ["--limit", ",".join(hosts)], variables, again=operation.name)
    fencing.remember(connections, fence)


def _promote(databases: Databases, host: str, steps: screen.Steps) -> None:
    steps.step("replay the archive", host=host)
    databases.abandon(host)  # cleans up after an interrupted run
    survey = databases.survey(host)
    order = Order(
        secrets.token_hex(4), END, survey["backup"], survey["timeline"], survey["repository"], fence=True
    )
    databases.begin(host, "cluster", order)
    result = databases.follow(host, "cluster", order.id, steps.note)
    if "last_commit" in result:
        steps.note(f"the last replayed commit is from {result['last_commit']}")
    steps.step("become the primary", host=host)
    databases.forget(host)
    databases.start(host)
    databases.wait_until_primary(host)
    address = databases.check_from_outside()
    steps.note(
        f"accepts writes{f' at {address}:5432' if address else ''} after {steps.elapsed_seconds:.0f} s"
    )
    if login := databases.log_in():
        steps.note(f"{login} logs in with the application's settings")
    steps.step("start a new backup", host=host)
    databases.back_up(host)
