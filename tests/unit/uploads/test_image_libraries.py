"""A site from `wagtail start` with the overlay of app.inspect, on PostgreSQL, PgBouncer and Garage."""

import json
import shutil

import pytest

from tests import loopback
from tests.scenario import only_long
from tests.unit.config.test_app_check import findings
from tests.unit.config.test_overlay import Project, as_release
from tests.unit.uploads.test_storage_class import HERE
from tests.unit.uploads.test_storage_class import options as options

pytestmark = [pytest.mark.real_programs, only_long]

LIBRARIES = 'INSTALLED_APPS += ["easy_thumbnails", "filer", "sorl.thumbnail", "imagekit"]\n'
CASES = "import django, unittest; django.setup(); unittest.main('library_cases')"
NO_LOOKUPS = "import socket\nsocket.getaddrinfo = lambda *_: []\n"


class WagtailSite(Project):
    def __init__(self, python, root):
        loopback.run(python.with_name("wagtail"), "start", "shop", cwd=root)
        self.python, self.root = python, root / "shop"

    def execute(self, *arguments):
        loopback.run(self.python, *arguments, cwd=self.root, env=self.environment)


def test_wagtail_site_and_libraries_work_on_a_disk_and_in_a_bucket(options, tmp_path):
    requirements = ("tests/unit/uploads/requirements.txt", "templates/uploads-requirements.txt")
    python = as_release(loopback.virtualenv(tmp_path / "venv", *requirements))
    site = WagtailSite(python, tmp_path).inspect()
    del site.environment["CACHE_URL"]
    overlay = site.root / "bulkhead_settings.py"
    generated = overlay.read_text()
    with loopback.pooled_postgres() as port:
        database = {"HOST": "127.0.0.1", "PORT": str(port), "NAME": "postgres", "SSLMODE": "disable"}
        site.environment |= {f"DATABASE_{name}": value for name, value in database.items()}
        login = "{DATABASE_USER}:{DATABASE_PASSWORD}".format_map(site.environment)
        site.environment |= {
            "DATABASE_URL": f"postgresql://{login}@127.0.0.1:{port}/postgres?sslmode=disable",
            "DATABASE_POOLING": "transaction",
            "MEDIA_ROOT": f"{tmp_path}/media",
            "QUEUES": "",
        }
        site.environment["UPLOADS_S3_OPTIONS"] = json.dumps(options)
        for command in (*site.application["build"], site.application["migrate"]):
            site.execute(*command[1:])
        assert "django.contrib.postgres" in site.settings()["INSTALLED_APPS"]  # Django 6 requires it
        overlay.write_text(generated + NO_LOOKUPS)
        assert {check for check, _, _ in findings(site)} <= {"mail"}

        overlay.write_text(generated + LIBRARIES)
        shutil.copy(HERE / "library_cases.py", site.root)
        site.execute("manage.py", "migrate")
        site.execute("-c", CASES)
        assert not (tmp_path / "media").exists()
        del site.environment["UPLOADS_S3_OPTIONS"]
        site.execute("-c", CASES)
        assert (tmp_path / "media/race").exists()
