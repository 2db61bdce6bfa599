"""A small Django project on one host. It calls node/release/schema.py in the order of a deploy."""

from __future__ import annotations

import contextlib
import multiprocessing
import os
import pwd
import shlex
import subprocess
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from bulkhead.node.application.service_environment import text_of
from bulkhead.node.errors import Refusal
from bulkhead.node.release import application, schema
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.schema.plan import PAUSE, SchemaPlan
from tests.schema.database import Database
from tests.sources import write

APPLICATION = Path(__file__).with_name("application")
ENTRY = "shop.wsgi:application"
DEADLINE_SECONDS = 300
FILES = {
    "received.json": '{"received": 1}',
    "app/manage.py": """\
import os, sys
from django.core.management import execute_from_command_line
os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")
execute_from_command_line(sys.argv)
""",
    "app/shop/__init__.py": "",
    "app/shop/wsgi.py": """\
import os
from django.core.wsgi import get_wsgi_application
os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")
application = get_wsgi_application()
""",
    "app/shop/settings.py": """\
import os
SECRET_KEY, USE_TZ, USE_I18N, TIME_ZONE = "test", True, False, "UTC"
INSTALLED_APPS = ["shop"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
DATABASES = {"default": {name: os.environ[f"DATABASE_{name}"] for name in ("HOST", "PORT", "NAME", "USER")}}
DATABASES["default"]["ENGINE"] = "django.db.backends.postgresql"
""",
    "app/shop/models.py": """\
import pathlib
from shop.history import define_models
define_models(pathlib.Path(__file__).parents[2])
""",
    "app/shop/history.py": (APPLICATION / "history.py").read_text(),
    "app/shop/migrations/__init__.py": "",
}
MIGRATION = """\
import datetime, os, secrets, uuid
from django.contrib.postgres.operations import *
from django.db import migrations
from django.db.migrations import *
from django.db.models import *
from django.utils import timezone

def Model(name, /, **fields):
    return CreateModel(name, [("id", AutoField(primary_key=True)), *fields.items()])

def Check(name, **lookups):
    import django
    return CheckConstraint(name=name, **{{"check" if django.VERSION < (5, 1) else "condition": Q(**lookups)}})

def Update(**values):
    return RunPython(lambda apps, _: apps.get_model("shop", "Item").objects.update(**values), RunPython.noop)

def side_effect(*_):
    with open(os.environ["SIDE_EFFECTS"], "a") as file:
        file.write("x")

def fail_once(*_):
    if not os.path.exists(mark := os.environ["SIDE_EFFECTS"] + ".failed"):
        open(mark, "w").close()
        raise RuntimeError("the data step has failed")

class Migration(migrations.Migration):
    dependencies = {dependencies!r}
    atomic = {atomic}
    operations = [
{operations}
    ]
"""
FIRST = """
Model("Customer", name=CharField(max_length=50)),
Model("Item", name=CharField(max_length=50), price=IntegerField(),
      note=CharField(max_length=50, default="none"), code=CharField(max_length=20, null=True))
"""
ROWS = """
INSERT INTO shop_customer (name) VALUES ('Ada');
INSERT INTO shop_item (name, price, note, code)
VALUES ('anvil', 70000, 'heavy', '1'), ('bolt', 2, 'light', NULL);
"""


class Call:
    """A function that runs in a process of its own, as each command on a host does."""

    def __init__(self, function: Callable[[], object]) -> None:
        self.pipe, sender = multiprocessing.Pipe(duplex=False)
        self.process = multiprocessing.get_context("fork").Process(target=self._run, args=(function, sender))
        self.process.start()
        sender.close()

    @staticmethod
    def _run(function: Callable[[], object], sender: Any) -> None:
        os.setsid()
        try:
            sender.send(function())
        except Refusal as refusal:
            sender.send(refusal)

    @property
    def is_finished(self) -> bool:
        return self.pipe.poll()

    def result(self) -> Any:
        assert self.pipe.poll(DEADLINE_SECONDS)
        result = self.pipe.recv()
        self.process.join()
        if isinstance(result, Refusal):
            raise result
        return result

    def kill(self) -> None:
        if self.process.is_alive():
            os.killpg(self.process.pid, 9)
        self.process.join()


