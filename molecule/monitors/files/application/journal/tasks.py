from journal.celery import app
from retrying import record as record


@app.task
def fail(number):
    if number:
        raise RuntimeError(f"job {number} fails on purpose")
