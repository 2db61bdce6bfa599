"""Prometheus and Alertmanager on a monitor.

Requests go through SSH, because both accept only the certificates of monitors.
"""

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

from bulkhead.cluster.programs import Probe, Runner, last_line
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.tiers import ALERTMANAGER, PROMETHEUS, Endpoint
from bulkhead.errors import FailedError, HostError, SettingsError

API = Probe("monitor_api")
TIMEOUT_SECONDS = 30.0


@dataclass(frozen=True)
class Request:
    path: str
    parameters: Mapping[str, object] | None = None  # a list repeats the parameter
    method: str = "GET"
    body: object = None  # sent as JSON

    @property
    def url(self) -> str:
        return f"{self.path}?{urlencode(self.parameters, doseq=True)}" if self.parameters else self.path


@dataclass(frozen=True)
class Response:
    status: int
    text: str


@dataclass(frozen=True)
class Monitor:
    runner: Runner
    host: Host

    def send(self, service: Endpoint, requests: Sequence[Request]) -> list[Response]:
        """The responses of PROMETHEUS or ALERTMANAGER, whatever their status, in one SSH round trip."""
        call = {
            "address": self.host.node_address,
            "port": service.port,
            "seconds": TIMEOUT_SECONDS,
            "requests": [
                (request.method, request.url, None if request.body is None else json.dumps(request.body))
                for request in requests
            ],
        }
        result = API.run(self.runner, self.host, secrets=call, seconds=TIMEOUT_SECONDS + 5, check=False)
        if result.code:
            raise HostError(
                self.host.name,
                f"{service.job.title()} does not respond: {last_line(result.stderr)}.",
                hint="See the problem: bulkhead status",
            )
        return [Response(*response) for response in json.loads(result.stdout)]

    def text(self, service: Endpoint, request: Request) -> str:
        """The body of a successful response. Raises HostError for any other."""
        (response,) = self.send(service, [request])
        if response.status >= 300:
            raise HostError(
                self.host.name,
                f"{service.job.title()} returned {response.status} for {request.path}: "
                f"{last_line(response.text)[:300]}",
            )
        return response.text

    def prometheus(self, path: str, **parameters: object) -> Any:
        """The `data` of /api/v1/PATH."""
        return json.loads(self.text(PROMETHEUS, Request(f"/api/v1/{path}", parameters)))["data"]

    def alertmanager(self, path: str, method: str = "GET", body: object = None, **parameters: object) -> Any:
        """The JSON of /api/v2/PATH, or None if the response is empty."""
        text = self.text(ALERTMANAGER, Request(f"/api/v2/{path}", parameters, method, body))
        return json.loads(text) if text.strip() else None


def monitors_of(inventory: Inventory, runner: Runner) -> list[Monitor]:
    """The environment's monitors. Raises SettingsError if it has none."""
    hosts = inventory.hosts("monitors")
    if not hosts:
        raise SettingsError(
            f"The environment {inventory.environment_name} has no monitors.",
            hint="Add one or two hosts to the group `monitors`, then run `bulkhead converge` "
            "(docs/monitoring.md).",
        )
    return [Monitor(runner, host) for host in hosts]


def first_response[T](monitors: Iterable[Monitor], call: Callable[[Monitor], T]) -> T:
    """The result of the call on the first monitor where it succeeds."""
    errors = []
    for monitor in monitors:
        try:
            return call(monitor)
        except HostError as error:
            errors.append(error)
    raise FailedError("\n".join(error.message for error in errors), hint=errors[0].hint)
