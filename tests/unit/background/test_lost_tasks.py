"""No task is lost or starts twice: real workers, and a real broker with the role's policies."""

import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import uuid
from pathlib import Path

import pytest

from bulkhead.config.places import FILES
from bulkhead.node.brokers.messages import RECEIPTS_PREFIX
from tests import loopback
from tests.scenario import only_long, wait_until
from tests.unit.background.test_rabbitmq_access import access
from tests.unit.config.test_overlay import as_release

pytestmark = [pytest.mark.real_programs, only_long]

PATIENCE_SECONDS = 180
SHOP = """
import os, pathlib, signal, time
from celery import Celery
from kombu import Queue

app = Celery("shop")
app.conf.task_default_queue = name = os.environ["QUEUE"]
# The role makes this type the default, which not every Debian's broker can.
app.conf.task_queues = [Queue(name, routing_key=name, queue_arguments={"x-queue-type": "quorum"})]
app.conf.worker_detect_quorum_queues = False

def note(text):
    with open("log", "a") as log:
        print(text, file=log)

def work(name, until=".", is_deaf=False):
    note(f"{name} started")
    if is_deaf:
        signal.signal(signal.SIGUSR1, signal.SIG_IGN)
    pathlib.Path(f"{name}.pid").write_text(str(os.getpid()))
    while not os.path.exists(until):
        time.sleep(0.05)
    if name == "faulty":
        raise LookupError
    note(f"{name} finished")

plain = app.task(name="plain")(work)
late = app.task(name="late", acks_late=True)(work)
stubborn = app.task(name="stubborn", autoretry_for=[Exception], default_retry_delay=1, max_retries=1)(work)
"""
WORKER = """
import sys
from bulkhead.node.application import queue_worker, receipts
receipts.MARGIN_SECONDS = 5
queue_worker.main(sys.argv[1:])
"""
# Prints the dead letters of the queue, and retries them if asked to.
LETTERS = """
import json, os, sys, kombu
from bulkhead.node.probes import dead_letters
with kombu.Connection(os.environ["CELERY_BROKER_URL"], transport_options={"confirm_publish": True}) as broker:
    channel, letters = broker.channel(), []
    for message in dead_letters.receive(channel, "dead_letters", 1000):
        letter = dead_letters.describe(message)
        if letter["queue"] == os.environ["QUEUE"]:
            letters.append([letter["arguments"].split("'")[1], letter["reason"]])
            if sys.argv[1] == "retry":
                assert not dead_letters.Publisher(broker.connection).retry(message, letter["queue"])
                channel.basic_ack(message.delivery_tag)
print(json.dumps(sorted(letters)))
"""


class Proxy:
    """A load balancer that can die without the broker noticing."""

    def __init__(self, target):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port, self.clients, self.brokers = self.listener.getsockname()[1], [], []
        threading.Thread(target=self.accept, args=[target], daemon=True).start()

    def accept(self, target):
        with contextlib.suppress(OSError):
            while True:
                client, broker = self.listener.accept()[0], socket.create_connection(("127.0.0.1", target))
                self.clients.append(client)
                self.brokers.append(broker)
                for ends in ((client, broker), (broker, client)):
                    ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                sink.sendall(data)

    def cut(self, *connections):
        for connection in connections or (*self.clients, *self.brokers):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def close(self):
        for connection in (self.listener, *self.clients, *self.brokers):
            self.cut(connection)
            connection.close()


class Shop:
    """An application with a queue of its own. Its tasks write to one log."""

    def __init__(self, python, directory, port, control):
        self.python, self.directory, self.port, self.control = python, directory, port, control
        self.queue, self.workers = f"shop-{uuid.uuid4().hex[:8]}", []
        self.environment = {
            **{"PYTHONPATH": str(FILES), "QUEUE": self.queue, "RELEASE_ID": "a", "C_FORCE_ROOT": "1"},
            **{"CELERY_BROKER_URL": f"amqp://127.0.0.1:{port}", "RUNTIME_DIRECTORY": str(directory / "run")},
        }
        (directory / "shop.py").write_text(SHOP)
        (directory / "log").touch()

    def start(self, host="one", port=None, prefetch=1):
        options = f"--app shop:app --queue {self.queue} --concurrency 2 --prefetch {prefetch}"
        limits = "--soft-time-limit 300 --time-limit 330 --child-megabytes 500"
        broker = f"amqp://127.0.0.1:{port or self.port}"
        worker = subprocess.Popen(
            [self.python, "-c", WORKER, *options.split(), *limits.split()],
            cwd=self.directory,
            env=self.environment | {"NODE_NAME": host, "CELERY_BROKER_URL": broker},
            start_new_session=True,
        )
        self.workers.append(worker)
        return worker

    def stop(self, worker):
        worker.terminate()
        assert worker.wait(PATIENCE_SECONDS) == 0

    def kill(self, worker):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(worker.pid, signal.SIGKILL)
        worker.wait()

    def run(self, *arguments):
        return loopback.run(self.python, "-c", *arguments, cwd=self.directory, env=self.environment)

    def send(self, *calls):
        self.run("; ".join(["from shop import app, late, plain, stubborn", *calls]))

    def release(self):
        (self.directory / "go").touch()

    def log(self):
        return sorted((self.directory / "log").read_text().splitlines())

    def wait_for(self, *lines):
        wait_until(lambda: set(lines) <= set(self.log()), PATIENCE_SECONDS, ", ".join(lines))

    def has_worked(self, worker):
        pool = Path(f"/proc/{worker.pid}/task/{worker.pid}/children").read_text().split()
        return any(file.read_text() in pool for file in self.directory.glob("*.pid"))

    def kill_task(self, name):
        file = self.directory / f"{name}.pid"
        wait_until(lambda: file.exists() and file.read_text(), PATIENCE_SECONDS, f"{name} runs")
        os.kill(int(file.read_text()), signal.SIGKILL)

    def letters(self, action="list"):
        return dict(json.loads(self.run(LETTERS, action)))

    def wait_for_letters(self, **causes):
        wait_until(lambda: self.letters() == causes, PATIENCE_SECONDS, f"the dead letters are {causes}")

    def wait_until_empty(self):
        """No task or receipt is left that could become a dead letter later."""

        def is_empty():
            rows = json.loads(self.control("list_queues", "--formatter=json", "name", "messages"))
            return not any(row["messages"] for row in rows if self.queue in row["name"])

        wait_until(is_empty, PATIENCE_SECONDS, "all queues are empty")


