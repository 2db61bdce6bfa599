from django.db import models


class Greeting(models.Model):
    name = models.CharField(max_length=50)
    answer = models.CharField(max_length=100, blank=True)
    # With a default in the database, the previous release can still insert rows during a deploy.
    file = models.FileField(blank=True, db_default="")


class Scheduler(models.Model):
    """A single row: the active scheduler's host, its lease expiry, and the last run of each schedule."""

    holder = models.CharField(max_length=100, blank=True)
    until = models.DateTimeField(null=True)
    runs = models.JSONField(default=dict)
