"""The transactional outbox. A job's row guarantees that it runs; the message only triggers it.

`request` writes the row in the caller's transaction and sends the message after the commit. If the broker is
unavailable or the process dies in between, the row remains without `sent`. `flush` sends it later; it runs on
every worker node (`manage.py beat`).
"""

import datetime
import logging
import uuid

from django.conf import settings
from django.db import transaction
from django.utils import timezone

from forge.jobs.broker import BrokerUnavailable, publisher
from forge.jobs.models import Job

# The flush skips newer jobs, so that the process that created them can send them first.
LEAVE_SECONDS = 5

log = logging.getLogger("forge.jobs")


def request(task: str, key: str, queue: str = "", **arguments: object) -> Job:
    """Returns the job with this key, creating it if needed. Call it in the transaction that needs it."""
    job, is_new = Job.objects.get_or_create(
        key=key,
        defaults={
            "id": uuid.uuid4(),
            "task": task,
            "queue": queue or settings.QUEUES[0],
            "arguments": arguments,
        },
    )
    if is_new:
        transaction.on_commit(lambda: send(job), robust=True)
    return job


def send(job: Job) -> bool:
    """Returns whether a broker confirmed the message. Has a timeout, and never raises a broker error."""
    try:
        publisher.send(job.task, str(job.pk), job.queue, {"job": str(job.pk), **job.arguments})
    except BrokerUnavailable as error:
        log.debug("job waits in the outbox: %s", error, extra={"job": job.key})
        return False
    Job.objects.filter(pk=job.pk).update(sent=timezone.now())
    return True


def flush() -> int:
    """Sends waiting jobs, oldest first, until none is left or the broker fails. Returns their number.

    Several nodes can flush at once, because each skips locked rows.
    """
    count = 0
    made_before = timezone.now() - datetime.timedelta(seconds=LEAVE_SECONDS)
    while True:
        with transaction.atomic():
            job = (
                Job.unsent()
                .filter(made__lt=made_before)
                .order_by("made")
                .select_for_update(skip_locked=True)
                .first()
            )
            if job is None or not send(job):
                break
        count += 1
    if count:
        log.info("outbox: %d messages sent", count)
    return count
