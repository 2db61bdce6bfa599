"""Celery tasks that the failure of a host would lose."""

from __future__ import annotations

import sys
from collections.abc import Iterator

from bulkhead.node.app_check.model import Finding, Site


def tasks(site: Site) -> Iterator[Finding]:
    if not site.has_workers:
        return
    state = sys.modules.get("celery._state")
    # Celery creates a fallback application, which has no tasks of the project.
    apps = [app for app in state._get_active_apps() if app.main != "default"] if state else []
    if apps:
        is_redelivered = any(app.conf.task_acks_late for app in apps)
    elif site.environment.get("QUEUES"):  # only views or workers import the application
        is_redelivered = any(value for name, value in site.settings.items() if name.endswith("_ACKS_LATE"))
    else:
        return
    if not is_redelivered:
        yield Finding(
            "lost_tasks",
            "CELERY_TASK_ACKS_LATE",
            "a running Celery task is lost if its host dies, unless the task has acks_late",
            "Set acks_late=True on the tasks that are safe to run twice, then waive this (docs/workers.md).",
        )
