"""A site with users and tasks on a simulated clock, behind the SSH commands that a deploy's verifier runs."""

import json
import shlex
import threading
import time
from collections import Counter
from dataclasses import replace
from types import SimpleNamespace

from cluster_fakes import HOSTS, QUEUES, inventory, server, statistics

from bulkhead.cluster.connections import Result
from bulkhead.cluster.traffic import unix_now
from bulkhead.errors import Error, UnreachableError
from bulkhead.node.load_balancers.browser import Page
from bulkhead.operations.commands.deploy.settings import settings_of
from bulkhead.operations.commands.deploy.verification import background, outside, verifier, visit
from bulkhead.operations.tiers.application.hosts import AppNode, Target

OLD, NEW = "ba9876543210", "0123456789ab"
APPLICATION = {
    "name": "shop",
    "source": "shop",
    "wsgi": "shop:application",
    "health": {"ready": "/readyz"},
    "pools": {"web": {"kind": "http", "port": 8001, "routes": [{"path": "/"}]}},
}
QUEUE = {"celery": "shop:app", "queues": {"default": QUEUES["default"] | {"soft_time_limit_seconds": 60}}}


class Site:
    """Stands in for Connections and Actions. A test replaces the functions that decide each outcome."""

    def __init__(self, patch, rate, *, servers=3, task_rate=0, balancers=("lb1", "lb2"), release=OLD):
        self.rate, self.task_rate = rate, task_rate
        self.releases = {f"app{number}": release for number in range(1, servers + 1)}
        self.worker_release = release
        self.fails = lambda _host, _release: False  # a user's request
        self.milliseconds = lambda _release: 20
        self.task_fails = lambda _release: False
        self.page = lambda _release: (200, "")  # the status and problem of the deploy's own requests for `/`
        self.pool, self.dead, self.down, self.retried = "web", set(), set(), Counter()
        self.now = self.next_request = self.next_task = 0.0
        self.preferred, self.steered, self.smoke_tested = "", [], []
        self.requests, self.tasks, self.output = [], [], []
        self.served = Counter()  # users' requests by host, on the new release
        self.polls = 0
        self.stopping = threading.Event()
        self.stopping.wait = self.sleep
        groups = {**HOSTS, "load_balancers": list(balancers), "app_servers": list(self.releases)}
        self.inventory = inventory(groups, application=APPLICATION | (QUEUE if task_rate else {}))
        patch.setattr(time, "monotonic", lambda: self.now)
        patch.setattr(time, "sleep", self.sleep)
        patch.setattr(background, "Thread", lambda target, **_: SimpleNamespace(start=target))
        patch.setattr(verifier, "REPORT_SECONDS", 3600)
        patch.setattr(verifier, "read_balancers", lambda *_: (self.statistics(), {}))
        patch.setattr(outside, "get", lambda *_: outside.Page(200, ""))
        patch.setattr(visit.Browser, "open", lambda _, url: Page(url, *self.page(self.releases["app1"])))

    def sleep(self, seconds):
        until = self.now + seconds
        while self.rate and self.next_request < until:
            self.now, self.next_request = max(self.now, self.next_request), self.next_request + 1 / self.rate
            host = self.preferred or list(self.releases)[len(self.requests) % len(self.releases)]
            release = self.releases[host]
            if failed := not release or self.fails(host, release):
                self.preferred = ""
            self.served[host] += release == NEW
            line = [
                self.pool,
                host if release else "",
                500 if failed else 200,
                self.milliseconds(release),
                "--",
            ]
            self.requests.append([unix_now() + 0.03, *line])
        while self.task_rate and self.next_task < until:
            at, self.next_task = unix_now() - self.now + self.next_task, self.next_task + 1 / self.task_rate
            self.tasks.append([at, "mail", self.worker_release, self.task_fails(self.worker_release), 0.01])
        self.now = until

    @property
    def failures(self):
        return sum(line[3] == 500 for line in self.requests)

    def statistics(self):
        servers = [
            server(
                f"pool_{self.pool}",
                host,
                "down" if host in self.down else "up",
                retries=self.retried[host],
            )
            for host in self.releases
        ]
        return {"lb1": statistics(servers)}

    def map_hosts(self, hosts, function, **_):
        results = {}
        for host in hosts:
            try:
                results[host.name] = function(host)
            except Error as error:
                results[host.name] = error
        return results

    def run(self, host, command, **_):
        if host.name in self.dead:
            raise UnreachableError(host.name, "timed out")
        *_, verb, argument, last = shlex.split(command)
        if verb == "prefer":
            self.preferred = argument if int(last) else ""
            self.steered.append(self.preferred)
            return Result("", "", 0)
        order = json.loads(last)
        return Result(
            json.dumps(self.journal(host.name, order) if argument == "outcomes" else self.pinned(order)),
            "",
            0,
        )

    def journal(self, host, query):
        self.polls += host == "lb2"
        lines = {"lb2": self.requests, "app1": self.tasks}.get(host, [])
        since = unix_now() - max(query["ago"], query.get("history", 0))
        new = (
            lines[int(query["cursor"]) :]
            if query.get("cursor")
            else [line for line in lines if line[0] > since]
        )
        return {"cursor": str(len(lines)), "truncated": False, "lines": new, "now": unix_now()}

    def pinned(self, order):
        release = self.releases[order["server"]]
        if "pages" in order:
            return {url: [url, *self.page(release)] for url in order["pages"]}
        self.smoke_tested += [order["server"]] * ("seconds" in order)
        return [
            [port, path, self.page(release)[0] if path == "/" else 200, 20, release, "", None]
            for port, path in order["asks"]
        ]

    def verifier(self, operation="deploy", target=NEW, **options):
        """Returns the verifier of a command that started a minute after the users, and built for 10 s."""
        self.sleep(60)
        since = unix_now()
        self.sleep(10)
        nodes = {host: AppNode(host, release, has_queues=True) for host, release in self.releases.items()}
        plan = SimpleNamespace(
            operation=operation,
            target=Target(target, ""),
            nodes=nodes,
            before=dict(self.releases),
            drained=frozenset(),
            is_first=not any(self.releases.values()),
        )
        settings = settings_of(self.inventory, options)
        if operation != "deploy" or not any(self.releases.values()):
            settings = replace(settings, bake_seconds=0)
        self.plan, self.settings = plan, settings
        application = self.inventory.checked_application()
        return verifier.Verifier(self.inventory, self, self, application, plan, settings, since=since)

    def roll_out(self, verifier, batches=None):
        """Returns the reasons for a rollback, and stores the last check's result in `still_failing`."""
        hosts, target = list(self.releases), self.plan.target.id
        batches = batches or [batch for batch in (hosts[:1], hosts[1:]) if batch]
        with verifier.following(self.output.append, print, self.stopping):
            self.sleep(5)
            self.worker_release = target
            verifier.workers_switched(hosts)
            started, self.switched, reasons = self.now, [], []
            for batch in batches:
                self.releases |= dict.fromkeys(batch, target)
                self.switched += batch
                verifier.switched(batch, unix_now())
                if self.settings.bake_seconds and (
                    failures := verifier.verdict(batch, is_last=batch is batches[-1])
                ):
                    reasons = list(failures.values())
                    break
            self.watched = self.now - started
            if (reasons := reasons or verifier.verify(hosts)) and self.plan.operation == "deploy":
                verifier.stop_steering()
                self.releases, self.worker_release = dict(self.plan.before), OLD
                verifier.switched_back(hosts)
            self.still_failing = verifier.still_failing()
        return reasons

    def deploy(self, **options):
        return self.roll_out(self.verifier(**options))
