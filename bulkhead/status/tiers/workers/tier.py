"""What `bulkhead status` checks on the worker hosts."""

from __future__ import annotations

from bulkhead.node.application import probe
from bulkhead.status.judge import Judge
from bulkhead.status.tier import Fields, TierStatus
from bulkhead.status.tiers.workers import background, consumers, screen


def _check(judge: Judge) -> Fields:
    return {
        "workers": consumers.workers(judge),
        "scheduler": consumers.scheduler(judge),
        "processes": background.processes(judge),
        "timers": background.timers(judge),
    }


# app_servers/tier.py parses the releases of both tiers.
STATUS = TierStatus("workers", probe, check=_check, sections=screen.sections)
