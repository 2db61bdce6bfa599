"""Chooses the monitor that the dashboard reads from."""

import queue
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.monitors import Monitor
from bulkhead.dashboard import data
from bulkhead.errors import CutOffError, Error, FailedError, TimedOutError

HEDGE_SECONDS = 5.0
STALE_SECONDS = 60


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

    def _choose[T](self, call: Callable[[Monitor], T], is_current: Callable[[T], bool]) -> tuple[Monitor, T]:
        """The first current result, or else an outdated one. Raises FailedError if no monitor responds."""
        outdated, errors = [], []
        preferred = self._preferred.get(call)
        for monitor, result in _hedged(
            sorted(self._monitors, key=lambda other: other is not preferred), call
        ):
            if isinstance(result, Error):
                errors.append(result.message)
            elif isinstance(result, Exception):
                raise result
            elif is_current(result):
                self._preferred[call] = monitor
                return monitor, result
            else:
                outdated.append((monitor, result))
        if not outdated:
            raise FailedError(" ".join(errors), hint="Run `bulkhead status`, which needs no monitor.")
        return outdated[0]


def _is_fresh(clock: data.Clock) -> bool:
    return clock.age is not None and clock.age <= STALE_SECONDS


def _hedged[T](
    monitors: Sequence[Monitor], call: Callable[[Monitor], T]
) -> Iterator[tuple[Monitor, T | Exception]]:
    """Yields results as they arrive. Calls the next monitor when another result is wanted, or one is late.

    A late call keeps running, because in an overloaded cluster it may still be the first to finish.
    """
    results: queue.SimpleQueue[tuple[Monitor, T | Exception]] = queue.SimpleQueue()

    def attempt(monitor: Monitor) -> None:
        try:
            results.put((monitor, call(monitor)))
        except Exception as error:  # the caller's thread handles it
            if isinstance(error, TimedOutError | CutOffError) and isinstance(monitor.runner, Connections):
                # After a suspend or a change of network, TCP needs many minutes to notice a dead session.
                monitor.runner.close()
            results.put((monitor, error))

    late = 0
    for monitor in monitors:
        threading.Thread(target=attempt, args=(monitor,), daemon=True).start()
        try:
            yield results.get(timeout=HEDGE_SECONDS)
        except queue.Empty:
            late += 1
    for _ in range(late):
        yield results.get()
