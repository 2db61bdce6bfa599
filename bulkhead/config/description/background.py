"""The services of an application's background work, as worker hosts know them: by kind and name.

They take the plain description, because loading the models would slow down `bulkhead status`.
"""

from collections.abc import Mapping
from typing import Any

# Kinds that run once in the cluster. They switch last in a deploy, when every host has the release.
LAST = ("beat", "singles")
# Defaults of the role celery and of the model of a process.
BEAT_DRAIN_SECONDS = 15
PROCESS_DRAIN_SECONDS = 60


def copies(name: str, number: int) -> list[str]:
    """The services of a process. A name has no dot, so none of them is another process's."""
    return [name, *(f"{name}.{copy}" for copy in range(2, number + 1))]


def services_of(application: Mapping[str, Any]) -> dict[str, dict[str, int]]:
    """By kind and name: the seconds that each service has to finish its work."""
    services: dict[str, dict[str, int]] = {
        "queues": {
            name: int(queue["drain_deadline_seconds"])
            for name, queue in (application.get("queues") or {}).items()
        },
        "beat": {"beat": BEAT_DRAIN_SECONDS} if application.get("beat") else {},
        "processes": {},
        "singles": {},
    }
    for name, process in (application.get("processes") or {}).items():
        seconds = int(process.get("drain_deadline_seconds", PROCESS_DRAIN_SECONDS))
        if process.get("single"):
            services["singles"][name] = seconds
        else:
            services["processes"] |= dict.fromkeys(copies(name, process.get("copies", 1)), seconds)
    return services


def needs_workers(application: Mapping[str, Any]) -> bool:
    return any(services_of(application).values()) or bool(application.get("timers"))
