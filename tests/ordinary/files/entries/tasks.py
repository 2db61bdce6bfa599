import time

from celery import shared_task
from django.db import Error, connection

from entries.models import Row


@shared_task
def record(number):
    """A job's row has a negative number."""
    Row.objects.create(number=-number)


@shared_task
def wait_for_row(number, awaited):
    """Adds a row when it starts, and a negative one when it finishes. It outlasts a database failover."""
    with connection.cursor() as cursor:
        cursor.execute("SHOW idle_in_transaction_session_timeout")
        if cursor.fetchone() != ("0",):
            raise RuntimeError("PostgreSQL would close an idle transaction of this task")
    Row.objects.create(number=number)
    while True:
        try:
            if Row.objects.filter(number=awaited).exists():
                return record(number)
        except Error:
            connection.close()
        time.sleep(1)  # polling interval
