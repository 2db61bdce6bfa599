"""Decides whether a release works: during its rollout, after it, and after a rollback."""

import contextlib
import threading
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import Future

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.traffic import Second, TaskRuns, Traffic, per_second, unix_now
from bulkhead.config.description.application import Application
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.operations.commands.deploy.plan import DEPLOY, DeployPlan
from bulkhead.operations.commands.deploy.settings import Settings
from bulkhead.operations.commands.deploy.verification import outside, visit
from bulkhead.operations.commands.deploy.verification.analysis import POLL_SECONDS, TASKS, Analysis
from bulkhead.operations.commands.deploy.verification.background import in_background
from bulkhead.operations.commands.deploy.verification.requests import RequestLog
from bulkhead.operations.commands.deploy.verification.servers import ServerChecks
from bulkhead.operations.commands.deploy.verification.steering import MAX_REQUESTS_PER_SECOND, Steering
from bulkhead.operations.commands.deploy.verification.tasks import TaskLog
from bulkhead.operations.commands.deploy.verification.verdict import compare
from bulkhead.operations.releases.known_warnings import KnownWarnings
from bulkhead.operations.tiers.app_servers.pools import pools_of, read_balancers, serving
from bulkhead.operations.tiers.application.probes import ServerProbes

REPORT_SECONDS = 5.0
RESTORED_SECONDS = 3  # a restored release has had no watch, so it gets users' requests for this long
AFTER_ERROR_SECONDS = 15


