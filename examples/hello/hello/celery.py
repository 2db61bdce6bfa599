"""Celery on RabbitMQ's quorum queues, and `send`, which never waits long for a broker."""

import logging
import os
import ssl
import threading
from urllib.parse import quote

from celery import Celery, Task
from celery.worker.consumer import Consumer as CeleryConsumer
from kombu import Connection, Exchange, Queue
from kombu.exceptions import ChannelError

QUEUES = os.environ.get("QUEUES", "default").split(",")
EXCHANGE = Exchange("hello", type="topic")  # the name must start with the application's name
BROKERS = []
if "BROKER_ADDRESSES" in os.environ:
    login = f"{os.environ['BROKER_USER']}:{quote(os.environ['BROKER_PASSWORD'], safe='')}"
    addresses = os.environ["BROKER_ADDRESSES"].split(",")
    BROKERS = [f"amqps://{login}@{address}/{os.environ['BROKER_VHOST']}" for address in addresses]


class Consumer(CeleryConsumer):
    """Celery's consumer without the step for delayed tasks, which waits 15 s for each broker that is down."""

    class Blueprint(CeleryConsumer.Blueprint):
        default_steps = [
            step for step in CeleryConsumer.Blueprint.default_steps if not step.endswith(":DelayedDelivery")
        ]


app = Celery("hello", set_as_current=True)
app.conf.update(
    task_always_eager=not BROKERS,  # in development, tasks run inline
    broker_url=BROKERS or "memory://",
    broker_connection_timeout=3,
    broker_connection_retry_on_startup=True,
    broker_connection_max_retries=None,
    broker_transport_options={"confirm_publish": True},
    task_queues=[
        Queue(name, EXCHANGE, routing_key=name, queue_arguments={"x-queue-type": "quorum"}) for name in QUEUES
    ],
    task_default_queue=QUEUES[0],
    task_default_exchange=EXCHANGE.name,
    task_default_exchange_type=EXCHANGE.type,
    task_ignore_result=True,
    # A message is acknowledged after its task finishes. If the worker dies first, the message is redelivered,
    # so tasks must be idempotent.
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    worker_consumer="hello.celery:Consumer",
    worker_enable_remote_control=False,
)
if BROKERS:
    # `server_hostname: None` checks each broker's certificate against that broker's own name.
    app.conf.broker_use_ssl = {
        "ca_certs": os.environ["BROKER_CA_FILE"],
        "cert_reqs": ssl.CERT_REQUIRED,
        "server_hostname": None,
    }
app.autodiscover_tasks(["hello"])


# A broker that is low on memory or disk stops reading from publishers, and does not notice a disconnect. So
# its connection is kept until it responds again. Otherwise each request would leak another one.
blocked: list[Connection] = []
blocked_lock = threading.Lock()
# A process declares each queue once, because declarations block while a broker joins, returns or dies.
declared: set[str] = set()


def send(task: Task, *arguments: object, queue: str = QUEUES[0]) -> None:
    """Tries each broker once, and raises an error after about 3 s, or at once if they block publishers."""
    if is_blocked():
        raise ConnectionError("the brokers block publishers: they are low on memory or disk")
    single_attempt = {
        "max_retries": len(BROKERS),
        "interval_start": 0,
        "interval_step": 0,
        "connect_retries_timeout": 3,
        "read_timeout": 2,
        "write_timeout": 2,
        "on_blocked": lambda _reason: blocked.append(connection),
    }
    options = app.conf.broker_transport_options | single_attempt
    connection = app.connection_for_write(connect_timeout=1, heartbeat=0, transport_options=options)
    declare = [] if queue in declared else None
    try:
        # `mandatory`: if the queue was deleted, the broker returns the message instead of dropping it.
        task.apply_async(
            arguments, queue=queue, connection=connection, retry=False, declare=declare, mandatory=True
        )
        declared.add(queue)
    except ChannelError:
        declared.discard(queue)
        raise
    finally:
        if connection not in blocked:
            connection.release()


def is_blocked() -> bool:
    with blocked_lock:
        while blocked:
            try:
                blocked[0].drain_events(timeout=0.01)
            except TimeoutError:
                return True
            except Exception:
                logging.info("the blocked connection was closed")
            blocked.pop(0).collect(socket_timeout=0.1)
    return False
