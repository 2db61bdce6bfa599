"""Prometheus's text format."""

from __future__ import annotations

import bisect
from collections.abc import Iterator, Sequence

from bulkhead.node.instance import SUFFIX

_ESCAPES = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n"})


def header(name: str, kind: str, description: str) -> str:
    return f"# HELP {name} {description}\n# TYPE {name} {kind}\n"


def sample(name: str, value: float, /, **labels: str) -> str:
    if application := SUFFIX[1:]:
        labels |= {label: f"{application}.{labels[label]}" for label in ("pool", "queue") if label in labels}
        labels["application"] = application
    pairs = ",".join(f'{label}="{text.translate(_ESCAPES)}"' for label, text in labels.items())
    return f"{name}{{{pairs}}} {value}\n" if pairs else f"{name} {value}\n"


class Histogram:
    def __init__(self, bounds: Sequence[float]) -> None:
        self._bounds = bounds
        self._counts = [0] * (len(bounds) + 1)
        self._sum = 0.0

    def observe(self, value: float) -> None:
        self._counts[bisect.bisect_left(self._bounds, value)] += 1
        self._sum += value

    def samples(self, name: str, **labels: str) -> Iterator[str]:
        total = 0
        for index, count in enumerate(self._counts):
            total += count
            bound = f"{self._bounds[index]:g}" if index < len(self._bounds) else "+Inf"
            yield sample(f"{name}_bucket", total, **labels, le=bound)
        yield sample(f"{name}_sum", self._sum, **labels)
        yield sample(f"{name}_count", total, **labels)
