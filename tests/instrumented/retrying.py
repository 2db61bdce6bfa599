import time

from django.db import OperationalError, connection
from entries.models import Row
from journal.celery import app


@app.task
def record(number):
    """A job's row has a negative number. It waits for the database, as a real job would retry."""
    while True:
        try:
            Row.objects.create(number=-number)
        except OperationalError:
            connection.close()
            time.sleep(1)  # retrying at once would flood the new primary with logins
        else:
            return
