"""Celery tasks that the failure of a host would lose."""

from __future__ import annotations

import sys
from collections.abc import Iterator

from bulkhead.node.app_check.model import Finding, Site, in_overlay


def tasks(site: Site) -> Iterator[Finding]:
    if not site.has_workers:
        return
    state = sys.modules.get("celery._state")
    # Celery creates a fallback application, which has no tasks of the project.
    apps = [app for app in state._get_active_apps() if app.main != "default"] if state else []
    if apps:
        is_redelivered = any(app.conf.task_acks_late for app in apps)
        is_confirmed = any(
            "amqp" not in str(connection.transport_cls) or connection.transport_options.get("confirm_publish")
            for connection in (app.connection_for_write() for app in apps)  # it does not connect yet
        )
    elif site.environment.get("QUEUES"):  # only views or workers import the application
        is_redelivered = any(value for name, value in site.settings.items() if name.endswith("_ACKS_LATE"))
        is_confirmed = "bulkhead_celery" in sys.modules or any(
            site.get(f"{name}.confirm_publish") for name in site.settings if "TRANSPORT_OPTIONS" in name
        )
    else:
        return
    if not is_redelivered:
        yield Finding(
            "lost_tasks",
            "CELERY_TASK_ACKS_LATE",
            "a running Celery task is lost if its host dies, unless the task has acks_late",
            "Set acks_late=True on the tasks that are safe to run twice, then waive this (docs/workers.md).",
        )
    if not is_confirmed:
        yield Finding(
            "unconfirmed_tasks",
            "CELERY_BROKER_TRANSPORT_OPTIONS",
            "task.delay() does not wait for the broker, so a failover can lose the task without an error",
            "Remove confirm_publish from Celery's broker_transport_options."
            if "bulkhead_celery" in sys.modules
            else in_overlay("import bulkhead_celery"),
        )
