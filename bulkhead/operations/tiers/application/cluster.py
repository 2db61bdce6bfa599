"""Installs, checks and switches releases on hosts, over SSH and under the environment's lock."""

import json
import operator
import shlex
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.config.description.application import Application
from bulkhead.config.description.background import services_of
from bulkhead.config.description.own_settings import Settings
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.role import is_deployer
from bulkhead.errors import FATAL, Error, HostError, UnreachableError
from bulkhead.node.release.services import KINDS
from bulkhead.node.waiting import poll_until
from bulkhead.operations.releases.known_warnings import KnownWarnings
from bulkhead.operations.releases.manifest import Release, Say
from bulkhead.operations.releases.program import START_DEADLINE_SECONDS, call
from bulkhead.operations.releases.store.staging import stage
from bulkhead.operations.tiers.app_servers.drain import (
    Pools,
    wait_for_states,
)
from bulkhead.operations.tiers.application import checks, live_settings
from bulkhead.operations.tiers.application.facts import application_hosts, listing
from bulkhead.operations.tiers.application.hosts import Target
from bulkhead.operations.tiers.application.schema import Schema
from bulkhead.operations.tiers.load_balancers.site_hold import SiteHold
from bulkhead.status.outside import public_names

MIGRATE_DEADLINE_SECONDS = 900  # default of the role release
MARGIN_SECONDS = 60  # what the program and systemd add to a deadline
LEASE_TIMEOUT_SECONDS = 10
CHECK_SECONDS = 180  # more than the program's own limit


Results = Mapping[str, str | Error]  # each host's output