class Project:
    """Its releases are r0, r1 and so on. It starts with r0, which has the models of FIRST."""

    def __init__(self, root: Path, python: Sequence[object], database: Database) -> None:
        self.root, self.python, self.database = root, python, database
        user = pwd.getpwuid(os.getuid()).pw_name
        description = {"application": user, "directory": root, "environment_file": root / "etc/environment"}
        description |= {"migrate": ["python", "manage.py", "migrate", "--noinput"], "groups": None}
        self.node = ApplicationHost(description | {"migrate_deadline_seconds": DEADLINE_SECONDS}, [])
        self.node.runtime = root / "run/shop"
        self.node.runtime.mkdir(parents=True)
        self.configure()
        self.histories: dict[str, dict[str, str]] = {}
        self.calls: list[Call] = []
        self.current = self.previous = ""
        self.switch(self.release(FIRST))

    def configure(self, **variables: str) -> None:
        variables = self.database.variables | {"SIDE_EFFECTS": str(self.root / "effects")} | variables
        write(self.root / "etc", {"environment": text_of(variables), "environment.direct": ""})

    def release(self, *migrations: str, files: dict[str, str] | None = None) -> str:
        """The current release, with these migrations added. Each is a list of operations, as source."""
        name, history = f"r{len(self.histories)}", dict(self.histories.get(self.current, {}))
        for operations in migrations:
            history[f"{len(history) + 1:04}_{name}"] = MIGRATION.format(
                dependencies=[("shop", last) for last in list(history)[-1:]],
                atomic="# not atomic" not in operations,
                operations=operations,
            )
        self.histories[name] = history
        sources = {f"app/shop/migrations/{migration}.py": text for migration, text in history.items()}
        launcher = {"venv/bin/python": f'#!/bin/sh\nexec {shlex.join(map(str, self.python))} "$@"\n'}
        tree = write(self.node.releases / name, FILES | sources | launcher | (files or {}))
        (tree / "venv/bin/python").chmod(0o755)
        return name

    def switch(self, release: str) -> None:
        self.previous, self.current = self.current or release, release
        for link, target in ((self.node.current_link, release), (self.node.previous_link, self.previous)):
            link.unlink(missing_ok=True)
            link.symlink_to(self.node.releases / target)

    def start(self, function: Callable[..., object], *arguments: object, **options: object) -> Call:
        self.calls.append(Call(lambda: function(self.node, *arguments, **options)))
        return self.calls[-1]

    def analyse(
        self, release: str, *, migrates: bool = True, running: Sequence[str] | None = None
    ) -> SchemaPlan:
        running = [self.current] if running is None else running
        return schema.analyse(self.node, release, ENTRY, running=running, migrates=migrates)

    def start_migration(self, release: str, **options: object) -> Call:
        defaults = {"running": [self.current], "migrates": True, "paused": False, "accept_loss": False}
        return self.start(schema.migrate, release, ENTRY, **defaults | options)

    def migrate(self, release: str, *, paused: bool = False, **options: object) -> None:
        migration = self.start_migration(release, paused=paused, **options)
        if paused:
            schema.await_gate(self.node)
            schema.open_gate(self.node)
        migration.result()

    def clean_up(self, *keep: str, **options: bool) -> list[str]:
        return schema.clean_up(self.node, self.current, ENTRY, keep=keep or [self.current], **options)

    def deploy(self, release: str, *, migrates: bool = True) -> SchemaPlan:
        plan = self.analyse(release, migrates=migrates)
        self.migrate(release, migrates=migrates, paused=plan.way == PAUSE)
        self.switch(release)
        self.clean_up(self.current, self.previous)
        return plan

    def run(self, release: str, *arguments: object, **variables: str) -> str:
        """The output of the release's Python, without Bulkhead's hook."""
        options = application.as_application(self.node, release)
        options["env"] |= variables
        process = subprocess.run(["python", *map(str, arguments)], **options, capture_output=True, text=True)
        assert process.returncode == 0, process.stdout + process.stderr
        return process.stdout

    def manage(self, *arguments: str) -> str:
        """As `app.run python manage.py ...`."""
        path = application.hooked(application.as_application(self.node, self.current)["env"])["PYTHONPATH"]
        return self.run(self.current, "manage.py", *arguments, PYTHONPATH=path)

    def failures(self, *releases: str) -> list[str]:
        """What fails while these releases serve side by side."""
        trees = [self.node.releases / release for release in releases]
        variables = {"DJANGO_SETTINGS_MODULE": "shop.settings", "PYTHONPATH": str(trees[0] / "app")}
        return self.run(releases[0], APPLICATION / "history.py", *trees, **variables).strip().splitlines()

    def assert_same_as_plain_migrate(self) -> None:
        """After a clean-up for the current release alone."""
        self.clean_up()
        plain = self.database.copy(empty=True)
        self.run(self.current, "manage.py", "migrate", DATABASE_NAME=plain.name)
        assert self.database.schema() == plain.schema()
        assert self.database.migrations() == plain.migrations()
        plain.drop()

    @contextlib.contextmanager
    def refusal_without_change(self) -> Iterator[None]:
        before = self.database.dump()
        with pytest.raises(Refusal):
            yield
        assert self.database.dump() == before

    @property
    def side_effects(self) -> int:
        file = self.root / "effects"
        return len(file.read_text()) if file.exists() else 0
