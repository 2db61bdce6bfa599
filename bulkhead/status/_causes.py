"""Separates dead hosts from the findings that only follow from them."""

from __future__ import annotations

from collections.abc import Sequence

from bulkhead.status.codes import Code
from bulkhead.status.judge import Finding

# Neither set has a finding with a remedy of its own, such as a promotion or a change of DNS.
_OF_DEAD_HOST = {Code.host_endpoint_failing, Code.backup_failed, Code.wal_archive_lag}
_OF_LOST_QUORUM = {
    *(Code.ledger_unreachable, Code.service_awaits_quorum, Code.patroni_unregistered),
    *(Code.postgres_no_sync_standby, Code.replication_stopped, Code.postgres_replica_misrouted),
    *(Code.scheduler_inactive, Code.process_inactive, Code.cache_no_primary_etcd),
    *(Code.endpoint_failing, Code.pool_down, Code.pool_degraded, Code.pool_errors, Code.path_failing),
    *(Code.server_down, Code.worker_disconnected, Code.queue_no_consumer, Code.queue_no_quorum),
}


def split(findings: Sequence[Finding]) -> tuple[list[Finding], list[Finding], list[Finding]]:
    """The causes, their likely symptoms, and all other findings."""
    dead = [finding for finding in findings if finding.code == Code.host_unreachable.name]
    quorum = [finding for finding in findings if dead and finding.code == Code.etcd_no_quorum.name]
    hosts = {finding.subject for finding in dead}

    def is_symptom(finding: Finding) -> bool:
        if any(code.name == finding.code for code in _OF_DEAD_HOST):
            return finding.subject in hosts
        return bool(quorum) and any(code.name == finding.code for code in _OF_LOST_QUORUM)

    causes, symptoms = dead + quorum, list(filter(is_symptom, findings))
    return causes, symptoms, [finding for finding in findings if finding not in causes + symptoms]
