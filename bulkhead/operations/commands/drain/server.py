"""Drains and undrains an application server, by setting a mark on every load balancer (ADR 6)."""

import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from bulkhead.cluster import ledger
from bulkhead.config.problem import listed
from bulkhead.errors import CancelledError, FailedError, HostError, RefusedError
from bulkhead.operations.commands.drain.request import DrainRequest, command_line
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.stop import StoppedError, stoppable
from bulkhead.operations.tiers.app_servers.drain import Pools, wait_for_sessions, wait_for_state
from bulkhead.operations.tiers.app_servers.pools import Balancers, ServerPool, serving
from bulkhead.terminal import screen


def drain_marks(host: str, pools: Sequence[ServerPool], balancers: Balancers) -> list[bool]:
    """Whether the server is drained, for each load balancer and pool that has it."""
    return [
        server.drained or server.maintenance
        for statistics in balancers.values()
        for pool in pools
        if (server := statistics.backend(pool.backend).get(host)) is not None
    ]


def pools_that_need(host: str, pools: Sequence[ServerPool], balancers: Balancers) -> list[ServerPool]:
    """Pools that would have too few servers without this one."""
    return [pool for pool in pools if not pool.can_spare(host, serving(pool, balancers))]


def _balancers_of(host: str, cluster: Pools, pools: Sequence[ServerPool]) -> Balancers:
    """Returns the reachable load balancers. Raises RefusedError if there is none, or none knows the host."""
    balancers = cluster.balancers()
    if not balancers:
        raise RefusedError(
            f"No load balancer responds, so {host} cannot be drained or undrained.",
            hint="Run: bulkhead status",
        )
    if not drain_marks(host, pools, balancers):
        raise RefusedError(
            f"{listed(balancers)} {'has' if len(balancers) == 1 else 'have'} no server {host}.",
            hint="Converge them: bulkhead converge load_balancers",
        )
    return balancers


def drain(operation: Operation, cluster: Pools, request: DrainRequest, pools: Sequence[ServerPool]) -> None:
    host, undrain_command = request.host, command_line("undrain", request, operation.inventory.command_line)
    balancers = _balancers_of(host, cluster, pools)
    names = listed(pool.name for pool in pools)
    marks = drain_marks(host, pools, balancers)
    if all(marks) and cluster.sessions(host, pools) == 0:
        operation.has_nothing_to_do(
            f"{host} is already drained from {names}. Nothing to do. To undo: {undrain_command}",
            host=host,
            pools=[pool.name for pool in pools],
        )
        return
    # If it is drained already and still has sessions, this only waits for them.
    short = [] if all(marks) else pools_that_need(host, pools, balancers)
    _require_capacity(operation, request, short)
    unserved = [pool.name for pool in short if not serving(pool, balancers) - {host}]
    _show_plan(operation, host, pools, unserved, undrain_command)
    if not operation.confirm(f"Drain {host}?", answer=host if unserved else "yes"):
        return
    _drain(operation, cluster, request, pools, undrain_command)
    operation.say(f"Drained {host}. To undo: {undrain_command}")


def _require_capacity(operation: Operation, request: DrainRequest, short: Sequence[ServerPool]) -> None:
    if short and not request.last:
        raise RefusedError(
            f"Without {request.host}, too few servers remain: "
            + ", ".join(f"pool {pool.name} needs {pool.least_others}" for pool in short)
            + ".",
            hint="Restore another server first (see `bulkhead status`). To drain it anyway: "
            f"{operation.command} --last",
        )


def _show_plan(
    operation: Operation,
    host: str,
    pools: Sequence[ServerPool],
    unserved: Sequence[str],
    undrain_command: str,
) -> None:
    operation.say(f"This stops new requests to {host}, then waits for its sessions to finish:")
    for pool in pools:
        operation.say(f"  pool {pool.name}: up to {pool.drain_seconds} s; longer sessions are left open")
    if unserved:
        operation.say(f"  NO OTHER SERVER serves {listed(unserved)}: users will get 503 errors")
    operation.say(f"It stays drained through reloads, restarts and deploys, until you run: {undrain_command}")


def _drain(
    operation: Operation,
    cluster: Pools,
    request: DrainRequest,
    pools: Sequence[ServerPool],
    undrain_command: str,
) -> None:
    host, steps = request.host, screen.Steps(2)
    with _recorded(operation, request, pools) as (record, stopping):
        steps.step("drain on every load balancer", host=host)
        missed = cluster.mark("drain", host, pools)
        record("drained", host=host, pools=[pool.name for pool in pools])
        steps.step("wait for its sessions", host=host)

        def report(state: str, sessions: int) -> None:
            label = "sessions still open at the deadline" if state == "deadline" else "sessions left"
            steps.note(f"{label}: {sessions}", host=host)

        wait_for_sessions(cluster, host, pools, report, stopping)
        if missed:
            raise FailedError(
                f"{listed(missed)} did not respond, and may still send requests to {host}.",
                hint=f"Check `bulkhead status`, then retry: {operation.command}. To undo: {undrain_command}",
            )


def undrain(operation: Operation, cluster: Pools, request: DrainRequest, pools: Sequence[ServerPool]) -> None:
    host = request.host
    names = listed(pool.name for pool in pools)
    if not any(drain_marks(host, pools, _balancers_of(host, cluster, pools))):
        operation.has_nothing_to_do(
            f"{host} is not drained from {names}, so its pools need no change.",
            host=host,
            pools=[pool.name for pool in pools],
        )
        return
    operation.say(f"This sends requests for {names} to {host} again.")
    if not operation.confirm(f"Undrain {host}?"):
        return
    steps = screen.Steps(1)
    with _recorded(operation, request, pools) as (record, _):
        steps.step("undrain on every load balancer", host=host)
        missed = cluster.mark("ready", host, pools)
        record("undrained", host=host, pools=[pool.name for pool in pools])
        wait_for_state(cluster, host, "in service", lambda server: server.serving, pools)
    operation.say(f"{host} is serving {names} again.")
    if missed:
        operation.say(
            f"{listed(missed)} did not respond, and may still have {host} drained. Once it does, run: "
            f"{operation.command}"
        )


@contextmanager
def _recorded(
    operation: Operation, request: DrainRequest, pools: Sequence[ServerPool]
) -> Iterator[tuple[ledger.Record, threading.Event]]:
    """Records the operation. However it fails, the error says whether the host is in service."""
    host = request.host
    with (
        stoppable(operation.say) as stopping,
        # A deploy reads these fields, to tell an operator's drain from its own (deploy/resume.py).
        operation.record(host=host, pool=request.pool, pools=[pool.name for pool in pools]) as record,
    ):
        try:
            yield record, stopping
        except StoppedError:
            raise CancelledError(
                f"Stopped (Ctrl-C). {host} stays drained.",
                hint=f"To undo: {command_line('undrain', request, operation.inventory.command_line)}",
            ) from None
        except HostError as error:
            raise FailedError(
                error.message, hint=f"Check `bulkhead status`, then retry: {operation.command}"
            ) from None
