"""PostgreSQL, and a Python for each version of Django. `make test` runs only the first version."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from bulkhead.config.places import FILES
from bulkhead.node.build_release import conda, interpreter, release
from bulkhead.operations.releases.build import modules
from tests import loopback
from tests.scenario import LONG
from tests.schema.database import Database
from tests.schema.project import APPLICATION, ROWS, Project

VERSIONS = ["django52", "django42", "django61"] if LONG else ["django52"]
# As roles/postgres/templates/logins.sql.j2 leaves them after a rotation. `other` is a second application.
ROLES = """
CREATE ROLE shop LOGIN; CREATE ROLE other LOGIN;
CREATE ROLE shop_2 LOGIN IN ROLE shop; ALTER ROLE shop_2 SET role = 'shop';
"""


@pytest.fixture(scope="session")
def server():
    with loopback.postgres() as (_, options):
        database = Database(options)
        database.sql(ROLES, "postgres")
        yield database


@pytest.fixture(scope="session", params=VERSIONS)
def version(request):
    return request.param


@pytest.fixture(scope="session")
def python(version, tmp_path_factory):
    directory, base = tmp_path_factory.mktemp(version), sys.executable
    if version == "django42":  # it supports no later Python
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(conda, "REQUIREMENTS", FILES / "roles/builder/files/conda-requirements.txt")
            base = interpreter.chosen(directory, "3.12", os.environ)
    requirements = (f"tests/schema/requirements/{name}.txt" for name in ("libraries", version))
    python = loopback.virtualenv(directory / "venv", *requirements, base=base)
    release.add_modules(directory / "venv", modules.files(), os.environ)
    return python


@pytest.fixture(scope="session")
def forked_python(python):
    """A command that works as `python` does."""
    with tempfile.TemporaryDirectory() as directory:  # the path of a socket must be short
        command = [APPLICATION / "forkserver.py", Path(directory, "socket")]
        with subprocess.Popen([python, *command], stdout=subprocess.PIPE) as process:
            assert process.stdout.readline()
            yield [python, "-IS", *command]
            process.kill()


@pytest.fixture(scope="session")
def template(server, forked_python, tmp_path_factory):
    project = Project(tmp_path_factory.mktemp("template"), forked_python, server.copy(empty=True))
    project.run(project.current, "manage.py", "migrate")
    project.database.sql(ROWS)
    return project.database


@pytest.fixture
def project(template, forked_python, tmp_path):
    project = Project(tmp_path, forked_python, template.copy())
    yield project
    for call in project.calls:
        call.kill()
    project.database.drop()


def pytest_terminal_summary(terminalreporter):
    for report in terminalreporter.getreports("passed") + terminalreporter.getreports("failed"):
        if ways := dict(report.user_properties).get("ways"):
            terminalreporter.write_line(
                f"{report.head_line}: {ways.count('live')} live, {ways.count('pause')} paused"
            )
