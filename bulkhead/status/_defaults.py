"""Choices of a project that protect it less than those of `bulkhead new`."""

from __future__ import annotations

from bulkhead.config.backup_hosts import repository_hosts
from bulkhead.status.codes import Code
from bulkhead.status.judge import Judge


def check(judge: Judge) -> None:
    _missing_settings(judge)
    for name in judge.inventory.with_own_database:
        message = f"{name} has its own DATABASE_URL. Bulkhead does not back up or monitor that database"
        judge.report(Code.own_database, name, message, "see docs/settings.md#your-own-database")


def _missing_settings(judge: Judge) -> None:
    """Any value counts as a decision, also `false`."""
    inventory = judge.inventory
    hosts, brokers = list(inventory.everyone.values()), inventory.hosts("brokers")
    settings = {
        "base_unattended_security_updates": hosts,
        "base_disk_budget": hosts,
        "pki_renew_on_deploy": hosts,
        "journal_upload_enabled": hosts if len(hosts) > 1 else [],
        "rabbitmq_version": brokers if len(brokers) > 1 else [],
    }
    missing = [
        name for name, affected in settings.items() if any(name not in host.variables for host in affected)
    ]
    databases = {host.name for host in inventory.hosts("databases")}
    if (
        len(databases) > 1
        and databases.intersection(repository_hosts(inventory))
        and not inventory.hosts("backups")
    ):
        missing.append("the group backups")
    if missing and "lab_name" not in inventory.variables:
        message = f"new projects have safer defaults, which this one has not set: {', '.join(missing)}"
        judge.report(
            Code.default_not_adopted, judge.environment, message, "see docs/maintenance.md#safer-defaults"
        )
