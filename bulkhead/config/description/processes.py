"""Commands that an application runs on worker hosts: continuously, or on a schedule."""

from typing import Literal

from pydantic import Field, model_validator
from pydantic_core import PydanticCustomError

from bulkhead.config.description.forms import Command, CronTime
from bulkhead.config.schema import MemoryMegabytes, Model, Positive


class Process(Model):
    """A long-running command on worker hosts. It is restarted if it exits."""

    command: Command = Field(
        description="Program and arguments. It must shut down on SIGTERM.",
        examples=["[python, manage.py, process_events]"],
    )
    copies: Positive = Field(1, description="Copies on each worker host.")
    single: bool = Field(
        False,
        description="`true`: exactly one runs in the cluster. If its host fails, another one starts it.",
    )
    memory_megabytes: MemoryMegabytes = Field(256, description="Limit for one copy (systemd MemoryMax).")
    drain_deadline_seconds: Positive = Field(
        60, description="Time for the command to exit after SIGTERM. Then it is killed."
    )

    @model_validator(mode="after")
    def _is_single_or_copied(self) -> Process:
        if self.single and self.copies > 1:
            raise PydanticCustomError("form", "must have either copies or single: true")
        return self


class Timer(Model):
    """A scheduled command. Each run is on one worker host."""

    command: Command = Field(
        description="Program and arguments.", examples=["[python, manage.py, clearsessions]"]
    )
    every_seconds: Positive | None = Field(None, description="Interval. Set either this or `cron`.")
    cron: CronTime | None = Field(
        None, description="Five fields as in crontab(5), in UTC. Set either this or `every_seconds`."
    )
    missed: Literal["catch_up", "skip"] = Field(
        "skip",
        description="A run missed while no worker host was up: `catch_up` runs it once, `skip` does not.",
    )
    timeout_seconds: Positive = Field(3600, description="After this time a run is stopped.")
    memory_megabytes: MemoryMegabytes = Field(256, description="Limit for one run (systemd MemoryMax).")

    @model_validator(mode="after")
    def _has_one_schedule(self) -> Timer:
        if (self.every_seconds is None) == (self.cron is None):
            raise PydanticCustomError("form", "must have either every_seconds or cron")
        return self
