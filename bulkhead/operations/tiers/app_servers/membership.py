"""How an application server joins and leaves the cluster."""

from bulkhead.config.tiers import CATCH_UP_UNIT
from bulkhead.operations.skeleton.membership import Membership
from bulkhead.operations.skeleton.survey import Survey


class AppServers(Membership):
    group = "app_servers"
    keys = ("application_secrets", "repository_ssh_host_key")

    def __init__(self, survey: Survey) -> None:
        super().__init__(survey)
        self._applications = survey.inventory.per_application
        self.release_files = tuple(own.footprint.services_file("gunicorn") for own in self._applications)

    def units(self) -> tuple[str, ...]:
        catch_up = (own.footprint.unit(CATCH_UP_UNIT) for own in self._applications)
        services = (f"{own.application_name}-*" for own in self._applications)
        return (*catch_up, "request-*", "repository-sshd.service", *services, "volume-backup*")

    def own_units(self) -> tuple[str, ...]:
        pools = (
            f"{own.application_name}-{pool}"
            for own in self._applications
            for pool in own.application["pools"]
        )
        patterns = (pool + end for pool in pools for end in (".*", "@*", "-ready@*", "-session*"))
        return ("request-*", "repository-sshd.service", *patterns)