@pytest.fixture(scope="module", params=["celery~=5.6.1", "celery"])
def python(request, tmp_path_factory):
    python = loopback.virtualenv(tmp_path_factory.mktemp("celery"))
    uv = Path(sys.executable).with_name("uv")
    loopback.run(uv, "pip", "install", "--compile-bytecode", "--python", python, request.param)
    return as_release(python)


@pytest.fixture(scope="module")
def broker(rabbitmq, tmp_path_factory):
    port, _, control = rabbitmq
    host = {"name": "/", "delivery_limit": 10, "dead_letters": "dead_letters"}
    # Debian 12's broker knows neither policies only for quorum queues, nor an unlimited delivery count.
    definitions = {kind: [item] for kind, item in access.wanted_topology(host).items()}
    definitions["policies"] = [access.wanted_policies(host)[0] | {"apply-to": "queues"}]
    definitions["queues"][0]["arguments"]["x-delivery-limit"] = 100_000
    file = tmp_path_factory.mktemp("definitions") / "all.json"
    file.write_text(json.dumps(definitions))
    control("await_startup")
    control("import_definitions", file)
    wait_until(lambda: "dead_letters" in control("list_bindings"), PATIENCE_SECONDS, "they are imported")
    return port, control


@pytest.fixture
def shop(python, tmp_path, broker):
    shop = Shop(python, tmp_path, *broker)
    yield shop
    for worker in shop.workers:
        shop.kill(worker)


@pytest.fixture
def proxy(shop):
    with contextlib.closing(Proxy(shop.port)) as proxy:
        yield proxy


def ran_once(*names):
    return sorted(f"{name} {event}" for name in names for event in ("started", "finished"))


def test_dead_host_leaves_dead_letters_only_of_started_tasks_without_acks_late(shop):
    dying = shop.start()
    shop.send("plain.apply_async(['a', 'go'], time_limit=30)", "late.delay('b', 'go')", "plain.delay('next')")
    shop.wait_for("a started", "b started")
    shop.kill(dying)
    shop.release()
    shop.start("two")
    shop.wait_for_letters(a="interrupted")
    shop.wait_until_empty()
    assert shop.log() == sorted(["a started", "b started", *ran_once("b", "next")])
    shop.letters("retry")
    shop.wait_for("a finished")
    shop.wait_until_empty()
    assert shop.letters() == {}


def test_restarted_worker_reports_the_tasks_of_its_predecessor(shop):
    dying = shop.start()
    shop.send("plain.delay('a', 'go')")
    shop.wait_for("a started")
    shop.kill(dying)
    shop.start()
    shop.wait_for_letters(a="interrupted")
    assert shop.log() == ["a started"]


def test_killed_process_makes_a_dead_letter_unless_the_task_has_acks_late(shop):
    shop.start()
    shop.send("plain.delay('a', 'go')", "late.delay('b', 'go')")
    shop.kill_task("a")
    shop.kill_task("b")
    shop.release()
    shop.wait_for("b finished")
    shop.wait_until_empty()
    assert shop.letters() == {"a": "interrupted"}
    assert shop.log() == ["a started", "b finished", "b started", "b started"]


