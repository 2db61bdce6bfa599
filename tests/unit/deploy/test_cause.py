"""Finding the cause of a failure in program output. `failures/` has real output of Django 5.2, Gunicorn 27,
Celery 5.6 and pip 25 for small mistakes.
"""

from pathlib import Path

import pytest

from bulkhead.node.cause import LONGEST, find_cause

FAILURES = Path(__file__).with_name("failures")
MISSING = (
    "the setting MAIL_KEY is missing (shop/settings.py:3). "
    "Add it to application.secrets if secret, otherwise to application.environment."
)
CAUSES = {
    "migration": 'django.db.utils.OperationalError: near "nothing": syntax error '
    "(shop/migrations/0001_broken.py:4)",
    "missing-os.environ": MISSING,
    "missing-django-environ": MISSING,
    "missing-python-decouple": MISSING,
    "missing-pydantic-settings": MISSING,
    "import": "ModuleNotFoundError: No module named 'nothing_of_this_name' (shop/settings.py:3). Correct the "
    "name, or add the package that has it to the application's requirements.",
    "conflicting-migrations": "CommandError: Conflicting migrations detected; multiple leaf nodes in the "
    "migration graph: (0001_first, 0001_second in shop).",
    "system-check": "SystemCheckError: System check identified some issues: shop.Thing.name: (fields.E121) "
    "'max_length' must be a positive integer.",
    "gunicorn-setting": MISSING.replace("MAIL_KEY", "SECRET_KEY").replace(":3", ":2"),
    "gunicorn-module": "ModuleNotFoundError: No module named 'shop.wsgy'. Correct the name, or add the "
    "package that has it to the application's requirements.",
    "gunicorn-attribute": "Failed to find attribute 'app' in 'shop.wsgi'.",
    "celery": "The module shop.celeri was not found.",
    "pip-build": "Error: pg_config executable not found.",
    "pip-version": "ERROR: No matching distribution found for six==99",
}


@pytest.mark.parametrize("name", CAUSES)
def test_the_cause_is_found_in_one_line(name: str) -> None:
    assert str(find_cause((FAILURES / f"{name}.txt").read_text())) == CAUSES[name]


def test_hash_mismatch_is_reported() -> None:
    cause = str(find_cause((FAILURES / "pip-hashes.txt").read_text()))
    assert cause.startswith("ERROR: THESE PACKAGES DO NOT MATCH THE HASHES")


LOG = """\
release: shop-web@0123456789ab.service: release 0123456789ab is refused: not ready within 120 s; {answer}
last lines of shop-web@0123456789ab.service, whole with journalctl --unit shop-web@0123456789ab.service:
    Internal Server Error: /
    Traceback (most recent call last):
      File "/srv/shop/releases/0123456789ab/app/shop/views.py", line 7, in home
        return Thing.objects.get()
      File "/srv/shop/releases/0123456789ab/venv/lib/python3.13/site-packages/django/db/query.py", line 6
        raise self.model.DoesNotExist
    shop.models.Thing.DoesNotExist: Thing matching query does not exist.
    Worker exiting
"""
RAISED = "shop.models.Thing.DoesNotExist: Thing matching query does not exist. (shop/views.py:7)"


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        ("/ returned 500: Server Error", f"/ returned 500: {RAISED}"),
        ("/ answered 500: Server Error\ncause: no room", "/ answered 500: no room"),
        ("/ready answered 404: correct health.ready, or remove it",) * 2,
        ("/run/shop/web@0123456789ab.ready.sock does not answer: timed out", RAISED),
    ],
)
def test_failed_health_check_reports_the_underlying_error(answer: str, expected: str) -> None:
    assert str(find_cause(LOG.format(answer=answer))) == expected


def test_chained_exception_does_not_hide_the_applications_error() -> None:
    output = """\
Traceback (most recent call last):
  File "/srv/shop/releases/0123456789ab/app/shop/settings.py", line 3, in <module>
    DEBUG = {}["debug"]
KeyError: 'debug'

During handling of the above exception, another exception occurred:

Traceback (most recent call last):
  File "/srv/shop/releases/0123456789ab/venv/lib/python3.13/site-packages/celery/utils.py", line 1, in x
    raise AttributeError(
AttributeError: 'Settings' object has no attribute 'worker_state_db'
"""
    assert str(find_cause(output)) == "KeyError: 'debug' (shop/settings.py:3)"


def test_long_message_is_truncated_and_normal_output_has_no_cause() -> None:
    assert len(str(find_cause(f"ValueError\nCommandError: {'x' * 5000}"))) == LONGEST
    assert find_cause("Applying shop.0001_initial... OK\n") is None
    assert find_cause("") is None
