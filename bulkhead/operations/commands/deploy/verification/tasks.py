"""Compares the tasks of the switched workers with those before the deploy."""

import math
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence

from bulkhead.cluster.traffic import Task, TaskRuns, unix_now
from bulkhead.operations.commands.deploy.verification.verdict import CHANCE, LEAST_ERRORS, Verdict, tail

BASELINE_SECONDS = 900  # long, so that it has the periodic tasks that always fail
# Above a task's earlier error rate. More than for requests, because many tasks depend on other services.
LEAST_MARGIN = 0.1
RECENT_SECONDS, WAIT_SECONDS = 60, 10


class TaskLog:
    def __init__(self, runs: TaskRuns, error_share: float) -> None:
        self._runs, self._margin = runs, max(error_share, LEAST_MARGIN)
        self._read_at = -math.inf
        self._baseline: Sequence[Task] = ()
        self._tasks: list[Task] = []
        self.switched: dict[str, tuple[str | None, float]] = {}  # each worker's release, and since when

    def read_baseline(self, without: str | None) -> None:
        self._baseline = [task for task in self._runs.start(BASELINE_SECONDS) if task.release != without]

    def switch(self, releases: Mapping[str, str | None]) -> None:
        self.switched |= {host: (release, unix_now()) for host, release in releases.items()}

    def read(self, max_age: float = 0) -> None:
        if self.switched and unix_now() - self._read_at >= max_age:
            self._tasks += self._runs.read()
            self._read_at = unix_now()

    def _new(self) -> list[Task]:
        """An old worker still finishes its tasks, and after a change of settings it has the same release."""

        def is_new(task: Task) -> bool:
            release, since = self.switched.get(task.host, (None, 0.0))
            return task.release == release and task.at - task.seconds > since

        return list(filter(is_new, self._tasks))

    def missing_seconds(self) -> float:
        """Returns how long it is worth waiting for the first few tasks."""
        switched = max((since for _, since in self.switched.values()), default=-math.inf)
        recent = sum(task.at > switched - RECENT_SECONDS for task in (*self._baseline, *self._tasks))
        return switched + WAIT_SECONDS - unix_now() if len(self._new()) < LEAST_ERRORS <= recent else 0.0

    def verdict(self) -> Verdict | None:
        new = self._new()
        return compare_tasks(new, self._baseline, self._margin) if new else None


def compare_tasks(new: Sequence[Task], baseline: Sequence[Task], margin: float) -> Verdict:
    """Each task has its own baseline, so a burst of one that often fails is no regression."""
    runs, failures = Counter(t.name for t in baseline), Counter(t.name for t in baseline if t.failed)
    by_name: defaultdict[str, list[Task]] = defaultdict(list)
    for task in new:
        by_name[task.name].append(task)
    for name, tasks in (*by_name.items(), ("", new)):
        errors = sum(task.failed for task in tasks)
        usual = sum(failures[task.name] / (runs[task.name] or 1) for task in tasks) / len(tasks)
        subject = f"runs of {name}" if name else "tasks"
        summary = f"{errors} of {len(tasks)} {subject} failed; baseline: {usual:.1%}"
        if errors >= LEAST_ERRORS and tail(errors, len(tasks), usual + margin) < CHANCE:
            return Verdict("worse", summary, errors)
    if errors == len(new) and usual < margin:
        return Verdict("inconclusive", summary, errors, is_suspect=True)
    return Verdict("good", summary)
