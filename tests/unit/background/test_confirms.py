"""`task.delay()` in a release."""

import os
import signal
import socket
import subprocess

import pytest

from bulkhead.node.waiting import poll_until
from tests import loopback
from tests.scenario import only_long
from tests.unit.config.test_overlay import Project

pytestmark = pytest.mark.real_programs

NAMESPACE = "app.config_from_object('django.conf:settings', namespace='CELERY')"
PACKAGE = "from .celery import app"
OWN = {"max_retries": 7}
SHOW = """
import json, shop.wsgi
print(json.dumps(shop.app.producer_pool.acquire().connection.transport_options))
"""
# For each line, it sends a task. It prints the length of the queue, or the error.
PUBLISHER = """
import faulthandler, sys, shop.wsgi, bulkhead_celery
bulkhead_celery._CONFIRM_SECONDS = 5
@shop.app.task
def task(): pass
for line in sys.stdin:
    faulthandler.dump_traceback_later(90, exit=True)
    try:
        task.delay()
        with shop.app.connection_for_write() as connection:
            length = connection.default_channel.queue_declare("celery", passive=True).message_count
        print(length)
    except Exception as error:
        print(type(error).__name__)
    faulthandler.cancel_dump_traceback_later()
"""


@pytest.fixture
def python(celery_python):
    return celery_python


def project(python, root, settings="", configure=NAMESPACE):
    application = f"from celery import Celery\napp = Celery('shop')\n{configure}"
    return Project(python, root, settings, **{"shop/celery.py": application, "shop/__init__.py": PACKAGE})


def test_release_confirms_and_keeps_the_projects_options(python, tmp_path):
    for number, (settings, configure, expected) in enumerate(
        [
            ("", "", {}),
            ("import bulkhead_celery", NAMESPACE, {}),
            (f"CELERY_BROKER_TRANSPORT_OPTIONS = {OWN}", NAMESPACE, OWN),
            (f"JOBS_BROKER_TRANSPORT_OPTIONS = {OWN}", NAMESPACE.replace("CELERY", "JOBS"), OWN),
            (f"BROKER_TRANSPORT_OPTIONS = {OWN}", "app.config_from_object('django.conf:settings')", OWN),
            ("", "app.conf.broker_transport_options = {'confirm_publish': 0}", {"confirm_publish": 0}),
        ]
    ):
        options = project(python, tmp_path / str(number), settings, configure).inspect().run("-c", SHOW)
        assert options.items() >= {"confirm_publish": True, **expected}.items()


@pytest.mark.parametrize("first", ["celery", "bulkhead_celery"])
def test_tasks_are_confirmed_without_django(python, first):
    show = "print(celery.Celery().connection_for_write().transport_options['confirm_publish'])"
    assert loopback.run(python, "-c", f"import {first}, celery; {show}").strip() == "True"


@only_long
def test_delay_with_silent_blocked_and_frozen_brokers(python, tmp_path, rabbitmq):
    port, broker, control = rabbitmq
    site = project(python, tmp_path).inspect()
    with socket.create_server(("127.0.0.1", 0)) as silent:
        urls = f"amqp://127.0.0.1:{silent.getsockname()[1]};amqp://127.0.0.1:{port}"
        with subprocess.Popen(
            [python, "-uc", PUBLISHER],
            cwd=site.root,
            env=site.environment | {"CELERY_BROKER_URL": urls},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as publisher:

            def delay():
                print(file=publisher.stdin, flush=True)
                return publisher.stdout.readline().strip()

            assert delay() == "1"
            control("close_all_connections", "failover")
            assert delay() == "2"
            control("set_vm_memory_high_watermark", "0")
            assert [delay() for _ in range(2)] == ["OperationalError"] * 2
            control("set_vm_memory_high_watermark", "0.9")
            length = poll_until(delay, str.isdigit, seconds=90, poll_seconds=1)
            assert length in ("3", "4")  # the blocked task at most once; the next was never sent
            os.killpg(broker.pid, signal.SIGSTOP)
            assert delay() == "OperationalError"
            os.killpg(broker.pid, signal.SIGCONT)
            assert int(delay()) > int(length)
