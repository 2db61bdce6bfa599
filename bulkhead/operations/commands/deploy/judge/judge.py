"""Decides whether a release works: during its rollout, after it, and after a rollback."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import Future
from functools import partial

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.traffic import Second, TaskRuns, Traffic, per_second, unix_now
from bulkhead.config.description.application import Application
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import FATAL, FailedError
from bulkhead.operations.commands.deploy.judge import outside, visit
from bulkhead.operations.commands.deploy.judge.analysis import POLL_SECONDS, TASKS, Analysis
from bulkhead.operations.commands.deploy.judge.background import in_background
from bulkhead.operations.commands.deploy.judge.requests import RequestLog
from bulkhead.operations.commands.deploy.judge.tasks import TaskLog
from bulkhead.operations.commands.deploy.judge.verdict import judge
from bulkhead.operations.commands.deploy.plan import DEPLOY, DeployPlan
from bulkhead.operations.commands.deploy.settings import Settings
from bulkhead.operations.releases.known_warnings import KnownWarnings
from bulkhead.operations.tiers.app_servers.drain import MARKS
from bulkhead.operations.tiers.app_servers.pools import ask_balancers, pools_of, serving
from bulkhead.operations.tiers.application.probes import ServerProbes

REPORT_SECONDS = 5.0
STEER_TIMEOUT_SECONDS = 5
# Of all pools together. A busier site needs no steering, and could overload one server.
MAX_STEERED_PER_SECOND = 10
RESTORED_SECONDS = 3  # a restored release has had no watch, so it gets users' requests for this long
AFTER_ERROR_SECONDS = 15


class Judge:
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
    ) -> None:
        self._inventory, self._connections, self._actions = inventory, connections, actions
        self._application, self._plan, self._settings, self._since = application, plan, settings, since
        self._say: Callable[[str], None] = print
        self._stopping = threading.Event()
        self._balancers = inventory.hosts("load_balancers")
        self._pools = pools_of(application) if self._balancers else ()
        self._is_first = not any(plan.before.values())
        self._is_restored = plan.operation != DEPLOY
        self._changed_at = self._visited_at = unix_now()
        self._steered = ""
        self._checks: dict[str, Future[list[str]]] = {}  # of each switched server
        self.summaries: dict[str, str] = {}

        names = [pool.name for pool in self._pools]
        self._log = RequestLog(Traffic(inventory, connections), names, since, is_first=self._is_first)
        self._workers = [host for host, node in plan.nodes.items() if node.has_queues and application.queues]
        runs = TaskRuns([*map(inventory.host, self._workers)], connections, application.footprint.suffix)
        self._tasks = TaskLog(runs, settings.bounds.error_share)
        self._probes = ServerProbes(inventory, connections, application)
        self._analysis = Analysis(
            settings,
            self._pools,
            self._log,
            self._tasks,
            self._probes,
            lambda: ask_balancers(inventory, connections)[0],
        )
        self._visit = visit.of_site(inventory, application)
        self._ports = visit.pages_of(inventory, application)
        self._pages_before: visit.Pages = {}
        self._read_baseline()

    def _read_baseline(self) -> None:
        plan, release = self._plan, self._plan.target.id
        # An interrupted run has switched these, so their errors are no baseline.
        resumed = [
            host for host, node in plan.nodes.items() if node.current == release != plan.before.get(host)
        ]
        servers = [host for host, node in plan.nodes.items() if node.has_pools and host not in plan.held]
        old = [host for host in servers if plan.nodes[host].current and host not in resumed]
        is_new = release not in plan.before.values()
        steps: list[Callable[[], None]] = [
            partial(self._log.read_baseline, without=resumed),
            partial(self._tasks.read_baseline, without=release if is_new and resumed else None),
        ]

        def visit_site() -> None:
            started = unix_now()
            self._visit.before()
            self._log.ignore_in_rates(started)

        def visit_server() -> None:
            with contextlib.suppress(FailedError):  # the visit from outside still compares the pages
                self._pages_before = self._probes.pages(old[0], self._ports)

        if plan.operation == DEPLOY and not self._is_first and self._ports:
            steps += (
                [visit_site, visit_server]
                if old and self._pools and self._settings.bake_seconds
                else [visit_site]
            )
        for step in [*map(in_background, steps)]:
            step.result()
        if resumed:
            self._log.switch([host for host in resumed if host in servers], self._since)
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

    def switched(self, hosts: Sequence[str], since: float) -> None:
        """These servers are in service with the new release. `since`: unix_now() just before their switch."""
        self._changed_at = unix_now()
        if not (hosts and self._pools):
            return
        settings, log = self._settings, self._log
        log.switch(hosts, since)
        self._checks |= {host: in_background(self._check, host) for host in hosts}
        if not settings.bake_seconds:
            return
        self._analysis.switched(hosts)
        servers = sum(
            node.has_pools and host not in self._plan.held for host, node in self._plan.nodes.items()
        )
        log.read(max_age=POLL_SECONDS)
        is_light = 0 < sum(log.rates().values()) <= MAX_STEERED_PER_SECOND
        is_clean = not any(
            request.failed for pool in self._pools for request in log.on_new_release(pool.name)
        )
        if settings.bake_ends_early and is_light and is_clean and 2 * len(hosts) <= servers:
            self._steered = hosts[0]
            self._prefer(hosts[0], settings.bake_seconds)
        else:
            self.stop_steering()

    def switched_back(self, hosts: Collection[str]) -> None:
        self._changed_at, self._is_restored = unix_now(), True
        self._log.switch_back(hosts)
        self._checks = {host: check for host, check in self._checks.items() if host not in hosts}
        self._tasks.switch({host: self._plan.before.get(host) for host in hosts if host in self._workers})

    def stop_steering(self) -> None:
        host, self._steered = self._steered, ""
        if host:
            self._prefer(host, 0)

    def _prefer(self, host: str, seconds: int) -> None:
        """Steers requests to a server. A load balancer that is down only slows the watch.

        They enforce the limits (templates/haproxy/pools.cfg.j2), so these hold if the deploy is killed.
        """
        self._connections.map_hosts(
            self._balancers,
            lambda lb: MARKS.of(lb.suffix).run(
                self._actions, lb, "prefer", host, seconds, seconds=STEER_TIMEOUT_SECONDS
            ),
        )

    # --- decisions -----------------------------------------------------------------------------------------

    def verdict(self, hosts: Sequence[str], *, is_last: bool) -> dict[str, str]:
        """Watches a batch. Returns the reason for each failed host. Failed tasks also fail the workers."""
        settings, batch = self._settings, [host for host in hosts if host in self._checks]
        self.summaries = {}
        if not batch and not (is_last and self._tasks.switched):
            return {}
        names = (", ".join(batch) or "the workers") if len(batch) <= 4 else f"{len(batch)} hosts"
        self._say(f"Watching {names} for {'up to ' * settings.bake_ends_early}{settings.bake_seconds} s")
        pages = in_background(_problems, self._broken_pages, batch[:1])
        checks, warned = {host: self._checks[host] for host in batch}, threading.Event()

        def on_error(prolongs: bool) -> None:
            self.stop_steering()
            if prolongs and not warned.is_set():
                warned.set()
                self._say(
                    f"  A request or task failed, so the watch may take {settings.bake_seconds} s longer"
                )

        verdicts = self._analysis.watch(
            batch, [pages, *checks.values()], is_last=is_last, stopping=self._stopping, on_error=on_error
        )
        self.summaries = {name: f"{verdict.kind}: {verdict.summary}" for name, verdict in verdicts.items()}
        labels = {name: TASKS if name == TASKS else f"pool {name}" for name in verdicts}
        for name, summary in self.summaries.items():
            self._say(f"  {labels[name]}: {summary}")
        if worse := [name for name, verdict in verdicts.items() if verdict.kind == "worse"]:
            reasons = "; ".join(f"{labels[name]}: {verdicts[name].summary}" for name in worse)
            blamed = [*batch, *(self._tasks.switched if TASKS in worse else ())]
            return dict.fromkeys(blamed, f"it performs worse than the previous release: {reasons}")
        if pages.done() and pages.result():
            return dict.fromkeys(batch, "; ".join(pages.result()))
        problems = {host: check.result() for host, check in checks.items() if check.done()}
        if not any(problems.values()):
            problems = self._probe(
                batch, thoroughly=any(verdicts[p.name].kind != "good" for p in self._pools if batch)
            )
        return {host: "; ".join(lines) for host, lines in problems.items() if lines}

    def _check(self, host: str) -> list[str]:
        """Without a watch, each page must respond too."""
        release = self._plan.target.id
        if not self._settings.bake_seconds and not _problems(self._probes.probe, host, release):
            return []
        problems = _problems(self._probes.verify_release, host, release)
        return (
            problems
            if problems or self._settings.bake_seconds
            else _problems(self._probes.probe, host, release)
        )

    def _broken_pages(self, hosts: Sequence[str]) -> list[str]:
        if not (hosts and self._pages_before):
            return []
        pages = visit.load_patiently(
            lambda urls: self._probes.pages(hosts[0], {url: self._ports[url] for url in urls}),
            list(self._ports),
        )
        return visit.regressions(self._pages_before, pages, self._application.checks)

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
        probes = {
            host: in_background(_problems, self._probes.probe, host, self._plan.target.id) for host in batch
        }
        problems = {host: probe.result() for host, probe in probes.items()}
        if not any(problems.values()):
            self._say("  INCONCLUSIVE: too few requests for a verdict, but the probes passed")
        return problems

    def verify(self, servers: Collection[str], known: KnownWarnings | None = None) -> list[str]:
        """Returns the problems of each server, of each public address, and of the pages."""
        plan, servers = self._plan, [host for host in servers if host not in self._plan.held]
        checks = {
            host: self._checks.get(host) or in_background(self._check, host)
            for host in servers
            if self._pools
        }
        ready = self._application.health.ready
        self.stop_steering()
        public = in_background(outside.check, self._inventory, ready, servers, plan.target.id, self._say)
        pages = in_background(self._visit.after, self._say, known) if plan.operation == DEPLOY else None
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
        if self._is_first and self._is_restored:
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
                pool: judge([r for r in recent if r.pool == pool], (), bounds) for pool in sorted(pools)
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


def _problems(probe: Callable[..., list[str]], *arguments: object) -> list[str]:
    """It is a problem too if no load balancer can send the probe."""
    try:
        return probe(*arguments)
    except FATAL:
        raise
    except FailedError as error:
        return [error.message]
