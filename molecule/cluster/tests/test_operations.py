"""Operations on brokers and workers while jobs run: no job is lost, and the screens show the state."""

import json
import subprocess
import uuid
from collections.abc import Iterator
from typing import Any

import pytest
from breaking import SSH_CONFIG, on_node, wait_until_healthy

from tests.scenario import only_long, wait_until

pytestmark = pytest.mark.step(name="upkeep")

RELEASE = "sudo /usr/local/lib/bulkhead/release"
DONE_SECONDS = 240


@pytest.fixture
def prefix() -> str:
    """Names that no earlier run has used."""
    return f"operation-{uuid.uuid4().hex[:8]}"


def jobs(host: str, prefix: str, which: str = "") -> int:
    """Counts all jobs, or those of one kind (`succeeded=True`)."""
    query = f"Job.objects.filter(key__startswith='{prefix} ', {which}).count()"
    script = f"import django; django.setup(); from forge.jobs.models import Job; print({query})"
    return int(on_node(host, f'{RELEASE} run python -c "{script}"'))


def making_jobs(host: str, prefix: str, options: str) -> subprocess.Popen[str]:
    """Creates jobs in the background, as web requests do."""
    command = f"{RELEASE} run python manage.py forge_lab_jobs {prefix} {options}"
    return subprocess.Popen(
        ["ssh", "-F", str(SSH_CONFIG), host, command],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


def wait_done(host: str, prefix: str, number: int) -> None:
    took = wait_until(
        lambda: jobs(host, prefix, "succeeded=True") == number, DONE_SECONDS, f"{number} jobs are done"
    )
    print(f"{prefix}: {number} of {jobs(host, prefix)} jobs done, {took:.1f} s after the last was made")


def queues(fab: Any) -> dict[str, Any]:
    report: dict[str, Any] = json.loads(fab("queues", "--json").stdout)
    return report


def consumers(fab: Any) -> set[int]:
    return {row["consumers"] for row in queues(fab)["queues"] if row["kind"] == "queue"}


def reports_drain(fab: Any, host: str) -> bool:
    status = fab("status")
    return status.returncode == 5 and f"{host} is drained" in status.stdout


@pytest.fixture
def workers(inventory: Any, fab: Any) -> Iterator[list[str]]:
    names = [host.name for host in inventory.hosts("workers")]
    yield names
    for name in names:
        assert fab("undrain", name, "--yes").returncode == 0
    wait_until_healthy(120)


@only_long
def test_worker_host_is_drained_and_undrained_while_jobs_run(
    workers: list[str], fab: Any, prefix: str
) -> None:
    drained, other = workers
    stream = making_jobs(other, prefix, "--number 60 --seconds 2 --pause 0.2")
    wait_until(lambda: jobs(other, prefix, "started__isnull=False") >= 4, DONE_SECONDS, "jobs run on both")
    result = fab("drain", drained, "--yes")
    assert result.returncode == 0, result.stdout + result.stderr
    assert f"To undo: bulkhead undrain {drained}" in result.stdout
    wait_until(lambda: consumers(fab) == {1}, 30, "the broker counts only the other host")
    wait_until(
        lambda: reports_drain(fab, drained),
        60,
        "bulkhead status reports the drain as a warning",
    )
    # Neither a converge nor a manual start runs drained workers.
    assert on_node(drained, f"{RELEASE} ensure") == "unchanged"
    units = on_node(drained, "systemctl list-units --all --plain --no-legend 'forge-queue-*' 'forge-beat@*'")
    assert " active " not in units, units
    refused = fab("drain", other, "--yes")
    assert refused.returncode == 3
    assert "is the last host that serves" in refused.stderr
    result = fab("undrain", drained, "--yes")
    assert result.returncode == 0, result.stdout + result.stderr
    wait_until(lambda: consumers(fab) == {2}, 30, "the broker counts both hosts")
    assert stream.wait(DONE_SECONDS) == 0, stream.stderr and stream.stderr.read()
    wait_done(other, prefix, 60)


@only_long
def test_rolling_restart_of_the_brokers_loses_no_job(workers: list[str], fab: Any, prefix: str) -> None:
    stream = making_jobs(workers[0], prefix, "--number 300 --seconds 0.1 --pause 0.3")
    wait_until(lambda: jobs(workers[0], prefix, "succeeded=True") >= 4, DONE_SECONDS, "jobs run")
    result = fab("brokers.restart", "--yes")
    print(result.stdout)
    assert result.returncode == 0, result.stdout + result.stderr
    assert "Done: mq1, mq2 and mq3." in result.stdout
    assert stream.wait(DONE_SECONDS) == 0, stream.stderr and stream.stderr.read()
    wait_done(workers[0], prefix, 300)
    wait_until(lambda: queues(fab)["exit_code"] == 0, 60, "every queue is healthy again")
