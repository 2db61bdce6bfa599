import os

from celery import Celery
from django.core.cache import cache

NAME = os.environ["DATABASE_NAME"]
celery = Celery(task_default_queue="default", task_default_queue_type="quorum")


@celery.task
def remember(key):
    cache.set(key, NAME)
