"""The last minutes of one pool's traffic, for `bulkhead status`. Its size does not grow with the traffic."""

from __future__ import annotations

from collections import Counter, deque
from dataclasses import dataclass, field
from typing import Any

from bulkhead.node.load_balancers import slow_paths

WINDOW_SECONDS = 300
SLOT_SECONDS = 10
MAX_PATHS = 200  # further paths are counted together, under OTHER_PATHS
OTHER_PATHS = "other paths"
REPORTED_PATHS = 10
MIN_FAILURES = 10  # fewer do not raise a finding
# Failures are over after this time. A 500 is usually a bug that waits for the next visitor, so it also needs
# that many requests to the pool since.
QUIET_SECONDS = 60
QUIET_REQUESTS = 100


@dataclass
class Slot:
    start: float
    latencies: Counter[int] = field(default_factory=Counter)  # requests by milliseconds, to two digits
    failures: Counter[str] = field(default_factory=Counter)  # by path
    slow: dict[str, Counter[str]] = field(default_factory=dict)  # totals by path; see slow_paths.py


@dataclass
class FailingPath:
    """A path, from its first failure on."""

    failures: int = 0
    successes: int = 0  # before the last failure
    streak: int = 0  # successes after it
    at: float = 0.0  # this and the rest describe the last failure
    status: int = -1
    position: int = 0  # among the pool's requests

    @property
    def has_recovered(self) -> bool:
        """Whether it has succeeded three times as long as it did between failures."""
        return self.streak > 3 * self.successes / self.failures


class Window:
    def __init__(self) -> None:
        self._slots: deque[Slot] = deque()
        self._paths: dict[str, FailingPath] = {}
        self._requests = 0

    def add(self, at: float, path: str, status: int, milliseconds: float, *, failed: bool) -> None:
        if not self._slots or not 0 <= at - self._slots[-1].start < SLOT_SECONDS:
            self._slots.append(Slot(at))
        slot = self._slots[-1]
        slot.latencies[int(float(f"{milliseconds:.2g}"))] += 1
        self._requests += 1
        if not failed:
            if path in self._paths:
                self._paths[path].streak += 1
            return
        if path not in self._paths and len(self._paths) >= MAX_PATHS:
            path = OTHER_PATHS
        slot.failures[path] += 1
        state = self._paths.setdefault(path, FailingPath())
        state.failures += 1
        state.successes += state.streak
        state.streak, state.at, state.status, state.position = 0, at, status, self._requests

    def add_slow(self, path: str, totals: dict[str, int]) -> None:
        """Call it after add()."""
        slow = self._slots[-1].slow
        if path not in slow and len(slow) >= MAX_PATHS:
            path = OTHER_PATHS
        slow.setdefault(path, Counter()).update(totals)

    def summary(self, now: float) -> dict[str, Any]:
        """`ongoing` counts the failures of the paths that are not known to work again."""
        self._slots = deque(slot for slot in self._slots if abs(now - slot.start) < WINDOW_SECONDS)
        latencies: Counter[int] = Counter()
        failures: Counter[str] = Counter()
        for slot in self._slots:
            latencies.update(slot.latencies)
            failures.update(slot.failures)
        self._paths = {path: state for path, state in self._paths.items() if path in failures}
        paths = [self._describe(path, count, now) for path, count in failures.most_common()]
        return {
            "failed": sum(failures.values()),
            "ongoing": sum(path["failed"] for path in paths if path["ongoing"]),
            "latencies": sorted(latencies.items()),
            "slow": slow_paths.slowest((slot.slow for slot in self._slots), REPORTED_PATHS),
            "paths": sorted(paths, key=lambda path: (not path["broken"], not path["ongoing"]))[
                :REPORTED_PATHS
            ],
        }

    def _describe(self, path: str, failed: int, now: float) -> dict[str, Any]:
        state = self._paths[path]
        is_over = now - state.at > QUIET_SECONDS and (
            state.status != 500 or self._requests - state.position >= QUIET_REQUESTS
        )
        ongoing = not (is_over or state.has_recovered)
        mostly_fails = state.failures > state.successes and path != OTHER_PATHS
        return {
            "path": path,
            "status": state.status,
            "failed": failed,
            "seconds_ago": max(0, round(now - state.at)),
            "ongoing": ongoing,
            "broken": ongoing and mostly_fails and failed >= MIN_FAILURES,
        }
