"""How an application server joins and leaves the cluster."""

from __future__ import annotations

from bulkhead.config.tiers import CATCH_UP_UNIT
from bulkhead.node.release.host import SERVICES_DIRECTORY
from bulkhead.operations.skeleton.membership import Membership


class AppServers(Membership):
    group = "app_servers"
    release_files = (f"{SERVICES_DIRECTORY}/gunicorn.json",)
    keys = ("application_secrets", "repository_ssh_host_key")

    def units(self) -> tuple[str, ...]:
        application = self.survey.inventory.application["name"]
        return (CATCH_UP_UNIT, "request-*", "repository-sshd.service", f"{application}-*", "volume-backup*")

    def own_units(self) -> tuple[str, ...]:
        application = self.survey.inventory.application
        pools = (f"{application['name']}-{pool}" for pool in application["pools"])
        patterns = (pool + end for pool in pools for end in (".*", "@*", "-ready@*", "-session*"))
        return ("request-*", "repository-sshd.service", *patterns)
