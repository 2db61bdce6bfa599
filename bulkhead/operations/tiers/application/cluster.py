"""Installs, checks and switches releases on hosts, over SSH and under the environment's lock."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import cycle, islice
from typing import Any, Protocol

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import Probe
from bulkhead.cluster.traffic import Request, unix_now
from bulkhead.cluster.waiting import poll_until
from bulkhead.config.description.application import Application
from bulkhead.config.description.background import services_of
from bulkhead.config.description.own_settings import Settings
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import FATAL, Error, FailedError, HostError
from bulkhead.node.application import health
from bulkhead.operations.releases.manifest import Release, Say
from bulkhead.operations.releases.program import START_DEADLINE_SECONDS, call
from bulkhead.operations.releases.store.local import RELEASE_ID
from bulkhead.operations.releases.store.staging import stage
from bulkhead.operations.tiers.app_servers.drain import (
    MARKS,
    Pools,
    RealPools,
)
from bulkhead.operations.tiers.app_servers.pools import ServerPool
from bulkhead.operations.tiers.application import checks, live_settings
from bulkhead.operations.tiers.application.facts import application_hosts
from bulkhead.operations.tiers.application.hosts import Target
from bulkhead.status.outside import public_name, public_names

RECEIVE_TIMEOUT_SECONDS = 300
SLOWEST_DISK = 5_000_000  # bytes per second
MIGRATE_DEADLINE_SECONDS = 900  # default of the role release
MARGIN_SECONDS = 60  # what the program and systemd add to a deadline
START_TIMEOUT_SECONDS = 60
PROBE_TIMEOUT_SECONDS = 60
PREFER_TIMEOUT_SECONDS = 5
VERIFY_SECONDS = 30
SMOKE_TEST_SECONDS = 20  # no request starts after this time
CRASHED = 425  # from a server's queue, for a request whose process died
CHECK_SECONDS = 180  # more than the program's own limit


class DeployCluster(Pools, Protocol):
    """The application hosts and load balancers that a deploy acts on. Tests use a fake."""

    def send(self, hosts: Sequence[str], say: Say = print) -> Mapping[str, Error | None]: ...

    def configure(self, hosts: Sequence[str], release: str) -> Mapping[str, str | Error]: ...

    def check(self, host: str, release: str, say: Callable[[str], None]) -> None: ...

    def migrate(self, host: str, release: str) -> str: ...

    def after(self, host: str, release: str, command: Sequence[str]) -> str: ...

    def start(self, host: str, release: str) -> None: ...

    def switch(
        self, host: str, target: Target, later: Sequence[str] = (), *, drained: bool = False
    ) -> str: ...

    def prefer(self, host: str, seconds: int) -> None: ...

    def probe(self, host: str, release: str) -> list[str]: ...

    def verify_release(self, host: str, release: str) -> list[str]: ...

    def smoke_test(self, host: str, pool: ServerPool, count: int) -> list[Request]: ...

    def prune(self, hosts: Sequence[str], keep: int, spare: Sequence[str]) -> Mapping[str, str | Error]: ...


class RealDeployCluster(RealPools):
    def __init__(
        self,
        inventory: Inventory,
        connections: Connections,
        actions: Actions,
        application: Application,
        release: Release | None = None,
        settings: Mapping[str, Settings] | None = None,
        have_packages: Collection[str] = (),
    ) -> None:
        super().__init__(inventory, connections, actions, application)
        self._application = application
        self._release = release  # has the archive to send; None if every host has the release
        self._settings = settings or {}
        self._have_packages = have_packages  # hosts with those of the release
        # Read here, so that an invalid setting is an error before anything is switched.
        self._switch_seconds, self._migrate_seconds = self._deadlines()

    def send(self, hosts: Sequence[str], say: Say = print) -> Mapping[str, Error | None]:
        """Copies the archive to the hosts. They unpack and verify it; no service changes yet."""
        if self._release is None:
            reason = "it does not have the release, and the release store has no archive of it."
            return {host: HostError(host, reason) for host in hosts}
        seconds = RECEIVE_TIMEOUT_SECONDS + self._release.manifest.unpacked_bytes / SLOWEST_DISK
        return stage(
            self._connections,
            self._actions,
            self._release,
            [self._inventory.host(host) for host in hosts],
            have_packages=self._have_packages,
            receive=lambda host, command: call(self._actions, host, command, seconds),
            say=say,
        )

    def configure(self, hosts: Sequence[str], release: str) -> Mapping[str, str | Error]:
        """Stages the settings and secrets. They take effect when the host switches."""

        def send(host: Host) -> str:
            settings = json.dumps(self._settings[host.name])
            return call(self._actions, host, f"configure {release}", START_TIMEOUT_SECONDS, settings)

        return self._connections.map_hosts([self._inventory.host(name) for name in hosts], send)

    def check(self, host: str, release: str, say: Callable[[str], None]) -> None:
        """Raises RefusedError if a problem of the settings blocks the deploy."""
        live_settings.require_accepted(self._inventory, self._connections, self._inventory.host(host))
        problems = self.load_settings(host, release)["problems"]
        checks.judge(self._application.checks, host, problems, say, command_line=self._inventory.command_line)

    def pending_migrations(self, host: str, release: str) -> list[str] | None:
        """As Django reports them, for a release that the host has. None if it cannot."""
        return self.load_settings(host, release, migrations=True).get("migrations")

    def load_settings(
        self, host: str, release: str, *, migrations: bool = False, trials: bool = False
    ) -> dict[str, list[Any]]:
        """The `problems` and `variables` of the settings, through each entry point that a pool uses. Also
        the `migrations` and `trials` that are asked for."""
        application, inventory = self._application, self._inventory
        servers, workers = application_hosts(inventory, application)
        cluster = {
            "names": public_names(inventory),
            "host_count": len({host.name for host in (*servers, *workers)}),
            "has_workers": bool(application.queues or application.processes),
        }
        extras: dict[str, object] = {"migrations": True} if migrations else {}
        extras |= {"trials": application.celery} if trials else {}
        results: dict[str, list[Any]] = {}
        problems, variables = [], set()
        for interface in sorted({pool.interface for pool in application.http_pools.values()}):
            request = json.dumps({"settings": self._settings[host], "cluster": cluster, "extras": extras})
            command = f"check {release} {getattr(application, interface)}"
            try:
                report = json.loads(
                    call(self._actions, inventory.host(host), command, CHECK_SECONDS, request)
                )
            except FATAL:
                raise
            except HostError as error:
                report = {"problems": [{"check": "load", "setting": "", "message": error.reason}]}
            problems += report["problems"]
            variables.update(report.get("variables", ()))
            results |= {name: report[name] for name in extras if report.get(name) is not None}
            extras = {}  # once is enough
        return {"problems": problems, "variables": sorted(variables), **results}

    def migrate(self, host: str, release: str) -> str:
        return self._call(host, f"migrate {release}", self._migrate_seconds[host])

    def after(self, host: str, release: str, command: Sequence[str]) -> str:
        return self._call(host, f"after {release} {shlex.join(command)}", self._migrate_seconds[host])

    def _call(self, host: str, arguments: str, seconds: float) -> str:
        return call(self._actions, self._inventory.host(host), arguments, seconds)

    def start(self, host: str, release: str) -> None:
        """Starts the release beside the current one. Does not wait until it is ready; `switch` does."""
        self._call(host, f"start {release}", START_TIMEOUT_SECONDS)

    def switch(self, host: str, target: Target, later: Sequence[str] = (), *, drained: bool = False) -> str:
        """`drained`: no load balancer sends requests to the host, and it has no session left."""
        command = f"switch {target.id} --sha256 {target.sha256}"
        command += f" --later {' '.join(later)}" if later else ""
        command += " --drained" if drained else ""
        command += " --revert" if target.reverts_settings else ""
        return self._call_services(host, command)

    def reload(self, host: str) -> str:
        return self._call_services(host, "reload")

    def _call_services(self, host: str, command: str) -> str:
        """For a command that may reload the services one at a time, as a switch to new settings does."""
        services = len(self.pools) + sum(map(len, services_of(self._application.model_dump()).values()))
        return self._call(host, command, self._switch_seconds[host] * services)

    def _deadlines(self) -> tuple[dict[str, int], dict[str, int]]:
        """Returns two timeouts by host: for a switch, which starts the new instances and drains the old ones,
        and for the migrations."""
        drains = [pool.drain_seconds for pool in self.pools]
        background = services_of(self._application.model_dump())
        drains += [seconds for services in background.values() for seconds in services.values()]
        switch, migrate = {}, {}
        for host in (*self._inventory.hosts("app_servers"), *self._inventory.hosts("workers")):
            start = max(
                int(host.literal(f"{role}_start_deadline_seconds", START_DEADLINE_SECONDS))
                for role in ("gunicorn", "celery", "processes")
            )
            # A single process starts only after its old instance has exited.
            start *= 2 if background["singles"] else 1
            switch[host.name] = start + max(drains, default=0) + MARGIN_SECONDS
            deadline = host.literal("release_migrate_deadline_seconds", MIGRATE_DEADLINE_SECONDS)
            migrate[host.name] = int(deadline) + MARGIN_SECONDS
        return switch, migrate

    def prefer(self, host: str, seconds: int) -> None:
        """Steers requests to the server. A load balancer that is down or outdated only slows the watch."""
        self._connections.map_hosts(
            self._inventory.hosts("load_balancers"),
            lambda lb: MARKS.of(lb.suffix).run(
                self._actions, lb, "prefer", host, seconds, seconds=PREFER_TIMEOUT_SECONDS
            ),
        )

    def probe(self, host: str, release: str) -> list[str]:
        """Sends requests from a load balancer to this server only, and returns the problems in its
        responses."""
        return self._problems(
            host, release, [(pool.port, path) for pool in self.pools for path in pool.paths]
        )

    def verify_release(self, host: str, release: str) -> list[str]:
        """Like probe(), with the readiness check only. It retries, because a busy server may reject one."""
        requests = [(pool.port, pool.paths[0]) for pool in self.pools if pool.paths]
        return poll_until(
            lambda: self._problems(host, release, requests),
            lambda problems: not problems,
            seconds=VERIFY_SECONDS,
            poll_seconds=1,
        )

    def _problems(self, host: str, release: str, requests: Sequence[tuple[int, str]]) -> list[str]:
        ready, name = self._application.health.ready, self._host_header(host)
        rows = self._request(host, requests)
        return [problem for row in rows if (problem := wrong_with(row, ready, release, name))]

    def smoke_test(self, host: str, pool: ServerPool, count: int) -> list[Request]:
        """Requests the pool's pages in turn from this server only. Sends fewer if they are slow."""
        pages = pool.paths[1:] or pool.paths
        requests = [(pool.port, page) for page in islice(cycle(pages), max(count, len(pages)))]
        rows = self._request(host, requests, seconds=SMOKE_TEST_SECONDS)
        return [
            Request(unix_now(), "", pool.name, host, status or -1, milliseconds, status in (None, CRASHED))
            for _port, _path, status, milliseconds, *_ in rows
        ]

    def _host_header(self, host: str) -> str:
        address = next(iter(self._inventory.public_addresses), host)
        return health.host_header(public_name(self._inventory, address))

    def _request(self, host: str, requests: Sequence[tuple[int, str]], **options: float) -> list[list[Any]]:
        """Returns the output of node/probes/pinned.py, from the first load balancer that responds."""
        server, name = self._inventory.host(host), self._host_header(host)
        arguments = {"server": host, "address": server.node_address, "host": name, "asks": requests}
        problems: list[str] = []
        for lb in self._inventory.hosts("load_balancers"):
            try:
                rows: list[list[Any]] = Probe("pinned").json(
                    self._connections, lb, json.dumps(arguments | options), seconds=PROBE_TIMEOUT_SECONDS
                )
            except HostError as error:
                problems.append(error.message)
            else:
                return rows
        raise FailedError(f"No load balancer could send a probe to {host}: {'; '.join(problems)}")

    def prune(self, hosts: Sequence[str], keep: int, spare: Sequence[str]) -> Mapping[str, str | Error]:
        """Removes old releases on all hosts in parallel. Releases in use are kept."""
        command = f"prune --keep {keep}" + (f" --spare {' '.join(spare)}" if spare else "")
        return self._connections.map_hosts(
            [self._inventory.host(host) for host in hosts],
            lambda host: call(self._actions, host, command, RECEIVE_TIMEOUT_SECONDS),
        )


def wrong_with(row: Sequence[Any], ready: str | None, release: str, host: str = "") -> str:
    """Returns the problem in a probe's response to a request for `host`, or ""."""
    _port, path, status, _milliseconds, served_by, text, *more = row
    title = re.search(r"<title>(.+?)</title>", text, re.DOTALL | re.IGNORECASE)
    text = " ".join((title[1] if title else text).split())
    if not isinstance(status, int):
        return f"{path}: {text}"
    if path == (ready or health.ANY_PAGE):
        location = more[0] if more else None
        problem = health.problem(status, path, host, stated=bool(ready), location=location, text=text)
    else:
        problem = f"{path} returned {status}: {text}" if status >= 500 else ""
    if problem:
        return problem
    # An application may use this header for something else.
    is_other_release = served_by != release and RELEASE_ID.fullmatch(served_by)
    return f"{path} was served by release {served_by}" if is_other_release else ""
