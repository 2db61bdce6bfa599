"""What `bulkhead status` checks on the worker hosts."""

from bulkhead.node.application import probe
from bulkhead.status.audit import Audit
from bulkhead.status.tier import Fields, Response, TierStatus
from bulkhead.status.tiers.workers import background, consumers, screen, tasks


def _parse(response: Response) -> Fields:
    return {"task_runs": response.parsed("task_runs", lambda runs: tuple(map(tuple, runs))) or ()}


def _check(audit: Audit) -> Fields:
    tasks.failing(audit)
    return {
        "workers": consumers.workers(audit),
        "scheduler": consumers.scheduler(audit),
        "processes": background.processes(audit),
        "timers": background.timers(audit),
    }


# app_servers/tier.py parses the releases of both tiers.
STATUS = TierStatus("workers", probe, parse=_parse, check=_check, sections=screen.sections)