class DeployCluster(Pools):
    def __init__(
        self,
        inventory: Inventory,
        connections: Connections,
        actions: Actions,
        application: Application,
        release: Release | None = None,
        settings: Mapping[str, Settings] | None = None,
        known: KnownWarnings | None = None,
    ) -> None:
        super().__init__(inventory, connections, actions, application)
        self._application = application
        self._release = release  # has the archive to send; None if every host has the release
        self._settings = settings or {}
        self._known = known or KnownWarnings()
        # Read here, so that an invalid setting is an error before anything is switched.
        self._switch_seconds, self._migrate_seconds = self._deadlines()
        self.schema = Schema(inventory, actions, application, self._settings, self._migrate_seconds)
        self.hold = SiteHold(inventory, connections, application.footprint.suffix)

    def send(self, hosts: Sequence[str], say: Say = print) -> Mapping[str, Error | None]:
        """Copies the archive to the hosts. They unpack and verify it; no service changes yet."""
        if self._release is None:
            reason = "it does not have the release, and the release store has no archive of it."
            return {host: HostError(host, reason) for host in hosts}
        return stage(
            self._connections, self._actions, self._release, [*map(self._inventory.host, hosts)], say
        )

    def configure(self, hosts: Sequence[str], release: str) -> Results:
        """Stages the settings and secrets. They take effect when the host switches."""

        def send(host: Host) -> str:
            settings = json.dumps(self._settings[host.name])
            return call(
                self._actions, host, f"configure {release}", self._switch_seconds[host.name], settings
            )

        return self._connections.map_hosts([self._inventory.host(name) for name in hosts], send)

    def check(self, host: str, release: str, say: Callable[[str], None]) -> None:
        """Raises RefusedError if a problem of the settings blocks the deploy."""
        if not is_deployer():  # the converge that added the key has checked this
            live_settings.require_accepted(self._inventory, self._connections, self._inventory.host(host))
        problems = self.load_settings(host, release)["problems"]
        checks.enforce(
            self._application.checks,
            host,
            problems,
            say,
            known=self._known,
            command_line=self._inventory.command_line,
        )

    def load_settings(self, host: str, release: str, *, trials: bool = False) -> dict[str, list[Any]]:
        """The `problems` and `variables` of the settings, through each entry point that a pool uses. Also
        the `trials`, if they are asked for."""
        application, inventory = self._application, self._inventory
        servers, workers = application_hosts(inventory, application)
        previews = inventory.variables.get("previews") or {}
        cluster = {
            "names": public_names(inventory),
            "host_count": len({host.name for host in (*servers, *workers)}),
            "has_workers": bool(application.queues or application.processes),
            "previews_domain": str(previews.get("domain", "")).removeprefix("*."),
        }
        extras: dict[str, object] = {"trials": application.celery} if trials else {}
        results: dict[str, list[Any]] = {}
        problems, variables = [], set()
        for interface in sorted({pool.interface for pool in application.http_pools.values()}):
            request = json.dumps({"settings": self._settings[host], "cluster": cluster, "extras": extras})
            command = f"check {release} {getattr(application, interface)}"
            try:
                report = json.loads(
                    call(self._actions, inventory.host(host), command, CHECK_SECONDS, request)
                )
            except (*FATAL, UnreachableError):
                raise
            except HostError as error:
                report = {"problems": [{"check": "load", "setting": "", "message": error.reason}]}
            problems += report["problems"]
            variables.update(report.get("variables", ()))
            results |= {name: report[name] for name in extras if report.get(name) is not None}
            extras = {}  # once is enough
        return {"problems": problems, "variables": sorted(variables), **results}

    def after(self, host: str, release: str, command: Sequence[str]) -> str:
        return self._call(host, f"after {release} {shlex.join(command)}", self._migrate_seconds[host])

    def _call(self, host: str, arguments: str, seconds: float) -> str:
        return call(self._actions, self._inventory.host(host), arguments, seconds)

    def start(
        self, parts: Mapping[str, Sequence[str]], target: Target, fallbacks: Mapping[str, str | None]
    ) -> Results:
        """Starts the release behind closed gates, and waits until it is ready."""

        def arguments(host: str) -> list[str]:
            fallback = ["--fallback", release] if (release := fallbacks.get(host)) else []
            return ["start", target.id, "--sha256", target.sha256, *fallback, "--only", *parts[host]]

        return self._step({host: arguments(host) for host in parts})

    def flip(self, hosts: Sequence[str], release: str, *parts: str) -> Results:
        return self._step(dict.fromkeys(hosts, ("flip", release, "--only", *parts)))

    def pause(self, hosts: Sequence[str], release: str, *, is_return: bool) -> Results:
        """Loads the release behind closed gates, and stops all background work once that has finished."""
        arguments = ["pause", release, self.schema.entry, *["--return"] * is_return]
        longest = max((timer.timeout_seconds for timer in self._application.timers.values()), default=0)
        return self._step(dict.fromkeys(hosts, arguments), extra_seconds=longest)

    def close(self, hosts: Sequence[str], release: str) -> Results:
        return self._step(dict.fromkeys(hosts, ("close", release)))

    def reopen(self, hosts: Sequence[str], release: str) -> Results:
        return self._step(dict.fromkeys(hosts, ("reopen", release)))

    def wait_stopped(self, hosts: Sequence[str]) -> list[str]:
        """Returns those that respond, and still run the application after the deadline of a switch."""

        def runs(host: Host) -> bool:
            services = listing(self._connections, host)
            return any(state["running"] for kind in KINDS for state in services[kind].values())

        def running() -> list[str]:
            results = self._connections.map_hosts(map(self._inventory.host, hosts), runs)
            return [host for host, result in results.items() if result is True]

        seconds = max(self._switch_seconds.values())
        return poll_until(running, operator.not_, seconds=seconds, poll_seconds=1)

    def wait_in_service(self, hosts: Sequence[str]) -> Mapping[str, str]:
        """Returns the reason for each server that some load balancer does not route to."""
        if not (hosts and self.has_balancers):
            return {}
        return wait_for_states(self, hosts, "in service", lambda server: server.serving, self.pools)

    def stop_old(self, hosts: Sequence[str], release: str, parts: Sequence[str]) -> Results:
        return self._step(dict.fromkeys(hosts, ("stop-old", release, "--only", *parts)))

    def finish(self, hosts: Sequence[str], release: str, keep: int, spare: Sequence[str]) -> Results:
        """Stops the old release, and removes all but `keep` releases."""
        return self._step(dict.fromkeys(hosts, ("finish", release, "--keep", str(keep), "--spare", *spare)))

    def revert(self, releases: Mapping[str, str | None], parts: Sequence[str]) -> Results:
        """None: the host has no release to return to."""
        return self._step(
            {host: ["revert", *filter(None, [releases[host]]), "--only", *parts] for host in releases}
        )

    def lease(self, hosts: Sequence[str], change: str) -> Results:
        return self._connections.map_hosts(
            map(self._inventory.host, hosts),
            lambda host: self._call(host.name, f"lease {change}", LEASE_TIMEOUT_SECONDS),
        )

    def _step(self, arguments: Mapping[str, Sequence[str]], extra_seconds: int = 0) -> Results:
        return self._connections.map_hosts(
            map(self._inventory.host, arguments),
            lambda host: self._call(
                host.name, shlex.join(arguments[host.name]), self._switch_seconds[host.name] + extra_seconds
            ),
        )

    def switch(self, host: str, target: Target) -> str:
        """All steps at once, for a host that serves nobody yet."""
        return self._call(host, f"switch {target.id} --sha256 {target.sha256}", self._switch_seconds[host])

    def reload(self, host: str) -> str:
        """Reloads the services one at a time."""
        services = len(self.pools) + sum(map(len, services_of(self._application.model_dump()).values()))
        return self._call(host, "reload", self._switch_seconds[host] * services)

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
            # After a change of settings, two instances stop in turn. Singles start after the old one's exit.
            switch[host.name] = 2 * (start + max(drains, default=0)) + MARGIN_SECONDS
            deadline = host.literal("release_migrate_deadline_seconds", MIGRATE_DEADLINE_SECONDS)
            migrate[host.name] = int(deadline) + MARGIN_SECONDS
        return switch, migrate
