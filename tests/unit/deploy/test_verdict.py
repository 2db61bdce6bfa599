"""When a release is judged worse, good or inconclusive."""

import random

import pytest

from bulkhead.cluster.traffic import Request
from bulkhead.operations.commands.deploy.verification.verdict import Bounds, compare, tail

BOUNDS = Bounds(error_share=0.02, latency_factor=3.0, least_requests=50)


def requests(count: int, errors: int = 0, ms: float = 40.0, server: str = "app1") -> list[Request]:
    """This many requests in ten seconds, with the errors spread over them."""
    failing = {round(number * count / errors) for number in range(errors)} if errors else set()
    return [
        Request(
            number * 10 / max(1, count),
            "lb1",
            "web",
            server,
            500 if number in failing else 200,
            ms,
            lost=False,
        )
        for number in range(count)
    ]


REST = requests(500, errors=1, server="app2")


def test_equal_performance_is_good() -> None:
    verdict = compare(requests(200), REST, BOUNDS)
    assert verdict.kind == "good"
    assert "0 of 200 requests failed" in verdict.summary
    assert "baseline: 1 of 500 requests failed (0.2%)" in verdict.summary


@pytest.mark.parametrize(("count", "errors"), [(200, 40), (50, 10), (2000, 100)])
def test_error_rate_above_the_limit_is_worse(count: int, errors: int) -> None:
    verdict = compare(requests(count, errors), REST, BOUNDS)
    assert verdict.kind == "worse"
    assert f"{errors} of {count} requests failed" in verdict.summary


def test_many_errors_are_worse_even_in_a_small_sample() -> None:
    assert compare(requests(8, 8), REST, BOUNDS).kind == "worse"
    assert compare(requests(12, 4), [], BOUNDS).kind == "worse"


@pytest.mark.parametrize("errors", [0, 1, 2])
def test_small_sample_is_inconclusive(errors: int) -> None:
    verdict = compare(requests(30, errors), REST, BOUNDS)
    assert verdict.kind == "inconclusive"
    assert f"needs 50 requests; {errors} of 30 requests" in verdict.summary


def test_no_traffic_is_inconclusive() -> None:
    assert compare([], [], BOUNDS).kind == "inconclusive"
    assert compare([], REST, BOUNDS).kind == "inconclusive"


def test_errors_shared_with_the_baseline_are_inconclusive() -> None:
    assert compare(requests(200, 40), requests(200, 40), BOUNDS).kind == "inconclusive"


def test_insignificant_excess_of_errors_is_inconclusive() -> None:
    assert compare(requests(60, 2), REST, BOUNDS).kind == "inconclusive"


def test_retried_requests_count_as_errors() -> None:
    verdict = compare(requests(200), REST, BOUNDS, retried=20)
    assert verdict.kind == "worse"
    assert "20 of 220 requests failed (9.1%), 20 of them retried on another server" in verdict.summary


def test_aborted_responses_are_errors_whatever_their_status() -> None:
    lost = [Request(float(n), "lb1", "web", "app1", 200, 5.0, lost=n < 20) for n in range(100)]
    assert compare(lost, REST, BOUNDS).kind == "worse"


def test_tcp_connections_are_not_errors() -> None:
    new = [Request(float(n), "lb1", "ssh", "app1", -1, 5.0, lost=False) for n in range(100)]
    assert compare(new, new, BOUNDS).kind == "good"


def test_a_median_beyond_the_factor_is_worse() -> None:
    verdict = compare(requests(200, ms=160.0), REST, BOUNDS)
    assert verdict.kind == "worse"
    assert "median 160 ms; baseline: 40 ms" in verdict.summary


def test_slow_p99_is_worse_even_with_a_normal_median() -> None:
    new = [
        Request(request.at, "lb1", "web", "app1", 200, 900.0 if number % 20 == 0 else 40.0, lost=False)
        for number, request in enumerate(requests(400))
    ]
    verdict = compare(new, REST, BOUNDS)
    assert verdict.kind == "worse"
    assert "p99 900 ms" in verdict.summary


def test_slow_first_requests_are_a_warm_up() -> None:
    new = [
        Request(request.at, "lb1", "web", "app1", 200, 900.0 if number < 40 else 40.0, lost=False)
        for number, request in enumerate(requests(400))
    ]
    assert compare(new, REST, BOUNDS).kind == "good"


def test_small_latency_difference_is_noise() -> None:
    assert compare(requests(200, ms=20.0), requests(200, ms=2.0), BOUNDS).kind == "good"


def test_errors_decide_without_a_baseline() -> None:
    verdict = compare(requests(200, ms=5000.0), [], BOUNDS)
    assert verdict.kind == "good"
    assert "no baseline for latency" in verdict.summary
    assert compare(requests(200, 40), [], BOUNDS).kind == "worse"


def test_false_positives_are_rare() -> None:
    """Both fail in one of a hundred requests, which is within the bound."""
    generator = random.Random(5)  # noqa: S311 - must be reproducible, not secret

    def sample(count: int) -> list[Request]:
        return [
            Request(n * 0.1, "lb1", "web", "app1", 500 if generator.random() < 0.01 else 200, 5.0, lost=False)
            for n in range(count)
        ]

    worse = sum(compare(sample(300), sample(300), BOUNDS).kind == "worse" for _ in range(300))
    assert worse <= 6


@pytest.mark.parametrize(
    ("errors", "count", "share", "expected"),
    [(0, 10, 0.5, 1.0), (3, 3, 0.5, 0.125), (2, 3, 0.25, 0.15625), (5, 10, 0.0, 0.0), (5, 10, 1.0, 1.0)],
)
def test_tail_matches_the_binomial_distribution(
    errors: int, count: int, share: float, expected: float
) -> None:
    assert tail(errors, count, share) == pytest.approx(expected)


def test_tail_does_not_overflow_for_large_counts() -> None:
    assert tail(4000, 100_000, 0.02) < 1e-100
    assert tail(2000, 100_000, 0.02) == 1.0
