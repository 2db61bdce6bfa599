"""The canary analysis: one watch from the canary's switch on, with a verdict after each batch."""

import threading
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from dataclasses import replace
from typing import Any

from bulkhead.cluster.traffic import Request, unix_now
from bulkhead.errors import FATAL, FailedError
from bulkhead.operations.commands.deploy.settings import Settings
from bulkhead.operations.commands.deploy.verification.background import in_background
from bulkhead.operations.commands.deploy.verification.requests import RequestLog
from bulkhead.operations.commands.deploy.verification.tasks import TaskLog
from bulkhead.operations.commands.deploy.verification.verdict import Verdict, compare
from bulkhead.operations.skeleton.stop import StoppedError
from bulkhead.operations.tiers.app_servers.pools import Balancers, ServerPool, serving
from bulkhead.operations.tiers.application.probes import ServerProbes
from bulkhead.terminal.text import plural

# Each poll starts Python and journalctl on hosts. The short pause is for the end, and for after an error.
POLL_SECONDS, SHORTEST_POLL_SECONDS = 1.0, 0.4
TASK_POLL_SECONDS, WORKERS_PER_SECOND = 2.0, 3
SMOKE_TEST_SERVERS = 4  # of a batch; all run the same release
TASKS = "Celery tasks"  # among the names of pools


