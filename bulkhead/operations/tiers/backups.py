"""Backup hosts and builders, which may have the only backups: how they restart, join and leave."""

from collections.abc import Collection

from bulkhead.config.backup_hosts import choose
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.operations.skeleton.membership import Membership
from bulkhead.operations.skeleton.service import LiveTier, Service
from bulkhead.operations.skeleton.survey import Survey
from bulkhead.status.tiers.databases.backups import KEY, repositories_in_use

NOTICE = "A backup that runs while its backup host restarts fails, and is retried."


class Backups(Membership):
    group = "backups"
    minimum = 0
    more_units = ("pgbackrest.service", "restic-rest-server.service")

    def __init__(self, survey: Survey) -> None:
        super().__init__(survey)
        if not self.hosts:  # database hosts may have the repositories; Builders covers a builder
            self.hosts = [name for name in self._repositories() if name not in survey.names("builders")]

    def _repositories(self) -> list[str]:
        variables = self.survey.inventory.variables
        if not variables.get(KEY) or variables.get("backup_s3"):
            return []
        return choose(self.survey.names, repositories_in_use(self.survey.nodes_of("databases")))

    def check_data(self, leaving: Collection[str]) -> None:
        repositories = self._repositories()
        if not (lost := [name for name in repositories if name in leaving]):
            return
        with_backup = {
            repository.name
            for node in self.survey.nodes_of("databases")
            if node.backups and node.backups.is_primary
            for repository in node.backups.repositories
            if repository.backups and not repository.error
        }
        others = [name for name in repositories if name not in leaving]
        if not with_backup.intersection(others):
            add = f"Put {lost[0]} and another host into the group backups, and run `bulkhead host.add HOST`. "
            raise RefusedError(
                f"{listed(lost)} has the only backups of the database.",
                hint=f"{'' if others else add}Take a backup there first: bulkhead db.backup --full",
            )

    def after_join(self, name: str) -> list[str]:
        if name not in self._repositories():
            return []
        return [f"{name} is a new backup repository. Take a backup now: bulkhead db.backup"]


class Builders(Backups):
    """Without the group `backups`, a builder may have the repository."""

    group = "builders"
    minimum = 1

    def after_join(self, name: str) -> list[str]:
        return [] if self.survey.names("backups") else super().after_join(name)


def service(tier: LiveTier) -> Service:
    return tier.without_drain(NOTICE)
