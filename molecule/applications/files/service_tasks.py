import os
import time

from celery import Celery
from django.core.cache import cache
from django.db import OperationalError, connection

NAME = os.environ["DATABASE_NAME"]
celery = Celery(
    task_default_queue="default",
    task_default_queue_type="quorum",
    task_acks_late=True,
    broker_transport_options={"confirm_publish": True},
)


@celery.task
def remember(key):
    cache.set(key, NAME)


@celery.task
def record(number):
    """A job's row has a negative number. It waits for the database, as a real job would retry."""
    while True:
        try:
            connection.cursor().execute("INSERT INTO journal_row (number) VALUES (%s)", [-number])
        except OperationalError:
            connection.close()
            time.sleep(1)  # retrying at once would flood the new primary with logins
        else:
            return
