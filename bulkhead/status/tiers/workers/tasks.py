"""Celery tasks that keep failing in the live release."""

from collections import defaultdict

from bulkhead.config.problem import listed
from bulkhead.node.application.probe import FAILED_RUNS
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.terminal.text import printable


def failing(audit: Audit) -> None:
    runs: defaultdict[str, list[tuple[float, bool]]] = defaultdict(list)
    for node in audit.reached("workers"):
        for at, task, release, failed in node.task_runs:
            if node.release and release == node.release.current:
                runs[task].append((at, failed))
    names = [
        printable(task)
        for task, own in sorted(runs.items())
        if sum(failed for _, failed in sorted(own)[-FAILED_RUNS:]) == FAILED_RUNS
    ]
    if names:
        message = f"the last {FAILED_RUNS} runs of {listed(names)} failed"
        audit.report(Code.task_failing, ",".join(names), message, "bulkhead logs workers --errors --since 1h")
