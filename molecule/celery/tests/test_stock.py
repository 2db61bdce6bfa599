"""A Celery application that knows nothing of Bulkhead: with Celery's defaults and its `beat`."""

import json
import re
import shlex
import subprocess
from collections.abc import Iterator

import pytest
from workers import STATE, Cluster, wait_until

from bulkhead.operations.releases.manifest import Release
from tests.scenario import only_long

testinfra_hosts = ["local://"]

SHOP = """
import time

from celery import Celery

app = Celery("shop")
app.conf.beat_schedule = {"tick": {"task": "shop.note", "schedule": 1.0, "args": ["by beat"]}}


@app.task
def note(text):
    return text


@app.task
def lateness(name, due):
    return f"{name} is {time.time() - due:.1f} s late"


@app.task
def occupy(seconds):
    print("occupied")
    time.sleep(seconds)  # a long task


@app.task
def relay():
    fail.delay()


@app.task
def fail():
    raise LookupError("no such row")
"""
# Its Kombu asks for a prefetch count of the whole channel, which quorum queues refuse.
REQUIREMENTS = "celery==5.5.3\n"
QUEUE = "celery"
WORKER = (
    f"/usr/local/lib/bulkhead/queue_worker.py --app shop:app --queue {QUEUE} --concurrency 2 --prefetch 1 "
    "--soft-time-limit 60 --time-limit 70 --child-megabytes 200"
)


class Shop:
    """The application on one host, in the unit of a queue of the forge."""

    def __init__(self, cluster: Cluster, release: Release) -> None:
        self.cluster = cluster
        self.host = cluster.workers[0]
        self.tree = f"/srv/forge/releases/{release.id}"
        self.unit = f"forge-queue-default@{release.id}.service"

    def node(self, command: str) -> str:
        return self.cluster.node(self.host, command).stdout

    def start(self) -> None:
        start = f"[Service]\nExecStart=\nExecStart={self.tree}/venv/bin/python {WORKER}\n"
        settings = f"/run/systemd/system/{self.unit}.d"
        self.node(f"mkdir -p {settings}; printf %s {shlex.quote(start)} > {settings}/shop.conf")
        self.node(f"systemctl daemon-reload; systemctl start {self.unit}")

    def stop(self) -> None:
        self.node(
            f"systemctl stop {self.unit}; rm -r /run/systemd/system/{self.unit}.d; systemctl daemon-reload"
        )
        for queue in sorted({QUEUE, *self.depths()}, reverse=True):
            self.broker(f"delete_queue --vhost forge {queue}")

    def run(self, *arguments: str, options: str = "--pipe --wait") -> None:
        """Runs a program of the application with its settings."""
        service = [
            "User=forge",
            "EnvironmentFile=/etc/forge/environment",
            f"WorkingDirectory={self.tree}/app",
        ]
        properties = " ".join(f"--property={setting}" for setting in service)
        program = f"{self.tree}/venv/bin/{shlex.join(arguments)}"
        self.node(f"systemd-run --quiet --collect {options} {properties} {program}")

    def broker(self, arguments: str) -> str:
        return self.cluster.node(self.cluster.broker, f"rabbitmqctl --silent {arguments}").stdout

    def depths(self) -> dict[str, tuple[int, int]]:
        """Ready and unacknowledged messages of the application's queues that have any."""
        fields = "name messages_ready messages_unacknowledged"
        rows = json.loads(self.broker(f"list_queues --vhost forge --formatter json {fields}"))
        depths = {row["name"]: (row["messages_ready"], row["messages_unacknowledged"]) for row in rows}
        return {name: depth for name, depth in depths.items() if name.startswith(QUEUE) and any(depth)}

    def send_later(self, name: str, seconds: int, options: str = "") -> None:
        call = f"apply_async([{name!r}, time.time() + {seconds}], countdown={seconds}, {options})"
        self.run("python", "-c", f"import shop, time; shop.lateness.{call}")

    def lateness(self, name: str) -> list[float]:
        """In seconds, for each run of the task."""
        log = self.node(f"journalctl --output=cat --unit={self.unit}")
        return [float(seconds) for seconds in re.findall(rf"s: '{name} is (\S+) s late'", log)]

    def wait_done(self, text: str) -> None:
        log = f"journalctl --output=cat --unit={self.unit}"
        wait_until(lambda: f"s: '{text}'" in self.node(log), f"the task {text!r} is done")


@pytest.fixture(scope="module")
def shop(cluster: Cluster) -> Iterator[Shop]:
    source = STATE / "sources/shop"
    source.mkdir(parents=True, exist_ok=True)
    (source / "shop.py").write_text(SHOP)
    (source / "requirements.txt").write_text(REQUIREMENTS)
    release = cluster.build(source, celery="shop:app", build=[])
    cluster.receive(cluster.workers[0], release)
    shop = Shop(cluster, release)
    shop.start()
    yield shop
    shop.stop()


