"""Replays the migration histories of libraries. The summary of pytest has the number of steps of each way."""

import json
import os

import pytest

from bulkhead.config.places import FILES
from tests.loopback import run
from tests.scenario import only_long
from tests.schema.project import APPLICATION

AUTH = ["django.contrib.contenttypes", "django.contrib.auth"]
CONTRIB = [f"django.contrib.{name}" for name in ("admin", "sessions", "sites", "flatpages", "redirects")]
WAGTAIL = (
    "admin",
    "users",
    "images",
    "documents",
    "embeds",
    "search",
    "contrib.forms",
    "contrib.search_promotions",
)
LIBRARIES = {
    "django": [*AUTH, *CONTRIB],
    "allauth": [*AUTH, "django.contrib.sites", "allauth", "allauth.account", "allauth.socialaccount"],
    "oauth": [*AUTH, "oauth2_provider"],
    "celery-beat": ["django_celery_beat"],
    "celery-results": ["django_celery_results"],
    "taggit": ["django.contrib.contenttypes", "taggit"],
    "wagtail": [*AUTH, "taggit", "wagtail", *(f"wagtail.{name}" for name in WAGTAIL)],
}
ALL = "+".join(LIBRARIES)
# Seed 0 deploys one migration at a time.
SHORT = [("django52", "django+celery-beat+celery-results+taggit", 1)]
LONG = [
    *(("django52", library, 0) for library in LIBRARIES),
    ("django52", ALL, 2),
    ("django42", ALL.removesuffix("+wagtail"), 3),  # this version of Wagtail needs Django 5.2
    ("django61", ALL, 4),
]
CASES = [*SHORT, *(pytest.param(*case, marks=only_long) for case in LONG)]


@pytest.mark.parametrize(("version", "libraries", "seed"), CASES, indirect=["version"], scope="session")
def test_history(server, python, libraries, seed, record_property):
    apps = dict.fromkeys(app for library in libraries.split("+") for app in LIBRARIES[library])
    database, plain = server.copy(empty=True), server.copy(empty=True)

    def replay(database, mode):
        environment = os.environ | database.variables | {"PYTHONPATH": str(FILES)}
        return run(python, APPLICATION / "replay.py", mode, *apps, env=environment)

    steps = list(map(json.loads, replay(database, seed).splitlines()))
    record_property("ways", [step["way"] for step in steps])
    assert [step for step in steps if step["failures"]] == []
    assert [step for step in steps if step["is_plain"] and step["way"] != "live"] == []
    assert {step["way"] for step in steps} <= {"live", "pause"}
    replay(plain, "plain")
    assert database.schema() == plain.schema()
    assert database.migrations() == plain.migrations()
