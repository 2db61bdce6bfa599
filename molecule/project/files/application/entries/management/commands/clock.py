import time

from django.core.cache import cache
from django.core.management.base import BaseCommand
from entries.views import EDITION


class Command(BaseCommand):
    help = "Writes its edition to the cache, twice per second."

    def handle(self, **_options):
        while True:
            cache.set("clock", EDITION)
            time.sleep(0.5)  # this command is a clock: tests see which release wrote the last tick
