"""Pools of an application server whose threads are all in use (probes/busy.py)."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Busy:
    """A pool on one application server, or on all of them."""

    waiting: int  # requests
    seconds: float  # for how long requests have been waiting
    slowest: tuple[tuple[str, int, float], ...]  # path, requests, mean seconds


def parse(raw: Mapping[str, Any]) -> dict[str, Busy]:
    return {
        pool: Busy(
            report["waiting"],
            report["seconds"],
            tuple((path, count, mean) for path, count, mean in report["slowest"]),
        )
        for pool, report in raw.items()
    }