class Verifier:
    """Create it before the migration, because it records what worked until then.

    `since`: unix_now() when the command started.
    """

    def __init__(
        self,
        inventory: Inventory,
        connections: Connections,
        actions: Actions,
        application: Application,
        plan: DeployPlan,
        settings: Settings,
        *,
        since: float,
        known: KnownWarnings | None = None,
    ) -> None:
        self._inventory, self._plan, self._settings, self._since = inventory, plan, settings, since
        self._ready, self._known = application.health.ready, known
        self._say: Callable[[str], None] = print
        self._stopping = threading.Event()
        self._is_restored = plan.operation != DEPLOY
        self._changed_at = self._visited_at = unix_now()
        self._checks: dict[str, Future[list[str]]] = {}  # of each switched server
        self.summaries: dict[str, str] = {}

        balancers, nodes = inventory.hosts("load_balancers"), plan.nodes.items()
        self._pools = pools_of(application) if balancers else ()
        self._servers = [host for host, node in nodes if node.has_pools and host not in plan.drained]
        self._workers = [host for host, node in nodes if node.has_queues and application.queues]
        traffic, probes = Traffic(inventory, connections), ServerProbes(inventory, connections, application)
        runs = TaskRuns([*map(inventory.host, self._workers)], connections, application.footprint.suffix)
        ports = visit.pages_of(inventory, application)
        self._log = RequestLog(traffic, [pool.name for pool in self._pools], since, is_first=plan.is_first)
        self._tasks = TaskLog(runs, settings.bounds.error_share)
        self._steering = Steering(balancers, connections, actions)
        self._server = ServerChecks(probes, plan.target.id, ports, application.checks)
        self._visit = visit.of_site(inventory, application)
        self._analysis = Analysis(
            settings,
            self._pools,
            self._log,
            self._tasks,
            probes,
            lambda: read_balancers(inventory, connections)[0],
        )
        self._read_baseline()

    def _read_baseline(self) -> None:
        plan, release = self._plan, self._plan.target.id
        # An interrupted run has switched these, so their errors are no baseline.
        resumed = [
            host for host, node in plan.nodes.items() if node.current == release != plan.before.get(host)
        ]
        old = [host for host in self._servers if plan.nodes[host].current and host not in resumed]
        is_partial = resumed and release not in plan.before.values()
        steps = [
            in_background(self._log.read_baseline, resumed),
            in_background(self._tasks.read_baseline, release if is_partial else None),
        ]
        if plan.operation == DEPLOY and not plan.is_first:
            if old and self._pools and self._settings.bake_seconds:
                steps.append(in_background(self._server.remember_pages, old[0]))
            started = unix_now()
            self._visit.before()
            self._log.ignore_in_rates(started)
        for step in steps:
            step.result()
        self._log.switch([host for host in resumed if host in self._servers], self._since)
        self.workers_switched(resumed)

    @contextlib.contextmanager
    def following(
        self, say: Callable[[str], None], report: Callable[[float, int], None], stopping: threading.Event
    ) -> Iterator[None]:
        """Calls `report` every few seconds with the current requests per second and the total errors."""
        self._say, self._stopping = say, stopping
        done = threading.Event()

        def follow() -> None:
            while self._pools and not done.wait(REPORT_SECONDS):
                requests = self._log.read(max_age=POLL_SECONDS)
                since = unix_now() - REPORT_SECONDS
                if not done.is_set():
                    report(sum(r.at > since for r in requests) / REPORT_SECONDS, self._log.failures())

        threading.Thread(target=follow, daemon=True).start()
        try:
            yield
        finally:
            done.set()
            self.stop_steering()

    # --- what the rollout has done -------------------------------------------------------------------------

    def workers_switched(self, hosts: Collection[str]) -> None:
        self._tasks.switch({host: self._plan.target.id for host in hosts if host in self._workers})

    def switched(self, hosts: Sequence[str], since: float, failed: Collection[str] = ()) -> None:
        """These servers serve the new release. `since`: unix_now() just before their switch.

        `failed`: others that may have switched, and whose requests only count in the summary.
        """
        self._log.switch([*hosts, *failed], since)
        self._changed_at = unix_now()
        if not (hosts and self._pools):
            return
        settings, log = self._settings, self._log
        self._checks |= {host: self._check(host) for host in hosts}
        if not settings.bake_seconds:
            return
        self._analysis.switched(hosts)
        log.read(max_age=POLL_SECONDS)
        is_light = 0 < sum(log.rates().values()) <= MAX_REQUESTS_PER_SECOND
        is_clean = not any(
            request.failed for pool in self._pools for request in log.on_new_release(pool.name)
        )
        if settings.bake_ends_early and is_light and is_clean and 2 * len(hosts) <= len(self._servers):
            self._steering.start(hosts[0], settings.bake_seconds)
        else:
            self.stop_steering()

    def switched_back(self, hosts: Collection[str]) -> None:
        self._changed_at, self._is_restored = unix_now(), True
        self._log.switch_back(hosts)
        self._checks = {host: check for host, check in self._checks.items() if host not in hosts}
        before = {host: self._plan.before.get(host) for host in hosts if host in self._workers}
        # Workers go back later, and with the same release their tasks cannot be told apart.
        self._tasks.switch(
            {host: None if old == self._plan.target.id else old for host, old in before.items()}
        )

    def stop_steering(self) -> None:
        self._steering.stop()

    def _check(self, host: str) -> Future[list[str]]:
        check = self._server.readiness if self._settings.bake_seconds else self._server.paths_when_ready
        return in_background(check, host)

    # --- decisions -----------------------------------------------------------------------------------------

    def verdict(self, hosts: Sequence[str], *, is_last: bool) -> dict[str, str]:
        """Watches a batch. Returns the reason for each failed host. Failed tasks also fail the workers."""
        settings, batch = self._settings, [host for host in hosts if host in self._checks]
        self.summaries = {}
        if not batch and not (is_last and self._tasks.switched):
            return {}
        names = (", ".join(batch) or "the workers") if len(batch) <= 4 else f"{len(batch)} hosts"
        up_to = "up to " if settings.bake_ends_early else ""
        self._say(f"Watching {names} for {up_to}{settings.bake_seconds} s")
        pages = [in_background(self._server.pages, host) for host in batch[:1]]
        checks, warned = {host: self._checks[host] for host in batch}, threading.Event()

        def on_error(prolongs: bool) -> None:
            self.stop_steering()
            if prolongs and not warned.is_set():
                warned.set()
                self._say(
                    f"  A request or task failed, so the watch may take {settings.bake_seconds} s longer"
                )

        verdicts = self._analysis.watch(
            batch, [*pages, *checks.values()], is_last=is_last, stopping=self._stopping, on_error=on_error
        )
        self.summaries = {name: f"{verdict.kind}: {verdict.summary}" for name, verdict in verdicts.items()}
        labels = {name: TASKS if name == TASKS else f"pool {name}" for name in verdicts}
        for name, summary in self.summaries.items():
            self._say(f"  {labels[name]}: {summary}")
        if worse := [name for name, verdict in verdicts.items() if verdict.kind == "worse"]:
            reasons = "; ".join(f"{labels[name]}: {verdicts[name].summary}" for name in worse)
            blamed = [*batch, *(self._tasks.switched if TASKS in worse else ())]
            return dict.fromkeys(blamed, f"it performs worse than the previous release: {reasons}")
        if broken := [problem for check in pages if check.done() for problem in check.result()]:
            return dict.fromkeys(batch, "; ".join(broken))
        problems = {host: check.result() for host, check in checks.items() if check.done()}
        if not any(problems.values()):
            is_undecided = bool(batch) and any(verdicts[pool.name].kind != "good" for pool in self._pools)
            problems = self._probe(batch, thoroughly=is_undecided)
        return {host: "; ".join(lines) for host, lines in problems.items() if lines}

    def _probe(self, batch: Sequence[str], *, thoroughly: bool) -> dict[str, list[str]]:
        """Checks that each server is still in its pools. `thoroughly`: also requests each path."""
        balancers = self._analysis.balancers
        up = {pool.name: serving(pool, balancers) for pool in self._pools if balancers}
        missing = {host: pools for host in batch if (pools := [name for name in up if host not in up[name]])}
        if missing or not thoroughly:
            return {
                host: [f"it is no longer in service in pool {listed(pools)}"]
                for host, pools in missing.items()
            }
        probes = {host: in_background(self._server.paths, host) for host in batch}
        problems = {host: probe.result() for host, probe in probes.items()}
        if not any(problems.values()):
            self._say("  INCONCLUSIVE: too few requests for a verdict, but the probes passed")
        return problems

    def verify(self, servers: Collection[str]) -> list[str]:
        """Returns the problems of each server, of each public address, and of the pages."""
        plan, servers = self._plan, [host for host in servers if host not in self._plan.drained]
        checks = {host: self._checks.get(host) or self._check(host) for host in servers if self._pools}
        self.stop_steering()
        public = in_background(
            outside.check, self._inventory, self._ready, servers, plan.target.id, self._say
        )
        pages = in_background(self._visit.after, self._say, self._known) if plan.operation == DEPLOY else None
        problems = [
            f"{host}: {'; '.join(check.result())}" for host, check in checks.items() if check.result()
        ]
        # Users get errors meanwhile, so the first problem ends the wait.
        problems = problems or (pages and pages.result()) or public.result()
        self._visited_at = unix_now()
        return problems

    def still_failing(self) -> list[str]:
        """Returns how the release in service fails. Earlier errors of requests excuse nothing here."""
        log, bounds = self._log, self._settings.bounds
        if self._plan.is_first and self._is_restored:
            return []
        if problems := self._visit.failing(reload=self._is_restored):
            return problems
        if self._is_restored and any(log.rates().values()):
            self._stopping.wait(max(0.0, self._changed_at + RESTORED_SECONDS - unix_now()))
        reading = in_background(self._tasks.read)
        suspect_from = 0 if self._is_restored else self._changed_at
        pools = {request.pool for request in log.read() if request.failed and request.started > suspect_from}
        reading.result()
        if (tasks := self._tasks.verdict()) and tasks.kind == "worse":
            return [f"{TASKS}: {tasks.summary}"]
        # Not before the visit, whose own requests may have failed.
        since = max(self._changed_at, self._visited_at)
        while pools:
            rates, recent = log.rates(), [request for request in log.requests if request.started > since]
            verdicts = {
                pool: compare([r for r in recent if r.pool == pool], (), bounds) for pool in sorted(pools)
            }
            if problems := [f"pool {pool}: {v.summary}" for pool, v in verdicts.items() if v.kind == "worse"]:
                return problems
            pools = {pool for pool, v in verdicts.items() if v.kind != "good" and (rates[pool] or v.errors)}
            if not pools or unix_now() > since + AFTER_ERROR_SECONDS or self._stopping.wait(POLL_SECONDS):
                break
            log.read()
        return []

    def summary(self) -> str:
        """Returns the last line of the command, or "" without load balancers."""
        if not self._pools:
            return ""
        self._log.read(max_age=POLL_SECONDS / 2)
        return self._log.summary(
            "the new release" if self._plan.operation == DEPLOY else "the restored release"
        )

    def seconds(self) -> list[Second]:
        return per_second(
            request for request in self._log.read(max_age=POLL_SECONDS) if request.at > self._since
        )
