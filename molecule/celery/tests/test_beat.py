"""Scheduler failover: one is active, and no run is duplicated, even after a freeze past the lease."""

import pytest
from workers import Cluster, wait_until

from bulkhead.config.inventory import Host
from bulkhead.operations.releases.manifest import Release
from tests.scenario import SOAK, only_long

testinfra_hosts = ["local://"]
pytestmark = pytest.mark.usefixtures("working")


def acting(cluster: Cluster) -> Host:
    return cluster.inventory.host(cluster.holder())


def other_than(cluster: Cluster, host: Host) -> Host:
    (other,) = [worker for worker in cluster.workers if worker.name != host.name]
    return other


def wait_for_runs(cluster: Cluster, number: int = 2) -> None:
    """Waits until the scheduler writes new runs."""
    before = cluster.runs()
    wait_until(lambda: cluster.runs() >= before + number, f"{number} more runs")


def assert_one_row_per_run(cluster: Cluster) -> None:
    """Checks the constraints: one row per (entry, due), one job per row, one completion per job.

    It counts in a single statement, because new runs keep arriving.
    """
    (row,) = cluster.sql(
        "SELECT count(*), count(DISTINCT (entry, due)), count(job_id), count(DISTINCT job_id),"
        " (SELECT count(*) FROM jobs_job WHERE key ~ ' at [0-9]{4}-') FROM jobs_run"
    )
    rows, times, jobs, distinct_jobs, named = map(int, row)
    print(f"{rows} runs at {times} times, {jobs} jobs")
    assert rows == times
    assert jobs == distinct_jobs
    # A scheduled job without a row would mean that a scheduler sent a message it was not allowed to send.
    assert named == jobs


def test_one_scheduler_is_active_and_the_other_is_on_standby(cluster: Cluster, working: Release) -> None:
    wait_for_runs(cluster)
    holder = acting(cluster)
    assert "holds the lease" in cluster.status_text(holder, "beat", working)
    status = cluster.status_text(other_than(cluster, holder), "beat", working)
    assert status == f"standby: {holder.name} holds the lease"
    assert_one_row_per_run(cluster)


def test_scheduled_jobs_run_on_time_and_succeed(cluster: Cluster) -> None:
    wait_for_runs(cluster, 3)
    off = cluster.number(
        "SELECT count(*) FROM jobs_run WHERE entry = 'every_two' AND extract(epoch FROM due) % 2 <> 0"
    )
    assert off == 0
    wait_until(
        lambda: (
            cluster.number("SELECT count(*) FROM jobs_job WHERE key LIKE 'every_two at %' AND succeeded") > 2
        ),
        "scheduled jobs are done",
    )


@only_long  # the test of a stopped scheduler below also covers a lost lease
def test_standby_takes_over_when_the_lease_holders_host_dies(cluster: Cluster) -> None:
    wait_for_runs(cluster)
    holder = acting(cluster)
    other, token = other_than(cluster, holder), cluster.token()
    cluster.podman("kill", holder)
    try:
        took = wait_until(lambda: cluster.holder() == other.name, f"{other.name} takes over")
        wait_for_runs(cluster)
    finally:
        cluster.start_node(holder)
    print(f"host of the scheduler killed: another one acted after {took:.1f} s")
    assert cluster.token() > token
    assert_one_row_per_run(cluster)


def test_scheduler_frozen_past_its_lease_writes_nothing(cluster: Cluster, working: Release) -> None:
    """Stops the scheduler repeatedly at an arbitrary instruction, and resumes it once another is active."""
    for _ in range(5 if SOAK else 1):
        wait_for_runs(cluster, 1)
        holder = acting(cluster)
        other, token = other_than(cluster, holder), cluster.token()
        process = cluster.main_pid(holder, "beat", working)
        cluster.node(holder, f"kill -STOP {process}")
        try:
            took = wait_until(lambda name=other.name: cluster.holder() == name, f"{other.name} takes over")
        finally:
            cluster.node(holder, f"kill -CONT {process}")
        print(f"{holder.name} stopped: {other.name} acted after {took:.1f} s")
        wait_for_runs(cluster, 3)
        # The resumed scheduler has written nothing since: each row has the token it was written with.
        last = cluster.number("SELECT token FROM jobs_run ORDER BY due DESC, id DESC LIMIT 1")
        assert last == cluster.token() > token
        assert_one_row_per_run(cluster)


def test_database_refuses_a_stale_fencing_token(cluster: Cluster) -> None:
    """Simulates a scheduler that was misled by etcd or by its own clock."""
    wait_for_runs(cluster, 1)
    before = cluster.token()
    script = (
        f"import django; django.setup(); from forge.jobs import beat; beat.act([], {before - 1}, 'the past')"
    )
    refused = cluster.program(cluster.workers[0], f'run python -c "{script}"', check=False)
    assert refused.code != 0
    assert f"token {before - 1} is refused" in refused.stderr
    assert cluster.token() == before


def test_stopped_scheduler_releases_its_lease_at_once(cluster: Cluster, working: Release) -> None:
    wait_for_runs(cluster)
    holder = acting(cluster)
    other = other_than(cluster, holder)
    unit = f"forge-beat@{working.id}"
    cluster.node(holder, f"systemctl stop {unit}")
    took = wait_until(lambda: cluster.holder() == other.name, f"{other.name} takes over")
    print(f"scheduler stopped: another one acted after {took:.1f} s")
    cluster.node(holder, f"systemctl start {unit}")
    assert_one_row_per_run(cluster)
