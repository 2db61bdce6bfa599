"""What `bulkhead status` checks on the worker hosts."""

from bulkhead.node.application import probe
from bulkhead.status.judge import Judge
from bulkhead.status.tier import Fields, Response, TierStatus
from bulkhead.status.tiers.workers import background, consumers, screen, tasks


def _parse(response: Response) -> Fields:
    return {"task_runs": response.parsed("task_runs", lambda runs: tuple(map(tuple, runs))) or ()}


def _check(judge: Judge) -> Fields:
    tasks.failing(judge)
    return {
        "workers": consumers.workers(judge),
        "scheduler": consumers.scheduler(judge),
        "processes": background.processes(judge),
        "timers": background.timers(judge),
    }


# app_servers/tier.py parses the releases of both tiers.
STATUS = TierStatus("workers", probe, parse=_parse, check=_check, sections=screen.sections)
