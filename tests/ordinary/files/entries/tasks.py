from celery import shared_task

from entries.models import Row


@shared_task
def record(number):
    """A job's row has a negative number."""
    Row.objects.create(number=-number)