def test_time_limit_makes_a_dead_letter_and_an_exception_does_not(shop):
    limits = {"soft_time_limit": 2, "time_limit": 3}
    shop.start()
    shop.send(
        *(f"{task}.apply_async(['soft_{task}', 'go'], soft_time_limit=3)" for task in ("plain", "late")),
        *(f"{task}.apply_async(['hard_{task}', 'go', 1], **{limits})" for task in ("plain", "late")),
        "stubborn.apply_async(['retried', 'go'], soft_time_limit=3)",
        "plain.delay('faulty')",
    )
    names = ("soft_plain", "soft_late", "hard_plain", "hard_late", "retried")
    shop.wait_for_letters(**dict.fromkeys(names, "time_limit"))
    shop.wait_for("faulty started")
    shop.wait_until_empty()
    assert len(json.loads(shop.run(LETTERS, "list"))) == len(names)
    assert shop.log() == sorted(f"{name} started" for name in (*names, "retried", "faulty"))


def test_task_runs_to_its_end_through_lost_connections(shop, proxy):
    shop.start(port=proxy.port)
    shop.send("plain.delay('long', 'go')")
    shop.wait_for("long started")
    names = [f"{turn}.{number}" for turn in range(3) for number in range(4)]
    for turn in range(3):
        proxy.cut()
        shop.send(*(f"plain.delay('{turn}.{number}')" for number in range(4)))
        shop.wait_for(*ran_once(*names[: 4 * turn + 4]))
    # It finishes while the broker still holds the old connection, with the receipt and the control queue.
    stale = list(proxy.brokers)
    proxy.cut(*proxy.clients)
    shop.release()
    shop.send("[plain.delay(f'last.{number}') for number in range(4)]")
    shop.wait_for("long finished")
    wait_until(lambda: "last" in str(shop.log()), PATIENCE_SECONDS, "it consumes again")
    proxy.cut(*stale)
    names += [f"last.{number}" for number in range(4)]
    shop.wait_for(*ran_once(*names))
    shop.wait_until_empty()
    assert (shop.log(), shop.letters()) == (ran_once("long", *names), {})


def test_deploys_and_drains_under_load_make_no_dead_letter(shop):
    names = [str(number) for number in range(60)]
    old = shop.start(prefetch=4)
    shop.send("plain.delay('long', 'go')")
    shop.wait_for("long started")
    shop.send("plain.apply_async(['later'], countdown=10)", "[plain.delay(str(n)) for n in range(60)]")
    old.terminate()
    for _ in range(3):
        new = shop.start(prefetch=4)
        shop.send(f"plain.delay('{len(names)}')")
        names.append(str(len(names)))
        wait_until(lambda new=new: shop.has_worked(new), PATIENCE_SECONDS, "the next one works")
        shop.stop(new)
    shop.release()
    assert old.wait(PATIENCE_SECONDS) == 0
    last = shop.start()
    shop.wait_for(*ran_once("later", *names))
    shop.stop(last)
    shop.wait_until_empty()
    assert (shop.log(), shop.letters()) == (ran_once("long", "later", *names), {})


@pytest.mark.parametrize("event", ["stop", "lost connection"])
def test_task_that_a_process_has_not_read_yet_runs_once(shop, proxy, event):
    def receipts(column):
        rows = json.loads(shop.control("list_queues", "--formatter=json", "name", column))
        return sum(row[column] for row in rows if row["name"].startswith(RECEIPTS_PREFIX + shop.queue))

    worker = shop.start(port=proxy.port)
    shop.send("plain.delay('first')")
    shop.wait_for("first finished")
    shop.wait_until_empty()
    os.killpg(worker.pid, signal.SIGSTOP)
    worker.send_signal(signal.SIGCONT)  # only the pool's processes stay frozen
    shop.send("plain.delay('a')")
    wait_until(lambda: receipts("messages"), PATIENCE_SECONDS, "it has a receipt")
    if event == "stop":
        worker.terminate()
    else:
        proxy.cut()
    shop.start("two")
    wait_until(lambda: receipts("consumers") == 2, PATIENCE_SECONDS, "both workers are connected")
    os.killpg(worker.pid, signal.SIGCONT)
    shop.wait_for("a finished")
    if event == "stop":
        assert worker.wait(PATIENCE_SECONDS) == 0
    shop.wait_until_empty()
    assert (shop.log(), shop.letters()) == (ran_once("first", "a"), {})


def test_revoked_task_leaves_no_receipt(shop):
    shop.start()
    shop.send(*(f"plain.apply_async(['{name}', 'go'], task_id='{name}')" for name in "abc"))
    shop.wait_for("a started", "b started")
    shop.send("app.control.revoke('c', reply=True)", "app.control.revoke('a', terminate=True, reply=True)")
    shop.send("plain.delay('d')")
    shop.wait_for("d finished")
    shop.release()
    shop.wait_until_empty()
    assert (shop.log(), shop.letters()) == (["a started", *ran_once("b", "d")], {})


def test_worker_clears_a_backlog_during_an_alarm(shop):
    shop.send("[plain.delay(name) for name in 'abc']")
    shop.control("set_vm_memory_high_watermark", "0")
    try:
        shop.start()
        shop.wait_for(*ran_once(*"abc"))
    finally:
        shop.control("set_vm_memory_high_watermark", "0.9")
    shop.wait_until_empty()
    assert (shop.log(), shop.letters()) == (ran_once(*"abc"), {})
