"""Connects Celery's signals to the error log, the task metrics and a deploy's verdict."""

from __future__ import annotations

import contextlib
import json
import os
import time
from datetime import datetime
from typing import Any

from bulkhead.node.application import error_log, gates, task_metrics
from bulkhead.node.instance import SUFFIX

REQUEST_HEADER = "bulkhead_request_id"
PUBLISHED_HEADER = "bulkhead_published"
OUTCOMES = {"SUCCESS": "succeeded", "FAILURE": "failed", "RETRY": "retried"}


def label_messages() -> None:
    """Messages that this process publishes carry their time, and the id of the request that caused them."""
    try:
        from celery import signals
    except ImportError:
        return

    def label(headers: dict[str, Any], **_: Any) -> None:
        headers[PUBLISHED_HEADER] = time.time()
        work = error_log.current.get()
        if work is not None and work.request_id:
            headers[REQUEST_HEADER] = work.request_id

    signals.before_task_publish.connect(label, weak=False)


def watch_tasks(queue: str) -> None:
    """Logs the failures of this worker's tasks, and counts all of them."""
    from celery import signals

    started: dict[str, float] = {}

    def start(task_id: str, task: Any, **_: Any) -> None:
        if not task.request.is_eager:  # an eager task is part of the one that calls it
            started[task_id] = time.time()
            request_id = str(task.request.get(REQUEST_HEADER) or "")
            error_log.current.set(error_log.Work(f"task {task.name}", request_id, str(task_id)))

    def fail(sender: Any, task_id: str, exception: BaseException, **_: Any) -> None:
        if error_log.current.get() is None:
            # The main process reports a task whose process was killed. Celery logs that itself.
            task_metrics.send(queue, sender.name, "failed", 0, None)
            log_outcome(sender.name, 0, failed=True)
        elif task_id in started and not isinstance(exception, tuple(sender.throws)):
            error_log.report(exception)

    def finish(task_id: str, task: Any, state: str | None = None, retval: Any = None, **_: Any) -> None:
        if (started_at := started.pop(task_id, None)) is None:
            return
        error_log.current.set(None)
        if state in OUTCOMES:
            seconds = max(0.0, time.time() - started_at)
            task_metrics.send(
                queue, task.name, OUTCOMES[state], seconds, wait_seconds(task.request, started_at)
            )
            error = {"FAILURE": retval, "RETRY": getattr(retval, "exc", None)}.get(state)
            log_outcome(task.name, seconds, failed=not isinstance(error, (type(None), *task.throws)))

    signals.task_prerun.connect(start, weak=False)
    signals.task_failure.connect(fail, weak=False)
    signals.task_postrun.connect(finish, weak=False)


def log_outcome(task: str, seconds: float, *, failed: bool) -> None:
    """Writes the entry that a deploy reads (probes/outcomes.py). Celery's own depend on LOGGING."""
    release = os.environ.get("RELEASE_ID", "").removesuffix(gates.NEXT)
    message = json.dumps({"task": task, "release": release, "failed": failed, "seconds": round(seconds, 3)})
    # journald limits the rate of each priority separately, so these displace none of the application's.
    error_log.send(message, error_log.DEBUG, {"SYSLOG_IDENTIFIER": error_log.OUTCOMES + SUFFIX})


def wait_seconds(request: Any, started: float) -> float | None:
    """How long a task was due before it started. None if its publisher was not a pool or a worker."""
    due = request.get(PUBLISHED_HEADER)
    if not isinstance(due, float):
        return None
    with contextlib.suppress(TypeError, ValueError):
        due = max(due, datetime.fromisoformat(request.eta).timestamp())
    return max(0.0, started - due)
