import os

from django.core.cache import caches
from journal.celery import app

NAME = os.environ["DATABASE_NAME"]


@app.task
def remember(key):
    caches["shared"].set(key, NAME)
