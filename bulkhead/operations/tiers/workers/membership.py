"""How a worker host joins and leaves the cluster."""

from __future__ import annotations

from bulkhead.config.background import needs_workers
from bulkhead.config.tiers import CATCH_UP_UNIT
from bulkhead.node.release.host import DRAIN_MARK, SERVICES_DIRECTORY
from bulkhead.operations.skeleton.membership import Membership
from bulkhead.operations.skeleton.survey import Survey


class Workers(Membership):
    group = "workers"
    release_files = (
        *(f"{SERVICES_DIRECTORY}/{name}.json" for name in ("celery", "processes", "timers")),
        str(DRAIN_MARK),
    )
    keys = ("application_secrets",)

    def __init__(self, survey: Survey) -> None:
        super().__init__(survey)
        self.minimum = int(needs_workers(survey.inventory.application))

    def units(self) -> tuple[str, ...]:
        return (CATCH_UP_UNIT, f"{self.survey.inventory.application['name']}-*", "volume-backup*")

    def own_units(self) -> tuple[str, ...]:
        name = self.survey.inventory.application["name"]
        return tuple(f"{name}-{kind}*" for kind in ("timer-", "process-", "beat@", "queue-"))

    def serves(self, name: str) -> bool:
        release = self.survey.nodes[name].release
        return bool(self.minimum and release and release.current and release.drained is None)