class Analysis:
    def __init__(
        self,
        settings: Settings,
        pools: Sequence[ServerPool],
        log: RequestLog,
        tasks: TaskLog,
        probes: ServerProbes,
        balancers: Callable[[], Balancers],
    ) -> None:
        self._settings, self._pools, self._log, self._tasks = settings, pools, log, tasks
        self._probes, self._read_balancers = probes, balancers
        self._at_switch: dict[str, Future[Balancers]] = {}
        self._shares: list[float] = []  # of each batch so far, among the servers in service
        self._smoke_tests: dict[str, Future[Verdict]] = {}  # of the current batch, by pool
        self._retried: Counter[tuple[str, str]] = Counter()  # by pool and server
        self._errors: Counter[str] = Counter()  # at the last verdict
        self.balancers: Balancers = {}  # their latest statistics

    def switched(self, hosts: Sequence[str]) -> None:
        self._at_switch |= dict.fromkeys(hosts, in_background(self._read_balancers))

    def watch(
        self,
        batch: Sequence[str],
        checks: Sequence[Future[list[str]]],
        *,
        is_last: bool,
        stopping: threading.Event,
        on_error: Callable[[bool], None],
    ) -> dict[str, Verdict]:
        """Returns the verdict of each pool and of the tasks, at once if one is worse or a check fails.

        `on_error` is called while there are new errors, with whether they prolong the watch.
        """
        settings, adaptive = self._settings, self._settings.bake_ends_early
        last_switch = max((self._log.switched[host] for host in batch), default=unix_now())
        deadline = last_switch + settings.bake_seconds
        self._start(batch)
        was_over = False
        while True:
            futures: list[Future[Any]] = [*checks, *self._smoke_tests.values()]
            is_pending = not all(future.done() for future in futures)
            verdicts = self._verdicts(batch)
            has_failed = any(check.done() and check.result() for check in checks)
            worse = [verdict for verdict in verdicts.values() if verdict.kind == "worse"]
            # The canary was not slow, so the switch itself may have loaded the hosts for a moment.
            may_recover = len(self._shares) > 1 and unix_now() < deadline
            if has_failed or any(not (verdict.is_slow and may_recover) for verdict in worse):
                return verdicts
            if stopping.is_set():
                raise StoppedError
            troubled = [verdict for name, verdict in verdicts.items() if verdict.errors > self._errors[name]]
            is_suspect = any(verdict.is_suspect for verdict in troubled)
            overtime = settings.bake_seconds if adaptive and is_suspect else 0
            remaining = deadline + overtime - unix_now()
            if troubled:  # any error is a reason to keep watching
                on_error(bool(overtime))
            elif adaptive and not worse:
                for_tasks = self._tasks.missing_seconds() if is_last else 0.0
                remaining = min(remaining, max(self._missing_seconds(batch), for_tasks))
            is_over = remaining <= 0 and not is_pending
            undecided = {name for name, verdict in verdicts.items() if verdict.kind != "good"}
            if not is_over:
                stopping.wait(min(max(0 if troubled else remaining, SHORTEST_POLL_SECONDS), POLL_SECONDS))
                self._read()
            elif not was_over:
                self._read_last()
            elif not self._start_smoke_tests(batch, undecided):
                self._errors = Counter({name: verdict.errors for name, verdict in verdicts.items()})
                return verdicts
            was_over = is_over

    def _start(self, batch: Sequence[str]) -> None:
        self._smoke_tests = {}
        if batch:
            self.balancers = self._at_switch[batch[0]].result()
            in_service = max(len(serving(pool, self.balancers)) for pool in self._pools)
            self._shares.append(len(batch) / max(in_service, len(batch)))
            least, rates = self._settings.bounds.least_requests, self._log.rates()
            self._start_smoke_tests(batch, {pool for pool in rates if self._due(rates[pool])[-1] < least})

    def _start_smoke_tests(self, batch: Sequence[str], names: set[str]) -> bool:
        """Returns whether it started any. A batch has at most one for each pool."""
        pools = [pool for pool in self._pools if pool.paths and pool.name in names - self._smoke_tests.keys()]
        if not (pools and self._settings.bake_ends_early):
            return False
        self._smoke_tests |= {pool.name: in_background(self._smoke_test, batch, pool) for pool in pools}
        return True

    def _read(self) -> None:
        age = max(TASK_POLL_SECONDS, len(self._tasks.switched) / WORKERS_PER_SECOND)
        tasks = in_background(self._tasks.read, age)
        self._log.read()
        if any(self._retried.values()):
            self._count_retries()
        tasks.result()

    def _read_last(self) -> None:
        """Users do not notice retried requests, so counting them can wait until the end."""
        tasks = in_background(self._tasks.read, SHORTEST_POLL_SECONDS)
        self._count_retries()
        tasks.result()

    def _verdicts(self, batch: Sequence[str]) -> dict[str, Verdict]:
        tested = {pool: test.result() for pool, test in self._smoke_tests.items() if test.done()}
        pools = [pool.name for pool in self._pools if batch]
        verdicts = {pool: _decisive(self._of_users(batch, pool), tested.get(pool)) for pool in pools}
        return verdicts | ({TASKS: of_tasks} if (of_tasks := self._tasks.verdict()) else {})

    def _due(self, rate: float) -> list[float]:
        """Returns the requests that each batch so far would get in a full watch without steering."""
        return [rate * self._settings.bake_seconds * share for share in self._shares]

    def _missing_seconds(self, batch: Sequence[str]) -> float:
        """Returns the shortest time in which users can send the requests that a verdict still needs."""
        rates, hosts, seconds = self._log.rates(), set(batch), 0.0
        for pool, rate in rates.items():
            if rate and batch:
                needed = [min(due, self._settings.bounds.least_requests) for due in self._due(rate)]
                new = self._log.on_new_release(pool)
                # Earlier batches must not serve them all: a fault may be on one host.
                own = sum(request.server in hosts for request in new)
                seconds = max(seconds, (sum(needed) - len(new)) / rate, (needed[-1] / 2 - own) / rate)
        return seconds

    def _of_users(self, batch: Sequence[str], pool: str) -> Verdict:
        """Judges all switched servers, and the batch alone, whose errors the others could dilute."""
        log, bounds = self._log, self._settings.bounds
        before = [request for request in log.baseline if request.pool == pool]
        since, new = min(log.switched.values()), log.on_new_release(pool)
        peers = [r for r in log.requests if r.pool == pool and r.at > since and r.server not in log.switched]
        # A load that slows all servers is not the release's fault.
        timed = peers if len(peers) >= bounds.least_requests else before + peers

        def of(hosts: set[str]) -> Verdict:
            requests = [request for request in new if request.server in hosts]
            retried = sum(self._retried[pool, host] for host in hosts)
            return replace(compare(requests, before, bounds, retried, timed), requests=len(requests))

        overall, own = of(set(log.switched)), of(set(batch))
        is_thin = own.kind == "inconclusive" and overall.kind == "good" and not self._settings.bake_ends_early
        is_worst = own.kind == "worse" and not (own.is_slow and overall.kind == "worse")
        return own if is_worst or is_thin else overall

    def _count_retries(self) -> None:
        """Counts the failed requests that HAProxy retried. Its log has them under the second server."""
        self.balancers = self._read_balancers()
        self._retried = Counter()
        for host in self._log.switched.keys() & self._at_switch.keys():
            for pool in self._pools:
                self._retried[pool.name, host] = retries(
                    self._at_switch[host].result(), self.balancers, pool, host
                )

    def _smoke_test(self, batch: Sequence[str], pool: ServerPool) -> Verdict:
        """Judges requests of the deploy's own. A server with the old release is the baseline for latency."""
        bounds, tested = self._settings.bounds, batch[:SMOKE_TEST_SERVERS]
        peers = sorted(serving(pool, self.balancers) - self._log.switched.keys())[:1]
        tests = [
            in_background(self._probes.smoke_test, host, pool, bounds.least_requests)
            for host in (*tested, *peers)
        ]
        try:
            requests: list[Request] = [request for test in tests for request in test.result()]
        except FATAL:
            raise
        except FailedError as error:
            return Verdict("inconclusive", error.message)
        verdict = compare(
            [request for request in requests if request.server in tested],
            [request for request in self._log.baseline if request.pool == pool.name],
            bounds,
            timed=[request for request in requests if request.server in peers],
        )
        return replace(verdict, summary=f"smoke test: {verdict.summary}")


def retries(first: Balancers, last: Balancers, pool: ServerPool, host: str) -> int:
    """Returns a server's retried requests, from the load balancers that responded both times."""
    total = 0
    for name in first.keys() & last.keys():
        before, now = (statistics[name].backend(pool.backend).get(host) for statistics in (first, last))
        if before and now:
            was_reset = now.retries < before.retries  # by a reload
            total += now.retries if was_reset else now.retries - before.retries
    return total


def _decisive(users: Verdict, smoke_test: Verdict | None) -> Verdict:
    """Successful requests of a smoke test never hide the errors of users, and its own are not theirs."""
    if smoke_test is None or (smoke_test.kind != "worse" and (users.errors or users.kind != "inconclusive")):
        return users
    counts = f"; {users.errors or 'none'} of {plural(users.requests, 'request')} from users failed"
    return Verdict(smoke_test.kind, smoke_test.summary + (counts if users.requests else ""))
