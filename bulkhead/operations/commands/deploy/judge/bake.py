"""Watches a batch after its switch. Real traffic decides the verdict, or else a smoke test."""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from dataclasses import replace
from itertools import chain

from bulkhead.cluster.traffic import unix_now
from bulkhead.config.problem import listed
from bulkhead.errors import FATAL, FailedError
from bulkhead.operations.commands.deploy.judge.steering import Steering
from bulkhead.operations.commands.deploy.judge.verdict import Verdict, judge
from bulkhead.operations.commands.deploy.judge.watch import (
    Retries,
    TrafficWatch,
    count_retries,
    retries_between,
)
from bulkhead.operations.commands.deploy.node import NodeFailure
from bulkhead.operations.commands.deploy.plan import Batch
from bulkhead.operations.commands.deploy.progress import Progress, names
from bulkhead.operations.commands.deploy.settings import Settings
from bulkhead.operations.skeleton.stop import StoppedError
from bulkhead.operations.tiers.app_servers.pools import ServerPool, serving
from bulkhead.operations.tiers.application.cluster import DeployCluster
from bulkhead.terminal.text import plural

POLL_SECONDS = 1.0
SMOKE_TEST_SERVERS = 4  # of a batch; all run the same release
# Steering shortens a watch by this factor at most, because one of many servers is due hardly any request.
MAX_SPEEDUP = 3


