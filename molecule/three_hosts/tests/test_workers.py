"""Workers outlive any one host. A task starts once, and becomes a dead letter only if it is interrupted."""

import re
import time
from collections import Counter
from collections.abc import Callable

import pytest

from bulkhead.config import inventory
from tests.lab_operator import (
    RECOVERY_SECONDS,
    STATE,
    bulkhead,
    container,
    dead_letters,
    healthy_status,
    on,
    run,
)
from tests.load import Load
from tests.scenario import only_long, only_soak, wait_until
from tests.sequence.site import PATIENT_SECONDS, Site

pytestmark = only_long

HOSTS = ("host1", "host2", "host3")


class Tasks:
    """Tasks without `acks_late` that run until they are released."""

    def __init__(self, count: int, host: str, *, running: int) -> None:
        """Sends them from a host that stays up, and waits until enough are running."""
        self.site, self.address = Site(inventory.load()), inventory.load().host(host).address
        self.site.response_seconds = PATIENT_SECONDS
        self.signal = time.time_ns() // 1000
        self.numbers = range(self.signal + 1, self.signal + 1 + count)
        send = f"import entries.tasks as t; [t.wait_for_row.delay(n, {self.signal}) for n in {self.numbers}]"
        on(host, f"/usr/local/lib/bulkhead/release run python manage.py shell -c '{send}'")
        self.wait(lambda: len(self.rows(1)) >= running, f"{running} tasks have started")

    def rows(self, sign: int) -> Counter[int]:
        """How often each task has started (1) or finished (-1)."""
        rows = self.site.request("GET", "/rows", self.address) or ()
        return Counter(sign * number for number in rows if sign * number in self.numbers)

    def wait(self, condition: Callable[[], object], what: str) -> None:
        wait_until(condition, RECOVERY_SECONDS, what, poll_seconds=2)

    def release(self, survivors: int) -> None:
        self.wait(lambda: self.site.request("POST", f"/rows/{self.signal}", self.address), "a write")
        self.wait(lambda: len(self.rows(-1)) == survivors, f"{survivors} tasks have finished")


def broker_with_another_hosts_control_queue() -> str:
    for _ in range(10):
        queues = on("host1", "rabbitmqctl --silent list_queues --vhost journal name pid")
        for worker, broker in re.findall(r"@(host\d)\.\S+\.pidbox\s+<rabbit@(host\d)", queues):
            if worker != broker:
                return str(broker)
        on("host1", "rabbitmqctl close_all_connections --global 'to move the control queues'")
        healthy_status()
    raise AssertionError(f"every worker uses its own host's broker:\n{queues}")


def primary_of_the_cache() -> str:
    return str(next(cache["name"] for cache in healthy_status()["caches"] if cache["role"] == "primary"))


def leader_of_etcd() -> str:
    members = healthy_status()["database"]["members"]
    return str(next(member["name"] for member in members if member["etcd"] == "leader"))


@pytest.mark.parametrize(
    "choose",
    [
        broker_with_another_hosts_control_queue,
        pytest.param(primary_of_the_cache, marks=only_soak),
        pytest.param(leader_of_etcd, marks=only_soak),
    ],
)
def test_workers_outlive_a_host_and_its_tasks_become_dead_letters(choose: Callable[[], str]) -> None:
    healthy_status()
    victim = choose()
    unit = "/etc/systemd/system/journal-queue-celery@.service"
    processes = int(on(victim, f"grep -oP -- '--concurrency \\K[0-9]+' {unit}"))
    survivor, count = min(set(HOSTS) - {victim}), len(HOSTS) * processes
    tasks = Tasks(count, survivor, running=count)
    run("podman", "kill", container(victim))
    try:
        tasks.release(count - processes)
        # More than one worker can run, so both consume.
        Tasks(count, survivor, running=processes + 1).release(count)
    finally:
        run("podman", "start", container(victim))
    tasks.wait(lambda: len(dead_letters()) == processes, "the victim's tasks are dead letters")
    assert {(letter["queue"], letter["reason"]) for letter in dead_letters()} == {("celery", "interrupted")}
    assert tasks.rows(1) == Counter(tasks.numbers)
    bulkhead("dead-letters.retry", "--all", "--yes")
    tasks.wait(lambda: tasks.rows(-1) == Counter(tasks.numbers), "each task has finished once")
    healthy_status()


def test_lost_connections_a_deploy_and_a_drain_make_no_dead_letter(load: Load) -> None:
    healthy_status()
    tasks = Tasks(2, "host1", running=2)
    with load.counted("lost broker connections, a deploy and a drain"):
        for _ in range(2):
            on("host1", "rabbitmqctl close_all_connections --global test")
            load.wait_until_steady()
        tasks.release(2)
        edition = STATE / "journal/edition"
        edition.write_text(f"{int(edition.read_text()) + 1}\n")
        bulkhead("deploy", "--yes", "--bake", "0")
        bulkhead("drain", "host2", "--yes")
        bulkhead("undrain", "host2", "--yes")
    depths = "rabbitmqctl --silent list_queues --vhost journal name messages"
    tasks.wait(lambda: not re.search(r"celery_running\S+\s+[1-9]", on("host1", depths)), "no receipt is left")
    assert dead_letters() == []
    assert tasks.rows(1) == tasks.rows(-1) == Counter(tasks.numbers)
