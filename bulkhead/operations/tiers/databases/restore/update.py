"""Updates the restore program during a disaster, when a full converge cannot succeed."""

from __future__ import annotations

from collections.abc import Sequence

from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.playbooks import run_playbook
from bulkhead.operations.tiers.databases.restore.cluster import RealDatabases


def update_restore_programs(operation: Operation, databases: RealDatabases, hosts: Sequence[str]) -> None:
    """Installs this version's programs on hosts that an older version converged. Needs no etcd or
    database."""
    if outdated := [host for host in hosts if databases.is_outdated(host)]:
        if operation.dry_run:
            raise RefusedError(
                f"{listed(outdated)}: the restore program is too old for a dry run.",
                hint="Without --dry-run, the command updates it, shows its plan and asks.",
            )
        arguments = ["--tags", "pgbackrest,restore", "--limit", ",".join(outdated)]
        run_playbook("databases", arguments, {}, again=operation.name)
