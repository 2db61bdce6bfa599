"""Asks a host what a release needs of the database's schema, and has it make those changes (ADR 55)."""

import json
import shlex
from collections.abc import Mapping, Sequence

from bulkhead.cluster.lock import Actions
from bulkhead.config.description.application import Application
from bulkhead.config.description.own_settings import Settings
from bulkhead.config.inventory import Inventory
from bulkhead.errors import HostError
from bulkhead.node.schema.plan import SchemaPlan
from bulkhead.operations.releases.failure import failure
from bulkhead.operations.releases.manifest import PROGRAM
from bulkhead.operations.releases.program import call


class Schema:
    def __init__(
        self,
        inventory: Inventory,
        actions: Actions,
        application: Application,
        settings: Mapping[str, Settings],
        seconds: Mapping[str, int],
    ) -> None:
        self._inventory, self._actions, self._settings, self.seconds = inventory, actions, settings, seconds
        interface = max((pool.interface for pool in application.http_pools.values()), default="wsgi")
        self.entry = str(getattr(application, interface))

    def analyse(self, host: str, release: str, running: Sequence[str], *, migrates: bool) -> SchemaPlan:
        """`migrates`: the application's command will run, with the settings that this deploy brings."""
        own = json.dumps(self._settings[host] if migrates else None)
        arguments = ["analyse", release, self.entry, *_options(running, migrates)]
        return SchemaPlan(**json.loads(self._call(host, arguments, own)))

    def migrate(
        self, host: str, release: str, running: Sequence[str], *options: str, migrates: bool
    ) -> tuple[str, HostError | None]:
        """Returns the output, which also matters after a failure, and the error."""
        target = self._inventory.host(host)
        arguments = ["migrate", release, self.entry, *options, *_options(running, migrates)]
        result = PROGRAM.of(target.suffix).run_when_idle(
            self._actions, target, *arguments, seconds=self.seconds[host]
        )
        error = failure(target, "the migration failed", result, action="migrate") if result.code else None
        return result.stdout, error

    def gate(self, host: str, change: str) -> None:
        self._call(host, ["gate", change])

    def clean_up(self, host: str, release: str, keep: Sequence[str]) -> list[str]:
        """Drops what migrations have kept for other releases than these. Returns a line for each."""
        return self._call(host, ["clean-up", release, self.entry, "--keep", *keep]).splitlines()

    def _call(self, host: str, arguments: Sequence[str], stdin: str | None = None) -> str:
        target = self._inventory.host(host)
        return call(self._actions, target, shlex.join(arguments), self.seconds[host], stdin)


def _options(running: Sequence[str], migrates: bool) -> list[str]:
    return [*([] if migrates else ["--no-command"]), "--running", *running]
