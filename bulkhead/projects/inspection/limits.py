"""The time limits of the project's requests and tasks, where they are longer than Bulkhead's."""

import re
from collections.abc import Iterable, Sequence

from bulkhead.config.description.pools import HttpPool
from bulkhead.config.description.queues import Queue
from bulkhead.projects.inspection.commands import Command, of_project
from bulkhead.projects.inspection.description import Description
from bulkhead.projects.inspection.layout import ASIDE, HERE, Layout
from bulkhead.projects.inspection.settings import Settings

_GRACE_SECONDS = 30


def of_requests(layout: Layout) -> dict[str, int]:
    """Fields of the pool."""
    servers = [command for command in of_project(layout) if "gunicorn" in " ".join(command.words)]
    values = [value for command in servers for value in command.option("-t", "--timeout")]
    for path in layout.tree.below(HERE, "gunicorn*.py"):
        if ASIDE.isdisjoint(path.parts):
            values += re.findall(r"(?m)^timeout *= *(\d+) *(?:#|$)", layout.tree.text(path))
    for text in layout.start_files():
        values += re.findall(r"""gunicorn\b.*--timeout[ =",']+(\d+)""", text.replace("\\\n", " "))
    seconds = _longest(values)
    if seconds <= HttpPool.model_fields["timeout_seconds"].default:
        return {}
    return {
        "timeout_seconds": seconds,
        "server_timeout_seconds": seconds + 5,
        "drain_deadline_seconds": seconds + _GRACE_SECONDS,
    }


def of_queue(
    name: str, settings: Settings, commands: Sequence[Command], description: Description
) -> dict[str, int]:
    """Fields of the queue. `commands`: those of Celery."""
    workers = [
        command
        for command in commands
        if "worker" in command.words
        and name in (",".join(command.option("-Q", "--queues")) or name).replace(" ", "").split(",")
    ]
    if any("1" in worker.option("-c", "--concurrency") for worker in workers):
        description.remark(
            f"The queue {name} ran one task at a time. Each worker host now runs its own, so lock tasks that "
            "must not overlap."
        )
    hard, soft = (
        _longest(value for worker in workers for value in worker.option(option))
        or _longest(settings.value(f"{prefix}_TASK_{setting}") for prefix in ("CELERY", "CELERYD"))
        for option, setting in (("--time-limit", "TIME_LIMIT"), ("--soft-time-limit", "SOFT_TIME_LIMIT"))
    )
    if not 0 < soft < (hard or soft + 1):
        soft = hard  # so that no task is stopped earlier than before
    if (
        soft <= Queue.model_fields["soft_time_limit_seconds"].default
        and hard <= Queue.model_fields["time_limit_seconds"].default
    ):
        return {}
    hard = hard if hard > soft else soft + _GRACE_SECONDS
    return {
        "soft_time_limit_seconds": soft,
        "time_limit_seconds": hard,
        "drain_deadline_seconds": hard + _GRACE_SECONDS,
    }


def _longest(values: Iterable[object]) -> int:
    return max((int(text) for text in map(str, values) if re.fullmatch(r"[0-9]{1,7}", text)), default=0)