def test_worker_runs_tasks_from_beat_and_from_clients(shop: Shop) -> None:
    shop.run("python", "-c", "import shop; shop.note.delay('by hand')")
    shop.wait_done("by hand")
    schedule = ["--schedule", "/var/tmp/shop-beat"]
    shop.run("celery", "--app", "shop", "beat", *schedule, options="--unit=shop-beat")
    try:
        shop.wait_done("by beat")
    finally:
        shop.node("systemctl stop shop-beat")


def test_a_countdown_of_days_waits_in_the_broker(shop: Shop) -> None:
    """So a restart of the worker does not count as a delivery."""
    shop.send_later("in three days", 3 * 86400)

    def is_delayed() -> bool:
        depths = shop.depths()
        return depths.get(f"celery_delayed_7200s.{QUEUE}") == (1, 0) and QUEUE not in depths

    wait_until(is_delayed, "the task is in the delay queue, and the worker holds none")


@only_long
def test_a_countdown_longer_than_the_consumer_timeout_runs_once_at_its_time(shop: Shop) -> None:
    def set_timeout(timeout: int, tick: int) -> None:
        """In milliseconds, for new channels. A channel checks the timeout at each tick."""
        settings = f"{{consumer_timeout, {timeout}}}, {{channel_tick_interval, {tick}}}"
        shop.broker(f"eval 'application:set_env([{{rabbit, [{settings}]}}]).'")
        shop.node(f"systemctl restart {shop.unit}")

    set_timeout(25_000, 1000)
    try:
        shop.send_later("plain", 70)
        shop.send_later("compressed", 70, "compression='gzip', expires=600")
        wait_until(lambda: shop.lateness("plain") and shop.lateness("compressed"), "both have run")
    finally:
        set_timeout(1_800_000, 60_000)
    assert "PRECONDITION_FAILED" not in shop.node(f"journalctl --output=cat --unit={shop.unit}")
    for name in ("plain", "compressed"):
        (seconds,) = shop.lateness(name)
        print(f"{name}: {seconds} s late")
        assert -0.1 <= seconds < 15  # not one delay too many


@only_long
def test_during_an_alarm_the_worker_holds_countdowns_and_delays_no_other_task(shop: Shop) -> None:
    shop.node(f"systemctl stop {shop.unit}")
    shop.send_later("held", 60)
    later = "[shop.note.apply_async(['later'], countdown=86400) for _ in range(9)]"  # more than it prefetches
    shop.run("python", "-c", f"import shop; {later}; shop.note.delay('during the alarm')")
    with shop.cluster.disk_alarm():
        shop.node(f"systemctl start {shop.unit}")
        shop.wait_done("during the alarm")
    wait_until(lambda: shop.lateness("held"), "the task has run")
    wait_until(lambda: f"celery_delayed_15s.{QUEUE}" not in shop.depths(), "no copy is left")
    assert len(shop.lateness("held")) == 1


def test_a_failed_task_is_logged_once_with_the_request_that_caused_it(shop: Shop) -> None:
    send = "import shop; shop.relay.apply_async(headers={'bulkhead_request_id': 'request-1'})"
    shop.run("python", "-c", send)
    journal = f"journalctl --all --output=cat --unit={shop.unit}"
    wait_until(lambda: "LookupError" in shop.node(journal), "the task has failed")
    shop.run("python", "-c", "import shop; shop.note.delay('afterwards')")
    shop.wait_done("afterwards")
    assert shop.node(journal).count("LookupError: no such row") == 1
    output = subprocess.check_output(["bulkhead", "logs", "--request", "request-1", "--errors", "--json"])
    (entry,) = map(json.loads, output.splitlines())
    assert entry["message"].startswith("Unhandled exception in task shop.fail\nTraceback")
    assert entry["task_id"]
    assert entry["release"] in shop.unit


@only_long
def test_busy_worker_keeps_its_prefetch_count_after_a_reconnect(shop: Shop) -> None:
    def consumers() -> dict[str, int]:
        fields = "queue_name channel_pid prefetch_count"
        rows = json.loads(shop.broker(f"list_consumers --vhost forge --formatter json {fields}"))
        return {row["channel_pid"]: row["prefetch_count"] for row in rows if row["queue_name"] == QUEUE}

    log = f"journalctl --output=cat --unit={shop.unit}"
    shop.run("python", "-c", "import shop; shop.occupy.delay(45); shop.occupy.delay(45)")
    wait_until(lambda: shop.node(log).count("] occupied") == 2, "both processes are busy")
    before = consumers()
    shop.broker("close_all_connections --vhost forge test")
    wait_until(lambda: consumers().keys() - before.keys(), "the worker consumes again")
    assert list(consumers().values()) == [2]
