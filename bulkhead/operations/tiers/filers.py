"""Filers, which may have the only copy of a volume: how they restart, join and leave."""

from __future__ import annotations

from collections.abc import Collection

from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.operations.skeleton.membership import Membership
from bulkhead.operations.skeleton.service import LiveTier, Service

NOTICE = "Requests and tasks that use a filer's volumes wait while it restarts."


class Filers(Membership):
    group = "filers"
    minimum = 0
    more_units = ("volume-backup*",)

    def _volumes(self, filers: Collection[str]) -> dict[str, str]:
        """The states of their volumes, by id."""
        volumes = self.survey.inventory.variables.get("volumes") or []
        return {volume["id"]: volume.get("state", "") for volume in volumes if volume.get("filer") in filers}

    def check_inventory(self, leaving: Collection[str]) -> None:
        self.check_data(leaving)
        if volumes := self._volumes(leaving):
            raise RefusedError(
                f"The inventory has retired volumes on {listed(leaving)}: {listed(volumes)}.",
                hint="Delete them from `volumes`, then run this command again.",
            )

    def check_data(self, leaving: Collection[str]) -> None:
        if volumes := [name for name, state in self._volumes(leaving).items() if state != "retired"]:
            raise RefusedError(
                f"{listed(leaving)} has the only copy of the volumes {listed(volumes)}.",
                hint=f"Move their repositories (bulkhead volumes.evacuate {volumes[0]}), set "
                "`state: retired`, and converge.",
            )

    def after_join(self, name: str) -> list[str]:
        if not self._volumes([name]):
            return []
        return [f"If the disks of {name} were lost too, restore its volumes: bulkhead volumes.restore --help"]


def service(tier: LiveTier) -> Service:
    return tier.without_drain(NOTICE)
