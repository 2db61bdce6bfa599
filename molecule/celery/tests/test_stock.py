"""A Celery application that knows nothing of Bulkhead: with Celery's defaults and its `beat`."""

import json
import shlex
import subprocess
from collections.abc import Iterator

import pytest
from workers import STATE, Cluster, wait_until

from bulkhead.operations.deploy.release import Release

testinfra_hosts = ["local://"]

SHOP = """
from celery import Celery

app = Celery("shop")
app.conf.beat_schedule = {"tick": {"task": "shop.note", "schedule": 1.0, "args": ["by beat"]}}


@app.task
def note(text):
    return text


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
        self.cluster.node(self.cluster.broker, f"rabbitmqctl delete_queue --vhost forge {QUEUE}")

    def run(self, *words: str, options: str = "--pipe --wait") -> None:
        """Runs a program of the application with its settings."""
        service = [
            "User=forge",
            "EnvironmentFile=/etc/forge/environment",
            f"WorkingDirectory={self.tree}/app",
        ]
        properties = " ".join(f"--property={each}" for each in service)
        program = f"{self.tree}/venv/bin/{shlex.join(words)}"
        self.node(f"systemd-run --quiet --collect {options} {properties} {program}")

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


def test_its_worker_does_what_beat_and_others_send(shop: Shop) -> None:
    shop.run("python", "-c", "import shop; shop.note.delay('by hand')")
    shop.wait_done("by hand")
    schedule = ["--schedule", "/var/tmp/shop-beat"]
    shop.run("celery", "--app", "shop", "beat", *schedule, options="--unit=shop-beat")
    try:
        shop.wait_done("by beat")
    finally:
        shop.node("systemctl stop shop-beat")


def test_tasks_that_wait_for_their_time_hold_up_no_others(shop: Shop) -> None:
    """Sends more delayed tasks than the worker prefetches."""
    later = "[shop.note.apply_async(['later'], countdown=600) for _ in range(9)]"
    shop.run("python", "-c", f"import shop; {later}; shop.note.delay('at once')")
    shop.wait_done("at once")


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
