"""Retried requests, computed from counters that a load balancer may reset."""

from rollout_fakes import POOLS, balancers

from bulkhead.operations.commands.deploy.judge.watch import count_retries, retries_between


def test_retries_survive_counter_resets_and_missed_readings() -> None:
    def counted(**asked_again: int) -> dict[tuple[str, str, str], int]:
        readings = {
            lb: balancers(["app1"], lbs=[lb], asked_again={"app1": n}) for lb, n in asked_again.items()
        }
        return {key: n for reading in readings.values() for key, n in count_retries(reading, POOLS).items()}

    # lb1 kept counting, lb2 was reloaded, lb3 missed the first reading and lb4 the last.
    retries = retries_between(counted(lb1=100, lb2=100, lb4=7), counted(lb1=103, lb2=2, lb3=50))
    assert retries == {("web", "app1"): 3 + 2}
