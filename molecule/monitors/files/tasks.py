from journal.celery import app
from journal.jobs import record as record


@app.task
def fail(number):
    raise RuntimeError(f"job {number} fails on purpose")