class Bake:
    def __init__(
        self,
        settings: Settings,
        cluster: DeployCluster,
        watch: TrafficWatch,
        progress: Progress,
        stopping: threading.Event,
    ) -> None:
        self._settings, self._cluster, self._watch = settings, cluster, watch
        self._progress, self._stopping = progress, stopping
        self.steering = Steering(cluster, watch, settings.bake_seconds)
        self._retries_before: Retries = {}
        servers = sum(node.has_pools for node in progress.plan.nodes.values())
        if settings.bake_seconds and settings.bake_ends_early and servers > 1:
            progress.switcher.on_undrain = self._steer

    def _steer(self, host: str, release: str) -> None:
        if release == self._progress.plan.target.id and not self._progress.going_back:
            self.steering.start(host)
            # A server may get its requests before the watch, while the next one switches.
            if self.steering.is_active and not self._retries_before:
                self._retries_before = count_retries(self._cluster.balancers(), self._cluster.pools)

    def run(self, batch: Batch) -> list[str]:
        """Returns the hosts that were judged, and marks those that regressed as failed."""
        progress = self._progress
        judged = [
            host for host in batch.hosts if host in progress.switched and host not in progress.plan.held
        ]
        if not judged or not self._cluster.has_balancers:
            return []
        up_to = "up to " if self._settings.bake_ends_early else ""
        progress.say(f"Watching {names(judged)} for {up_to}{self._settings.bake_seconds} s")
        background = ThreadPoolExecutor(1)
        try:
            verdicts = self._verdicts(judged, background)
        finally:
            background.shutdown(wait=False)  # a rollback must not wait for a smoke test
        for pool, verdict in verdicts.items():
            progress.say(f"  pool {pool}: {verdict.kind}: {verdict.summary}")
        summaries = {pool: f"{verdict.kind}: {verdict.summary}" for pool, verdict in verdicts.items()}
        progress.write("verdict", nodes=judged, verdicts=summaries)
        if worse := _worse(verdicts):
            reasons = "; ".join(f"pool {pool}: {verdict.summary}" for pool, verdict in worse.items())
            for host in judged:
                failure = NodeFailure(
                    host, f"it performs worse than the previous release: {reasons}", serves=True
                )
                progress.fail(failure, switched=True)
        else:
            self.steering.stop()
            low_traffic = any(verdict.kind == "inconclusive" for verdict in verdicts.values())
            self._probe(judged, low_traffic=low_traffic)
        return judged

    def _verdicts(self, judged: Sequence[str], background: Executor) -> Mapping[str, Verdict]:
        """Returns the verdicts when the bake is over, or as soon as a pool regresses."""
        settings, cluster, switched = self._settings, self._cluster, self._progress.switched
        deadline = time.monotonic() + settings.bake_seconds
        balancers = cluster.balancers()
        retries_before, self._retries_before = (
            self._retries_before or count_retries(balancers, cluster.pools),
            {},
        )
        server_seconds = sum(unix_now() + settings.bake_seconds - switched[host] for host in judged)
        servers = {pool.name: max(len(serving(pool, balancers)), len(judged)) for pool in cluster.pools}
        # The last server needs its turn, however many requests were steered to the others.
        turn = settings.bake_seconds / MAX_SPEEDUP / len(judged)
        earliest_end = max(switched[host] for host in judged) + turn
        idle = self._watch.idle_pools() if settings.bake_ends_early else []
        smoke_tests = self._smoke_tests(judged, idle)

        def due() -> dict[str, float]:
            """Returns the requests by pool that a full watch would bring the batch without steering."""
            return {pool: rate * server_seconds / servers[pool] for pool, rate in self._watch.rates().items()}

        # These will need a smoke test, which can run meanwhile.
        sparse = {pool for pool, count in due().items() if count < settings.bounds.least_requests} - set(idle)
        early_tests = background.submit(self._smoke_tests, judged, sparse if settings.bake_ends_early else ())

        def current(retries_after: Retries) -> dict[str, Verdict]:
            real = self._judge_traffic(judged, retries_between(retries_before, retries_after))
            tests = smoke_tests | _worse(early_tests.result() if early_tests.done() else {})
            return {pool: _decisive(verdict, tests.get(pool)) for pool, verdict in real.items()}

        def has_enough(pool: str, verdict: Verdict) -> bool:
            if not self.steering.is_active:
                return verdict.kind == "good"
            return (verdict.kind == "good" or verdict.requests >= due()[pool]) and unix_now() >= earliest_end

        def is_over(verdicts: Mapping[str, Verdict]) -> bool:
            # Any error is a reason to keep watching.
            is_clear = all(
                not verdict.errors and (pool in idle or has_enough(pool, verdict))
                for pool, verdict in verdicts.items()
            )
            overtime = settings.bake_seconds if settings.bake_ends_early and _is_suspect(verdicts) else 0
            return (settings.bake_ends_early and is_clear) or time.monotonic() > deadline + overtime

        warned = False
        while not _worse(verdicts := current({})):
            if self._stopping.is_set():
                raise StoppedError
            if any(verdict.errors for verdict in verdicts.values()):
                self.steering.stop()
            if settings.bake_ends_early and not warned and _is_suspect(verdicts):
                warned = True
                self._progress.say(
                    f"  A request failed, so the watch may take {settings.bake_seconds} s longer"
                )
            if is_over(verdicts):
                # Users do not notice retried requests, so counting them can wait until the end.
                verdicts = current(count_retries(cluster.balancers(), cluster.pools))
                if _worse(verdicts) or is_over(verdicts):
                    break
            self._stopping.wait(POLL_SECONDS)
        if settings.bake_ends_early and not _worse(verdicts):
            # One server of many can get too few requests although its pool is not idle.
            undecided = {pool for pool, verdict in verdicts.items() if verdict.kind == "inconclusive"}
            tests = early_tests.result() | self._smoke_tests(judged, undecided.difference(idle, sparse))
            for pool, smoke_test in tests.items():
                verdicts[pool] = _decisive(verdicts[pool], smoke_test)
        return verdicts

    def _judge_traffic(self, judged: Sequence[str], retries: Counter[tuple[str, str]]) -> dict[str, Verdict]:
        """If the batch has errors, those of earlier batches count too: each alone may have too few."""
        switched, bounds = self._progress.switched, self._settings.bounds
        started = min(switched.values())
        verdicts = self._watch.verdicts(switched, judged, started, bounds, retries)
        if any(verdict.errors for verdict in verdicts.values()):
            hosts = switched.keys() - self._progress.failed
            overall = _worse(self._watch.verdicts(switched, hosts, started, bounds, retries))
            verdicts |= {pool: verdict for pool, verdict in overall.items() if verdicts[pool].errors}
        return verdicts

    def _smoke_tests(self, judged: Sequence[str], pools: Collection[str]) -> dict[str, Verdict]:
        return {
            pool.name: self._smoke_test(judged, pool)
            for pool in self._cluster.pools
            if pool.name in pools and pool.paths
        }

    def _smoke_test(self, judged: Sequence[str], pool: ServerPool) -> Verdict:
        """Judges requests of the deploy's own. A server that still runs the old release is the baseline."""
        progress, bounds = self._progress, self._settings.bounds
        others = serving(pool, self._cluster.balancers()) - {*progress.switched, *progress.failed}
        tested = judged[:SMOKE_TEST_SERVERS]
        hosts = [*tested, *sorted(others)[:1]]
        try:
            with ThreadPoolExecutor(len(hosts)) as threads:
                results = list(
                    threads.map(
                        lambda host: self._cluster.smoke_test(host, pool, bounds.least_requests), hosts
                    )
                )
        except FATAL:
            raise
        except FailedError as error:
            return Verdict("inconclusive", error.message)
        new, baseline = ([*chain(*part)] for part in (results[: len(tested)], results[len(tested) :]))
        verdict = judge(new, baseline, bounds)
        return replace(verdict, summary=f"smoke test: {verdict.summary}")

    def _probe(self, judged: Sequence[str], *, low_traffic: bool) -> None:
        """Checks that each host is still in its pools. With too little traffic, also probes it."""
        progress, pools = self._progress, self._cluster.pools
        balancers = self._cluster.balancers()
        for host in judged:
            missing = [pool.name for pool in pools if balancers and host not in serving(pool, balancers)]
            problems = [f"it is no longer in service in pool {listed(missing)}"] if missing else []
            if low_traffic and not problems:
                try:
                    problems = self._cluster.probe(host, progress.plan.target.id)
                except FATAL:
                    raise
                except FailedError as error:
                    problems = [error.message]
            if problems:
                failure = NodeFailure(host, "; ".join(problems), serves=not missing)
                progress.fail(failure, switched=True)
        if low_traffic and not any(host in progress.failed for host in judged):
            progress.say(f"  INCONCLUSIVE: too few requests for a verdict; {names(judged)} passed the probes")


def _worse(verdicts: Mapping[str, Verdict]) -> dict[str, Verdict]:
    return {pool: verdict for pool, verdict in verdicts.items() if verdict.kind == "worse"}


def _is_suspect(verdicts: Mapping[str, Verdict]) -> bool:
    return any(verdict.is_suspect for verdict in verdicts.values())


def _decisive(real: Verdict, smoke_test: Verdict | None) -> Verdict:
    """Successful requests of a smoke test never hide the errors of users."""
    if smoke_test is None or (smoke_test.kind != "worse" and (real.errors or real.kind == "worse")):
        return real
    if real.requests:
        users = f"{real.errors or 'none'} of {plural(real.requests, 'request')} from users failed"
        return replace(smoke_test, summary=f"{smoke_test.summary}; {users}")
    return smoke_test
