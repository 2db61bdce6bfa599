"""The scenario's two hosts. One runs the real clients, which connect through the load balancer."""

import dataclasses
import shutil
from collections.abc import Callable
from typing import Any

from bulkhead.cluster.connections import require_all
from bulkhead.cluster.lock import Actions
from bulkhead.config.places import FILES
from bulkhead.node.waiting import poll_until
from bulkhead.operations.releases.build.run import find_or_build
from bulkhead.operations.releases.manifest import Release
from bulkhead.operations.releases.store.staging import stage
from tests.forge import PORT, STATE, Forge, Person

__all__ = ["PORT", "PUBLIC", "Hosts", "Person", "wait_until"]

PUBLIC = "198.18.20.101"
# Generous: the scenario shares its cores with others.
PATIENCE_SECONDS = 120.0


def wait_until(condition: Callable[[], Any], what: str, seconds: float = PATIENCE_SECONDS) -> None:
    assert poll_until(condition, seconds=seconds, poll_seconds=0.2), f"{what}: not within {seconds:.0f} s"


class Hosts(Forge):
    def release(self, name: str) -> Release:
        """Builds a marked release of the forge, or takes it from the store, and sends it to the host."""
        source = STATE / "sources" / name
        shutil.rmtree(source, ignore_errors=True)
        shutil.copytree(
            FILES / "examples/forge",
            source,
            ignore=shutil.ignore_patterns("staticfiles", "__pycache__", ".*_cache"),
        )
        (source / "name").write_text(name)
        application = {**self.inventory.application, "source": str(source.relative_to(FILES))}
        release = find_or_build(
            dataclasses.replace(self.inventory, application=application), self.connections, print
        )
        actions = Actions(self.connections, None)
        require_all(stage(self.connections, actions, release, [self.server], print), activity="Staging")
        return release

    def sessions(self) -> list[str]:
        units = "systemctl list-units --plain --no-legend --state=running 'forge-ssh-session@*'"
        return [line.split()[0] for line in self.on(self.server, units).stdout.splitlines()]
