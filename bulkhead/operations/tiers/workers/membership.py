"""How a worker host joins and leaves the cluster."""

from bulkhead.config.description.background import needs_workers
from bulkhead.config.footprint import Footprint
from bulkhead.config.tiers import CATCH_UP_UNIT
from bulkhead.operations.skeleton.membership import Membership
from bulkhead.operations.skeleton.survey import Survey


class Workers(Membership):
    group = "workers"
    keys = ("application_secrets",)

    def __init__(self, survey: Survey) -> None:
        super().__init__(survey)
        self._applications = survey.inventory.per_application
        self.minimum = int(any(needs_workers(own.application) for own in self._applications))
        self.release_files = tuple(file for own in self._applications for file in _files(own.footprint))

    def units(self) -> tuple[str, ...]:
        catch_up = (own.footprint.unit(CATCH_UP_UNIT) for own in self._applications)
        return (*catch_up, *(f"{own.application_name}-*" for own in self._applications), "volume-backup*")

    def own_units(self) -> tuple[str, ...]:
        kinds = ("timer-", "process-", "beat@", "queue-")
        return tuple(f"{own.application_name}-{kind}*" for own in self._applications for kind in kinds)

    def serves(self, name: str) -> bool:
        release = self.survey.nodes[name].release
        if not needs_workers(self.survey.inventory.application):  # the survey has only the first's release
            return bool(self.minimum and release)
        return bool(release and release.current and release.drained is None)


def _files(footprint: Footprint) -> tuple[str, ...]:
    return (*map(footprint.services_file, ("celery", "processes", "timers")), footprint.drain_mark)
