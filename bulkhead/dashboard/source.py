"""Chooses the monitor that the dashboard reads from."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from bulkhead.cluster.connections import Connections, each
from bulkhead.cluster.monitors import Monitor
from bulkhead.dashboard import data
from bulkhead.errors import CutOffError, Error, FailedError, LateError

# For a request that costs the monitor nothing. After it, the other monitor is tried.
RESPONSE_SECONDS = 8.0
STALE_SECONDS = 60

T = TypeVar("T")


class Source:
    """Stays with one monitor for as long as it has current data. Thread-safe."""

    def __init__(self, monitors: Sequence[Monitor]) -> None:
        self._monitors = monitors
        # By call, because Prometheus can fail on one monitor and Alertmanager on the other.
        self._preferred: dict[object, Monitor] = {}

    def alerts(self) -> dict[str, Any]:
        return self._choose(data.alerts, lambda alerts: alerts["heartbeat"])[1]

    def clock(self) -> tuple[Monitor, data.Clock]:
        return self._choose(data.clock, _is_fresh)

    def page(self, view: data.View) -> dict[str, Any]:
        monitor, clock = self.clock()
        state = {"monitor": monitor.host.name, "now": clock.now, "stale": not _is_fresh(clock)}
        return state | data.page(monitor, view, clock.now)

    def _choose(self, call: Callable[[Monitor], T], is_current: Callable[[T], bool]) -> tuple[Monitor, T]:
        """The first current result, or else an outdated one. Raises FailedError if no monitor responds."""
        outdated, errors = [], []
        preferred = self._preferred.get(call)
        for monitor in sorted(self._monitors, key=lambda monitor: monitor is not preferred):
            result = _call_in_time(monitor, call)
            if isinstance(result, Error):
                errors.append(result.message)
            elif is_current(result):
                self._preferred[call] = monitor
                return monitor, result
            else:
                outdated.append((monitor, result))
        if not outdated:
            raise FailedError(" ".join(errors), mend="Run `bulkhead status`, which needs no monitor.")
        return outdated[0]


def _is_fresh(clock: data.Clock) -> bool:
    return clock.age is not None and clock.age <= STALE_SECONDS


def _call_in_time(monitor: Monitor, call: Callable[[Monitor], T]) -> T | Error:
    (result,) = each([monitor.host], lambda _: call(monitor), timeout_seconds=RESPONSE_SECONDS).values()
    if isinstance(result, LateError | CutOffError) and isinstance(monitor.runner, Connections):
        # After a suspend or a change of network, TCP takes many minutes to notice that the session is dead.
        monitor.runner.close()
    return result
