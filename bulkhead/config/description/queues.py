"""Background tasks of an application: Celery's queues, and tasks on a schedule."""

from typing import Literal

from pydantic import Field, model_validator
from pydantic_core import PydanticCustomError

from bulkhead.config.description.forms import CronTime, QueueName
from bulkhead.config.schema import MemoryMegabytes, Model, Positive, Text


class Queue(Model):
    """A class of background tasks with its own workers, so that it cannot starve other queues."""

    concurrency: Positive = Field(
        2,
        description="Parallel tasks on each worker host. Each uses a process and a database connection. "
        "Default: 2, and on hosts with over 4 GB one for each 2 GB.",
    )
    prefetch: Positive = Field(1, description="Messages that each process reserves in advance.")
    soft_time_limit_seconds: Positive = Field(600, description="After this time a task is asked to stop.")
    time_limit_seconds: Positive = Field(
        630, description="After this time a task is killed. It becomes a dead letter."
    )
    drain_deadline_seconds: Positive = Field(
        660, description="Time for a drained worker to finish its tasks."
    )
    memory_megabytes: MemoryMegabytes = Field(
        384,
        description="Limit for the queue's processes on one worker host. Default: they can grow into the "
        "host's [memory ceiling](hosts.md#the-applications-ceiling).",
    )


class Schedule(Model):
    """A scheduled task. One scheduler starts it for the whole cluster."""

    task: Text = Field(description="The task's name in the application.")
    queue: QueueName = Field(description="A queue of `queues`.")
    every_seconds: Positive | None = Field(None, description="Interval. Set either this or `cron`.")
    cron: CronTime | None = Field(
        None, description="Five fields as in crontab(5), in UTC. Set either this or `every_seconds`."
    )
    missed: Literal["catch_up", "skip"] = Field(
        "skip",
        description="A run missed while the scheduler was down: `catch_up` runs it once, `skip` does not.",
    )

    @model_validator(mode="after")
    def _has_one_schedule(self) -> Schedule:
        if (self.every_seconds is None) == (self.cron is None):
            raise PydanticCustomError("form", "must have either every_seconds or cron")
        return self
