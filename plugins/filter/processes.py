"""Filters for the variables of role processes."""

from collections.abc import Iterable, Mapping
from typing import Any

from bulkhead.config.description.background import copies
from bulkhead.node.application.schedule import parse_schedule

_FIELDS = ("command", "memory_megabytes", "drain_deadline_seconds")


def process_services(commands: Iterable[Mapping[str, Any]], start_deadline_seconds: int) -> dict[str, Any]:
    """One entry for each copy, as the programs on the host read them."""
    services: dict[str, list[dict[str, Any]]] = {"processes": [], "singles": []}
    for command in commands:
        single = command.get("single", False)
        for name in copies(command["name"], 1 if single else command.get("copies", 1)):
            fields = {field: command[field] for field in _FIELDS}
            entry = {"name": name, **fields, "start_deadline_seconds": start_deadline_seconds}
            services["singles" if single else "processes"].append(entry)
    return services


def timer_calendars(timer: Mapping[str, Any]) -> list[str]:
    """Values of OnCalendar= for the timer."""
    return parse_schedule(timer.get("cron"), timer.get("every_seconds")).calendars()


class FilterModule:
    def filters(self) -> dict[str, Any]:
        return {"process_services": process_services, "timer_calendars": timer_calendars}
