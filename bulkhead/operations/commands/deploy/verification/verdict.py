"""Compares the requests of switched servers with those before the deploy. No I/O."""

import math
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

from bulkhead.cluster.traffic import Request, percentile

# How often a good release may be judged worse by chance.
CHANCE = 0.01
# One or two errors are normal on any server.
LEAST_ERRORS = 3
# Percentiles need enough samples: with fewer than 100, the p99 is just the slowest response.
LEAST_FOR_MEDIAN = 20
LEAST_FOR_P99 = 100
# Smaller differences are noise, whatever the factor.
NOISE_MILLISECONDS = 50.0


@dataclass(frozen=True)
class Bounds:
    """How much worse a new release may perform: `deploy_error_share` and others (config/environment.py)."""

    error_share: float  # allowed error rate above the baseline's
    latency_factor: float  # allowed multiple of the baseline's median and p99
    least_requests: int  # with fewer requests, a release is never judged good


@dataclass(frozen=True)
class Verdict:
    kind: Literal["good", "worse", "inconclusive"]
    summary: str
    errors: int = 0  # of the switched servers
    requests: int = 0  # that users sent to them
    is_suspect: bool = False  # the baseline has no errors, and there are too few requests to decide
    is_slow: bool = False  # only its latency is worse


def compare(
    new: Sequence[Request],
    before: Sequence[Request],
    bounds: Bounds,
    retried: int = 0,
    timed: Sequence[Request] | None = None,
) -> Verdict:
    """Judges the switched servers of one pool.

    `before`: the baseline. `retried`: their failed requests that HAProxy retried on another server. `timed`:
    the baseline for latency, if it is another one.
    """
    timed = before if timed is None else timed
    errors, total = sum(request.failed for request in new) + retried, len(new) + retried
    earlier_errors = sum(request.failed for request in before)
    baseline = earlier_errors / len(before) if before else 0.0
    allowed = min(1.0, baseline + bounds.error_share)
    summary = (
        _failures(errors, total)
        + (f", {retried} of them retried on another server" if retried else "")
        + (f"; baseline: {_failures(earlier_errors, len(before))}" if before else "")
    )
    # Checked before the sample size: many errors in few requests are proof enough, and waiting hurts users.
    if errors >= LEAST_ERRORS and tail(errors, total, allowed) < CHANCE:
        return Verdict("worse", f"{summary}; limit: baseline + {bounds.error_share:.1%}")
    if len(new) < bounds.least_requests:
        return Verdict(
            "inconclusive",
            f"a verdict needs {bounds.least_requests} requests; {summary}",
            errors,
            is_suspect=bool(errors and not earlier_errors),
        )
    slow = _slower(new, timed, bounds.latency_factor)
    if slow:
        return Verdict("worse", slow, is_slow=True)
    if errors > bounds.error_share * total:
        # Not clearly worse than the baseline, but too many errors for a good release.
        return Verdict("inconclusive", summary, errors)
    compared = "" if timed else "; no baseline for latency"
    return Verdict("good", f"{summary}{compared}", errors)


def tail(errors: int, requests: int, share: float) -> float:
    """The probability of at least so many errors, if each request fails with the probability `share`."""
    if errors <= 0 or share >= 1.0:
        return 1.0
    if share <= 0.0:
        return 0.0
    # In logarithms, because factorials of a busy pool's counts are too large for a float.
    first = (
        (math.lgamma(requests + 1) - math.lgamma(errors + 1) - math.lgamma(requests - errors + 1))
        + errors * math.log(share)
        + (requests - errors) * math.log1p(-share)
    )
    if errors <= requests * share:
        return 1.0  # as expected or fewer; the sum below is only right above the expected number
    term, total = math.exp(first), 0.0
    for count in range(errors, requests + 1):
        total += term
        term *= (requests - count) / (count + 1) * share / (1 - share)
        if term < total * 1e-12:
            break
    return min(1.0, total)


def _slower(new: Sequence[Request], rest: Sequence[Request], factor: float) -> str:
    """Describes how the switched servers exceed the latency limit, or returns ""."""
    # Skip each server's first half as warm-up: each thread's first request loads code and opens connections.
    by_server: defaultdict[str, list[Request]] = defaultdict(list)
    for request in sorted(new, key=lambda request: request.at):
        by_server[request.server].append(request)
    warm = [request for requests in by_server.values() for request in requests[len(requests) // 2 :]]
    new_times, rest_times = _times(warm), _times(rest)
    for percent, name, minimum in ((50, "median", LEAST_FOR_MEDIAN), (99, "p99", LEAST_FOR_P99)):
        if min(len(new_times), len(rest_times)) < minimum:
            continue
        latency, baseline = percentile(new_times, percent), percentile(rest_times, percent)
        if latency > baseline * factor and latency - baseline > NOISE_MILLISECONDS:
            return (
                f"{name} {latency:.0f} ms; baseline: {baseline:.0f} ms; limit: {factor:g} x baseline "
                f"({len(new_times)} and {len(rest_times)} responses)"
            )
    return ""


def _times(requests: Sequence[Request]) -> list[float]:
    # Errors are counted separately, and their latency means nothing.
    return [request.milliseconds for request in requests if not request.failed]


def _failures(errors: int, requests: int) -> str:
    percent = f" ({errors / requests:.1%})" if requests else ""
    return f"{errors} of {requests} requests failed{percent}"
