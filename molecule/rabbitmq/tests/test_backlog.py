"""Long backlogs on brokers with 1 GB of memory, and many queues."""

import json
import math
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from cluster import MEMBERS, bulkhead, converge, fill, node, wait_until_healthy

from tests.scenario import SOAK, only_long, wait_until

pytestmark = only_long

HOST_MEGABYTES = 1024
SYSTEM_MEGABYTES = 128
RECOVERY_SECONDS = 600
# With 500 messages each, on average.
QUEUES = int(os.environ.get("BULKHEAD_PROOF_QUEUES", "2000" if SOAK else "200"))


@contextmanager
def backlog(queues: dict[str, int], message_bytes: int) -> Iterator[None]:
    wait_until_healthy()
    try:
        started = time.monotonic()
        fill(queues, message_bytes)
        print(f"\nfilled {len(queues)} queues in {time.monotonic() - started:.0f} s")
        yield
    finally:
        fill(dict.fromkeys(queues))


def report(command: str) -> dict[str, Any]:
    return dict(json.loads(bulkhead(command, "--json").stdout))


def wait_for_depths(command: str, queues: dict[str, int]) -> None:
    def matches() -> bool:
        depths = {row["name"]: row["ready"] for row in report(command)["queues"]}
        return depths.items() >= queues.items()

    wait_until(matches, RECOVERY_SECONDS, f"{command} shows every message", poll_seconds=5)


def assert_memory_was_enough(host_megabytes: int = HOST_MEGABYTES) -> None:
    """Lab hosts have no memory limit, so this reads each broker's peak since its start."""
    peak = "awk '/^VmHWM/ {print $2}' /proc/$(pgrep --exact --uid rabbitmq beam.smp --oldest)/status"
    megabytes = {member: int(node(member).check_output(peak)) // 1024 for member in MEMBERS}
    print(f"peak memory in MB: {megabytes}")
    assert max(megabytes.values()) <= host_megabytes - SYSTEM_MEGABYTES


def test_a_backlog_larger_than_the_watermark_blocks_no_publisher_and_survives_a_power_cut() -> None:
    queues = {"forge.large": 60_000}
    with backlog(queues, message_bytes=10_000):
        assert_memory_was_enough()
        for member in MEMBERS:
            node(member).check_output("systemctl kill --signal=KILL rabbitmq-server")
        print(f"recovered in {wait_until_healthy(RECOVERY_SECONDS):.0f} s")
        wait_for_depths("queues", queues)
        assert_memory_was_enough()


@pytest.fixture
def host_megabytes() -> Iterator[int]:
    """Gives the brokers 1 GB for every 500 queues."""
    megabytes = HOST_MEGABYTES * math.ceil(QUEUES / 500)
    run = converge("--extra-vars", json.dumps({"node_memory_megabytes": megabytes}))
    assert run.returncode == 0, run.stdout[-4000:]
    yield megabytes
    run = converge()
    assert run.returncode == 0, run.stdout[-4000:]


def test_commands_work_with_many_queues_and_messages(host_megabytes: int) -> None:
    queues = {f"forge.many.{number}": 100 for number in range(QUEUES - 1)}
    queues["forge.many.long"] = 500 * QUEUES - sum(queues.values())
    with backlog(queues, message_bytes=100):
        for command in ("queues", "status"):
            wait_for_depths(command, queues)
            shown = bulkhead(command).stdout
            print(shown)
            assert "queues forge.many.long, " in shown, "the longest queue comes first"
            assert len(shown.splitlines()) < 100
        restart = bulkhead("brokers.restart", "--yes")
        print(restart.stdout)
        assert restart.returncode == 0, restart.stderr
        wait_for_depths("queues", queues)
        assert_memory_was_enough(host_megabytes)
