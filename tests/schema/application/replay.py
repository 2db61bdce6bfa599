"""Deploys the migration histories of libraries step by step, and prints a JSON line for each step.

replay.py plain APP...       plain `migrate`, for comparison
replay.py SEED APP...        with seed 0, one migration a step; otherwise random groups in a random order
"""

import json
import os
import random
import sys
import tempfile
import time
from dataclasses import asdict
from pathlib import Path
from unittest import mock

import django
import probe
from django.conf import settings
from django.core.management import call_command
from django.db import connection, migrations
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.state import ProjectState

from bulkhead.node.schema import commands, gate, hook, shape
from bulkhead.node.schema.clean_up import clean_up

LARGEST_GROUP = 8


def configure(apps):
    database = {name: os.environ[f"DATABASE_{name}"] for name in ("HOST", "PORT", "NAME", "USER")}
    settings.configure(
        INSTALLED_APPS=apps,
        DATABASES={"default": database | {"ENGINE": "django.db.backends.postgresql"}},
        MIDDLEWARE=["allauth.account.middleware.AccountMiddleware"],
        DEFAULT_AUTO_FIELD="django.db.models.AutoField",
        PASSWORD_HASHERS=["django.contrib.auth.hashers.MD5PasswordHasher"],  # a field of OAuth hashes
        SECRET_KEY="test",
        STATIC_URL="/static/",
        USE_TZ=True,
        USE_I18N=False,
        TIME_ZONE="UTC",
    )
    django.setup()


def steps(graph, seed):
    """Lists of migrations, in an order that their dependencies allow. Branches end with their merge."""
    chance, remaining, leaves = random.Random(seed), dict(sorted(graph.node_map.items())), set()  # noqa: S311
    while remaining:
        step, size = [], chance.randint(2, LARGEST_GROUP) if seed else 1
        while remaining and (len(step) < size or len(leaves) > len({app for app, _ in leaves})):
            ready = [
                key for key, node in remaining.items() if not any(p.key in remaining for p in node.parents)
            ]
            same_app = [key for key in ready if step and key[0] == step[-1].app_label]
            key = chance.choice(same_app or ready) if seed else (same_app or ready)[0]
            leaves -= {parent.key for parent in remaining.pop(key).parents if parent.key[0] == key[0]}
            leaves.add(key)
            step.append(graph.nodes[key])
        yield step


def only(released):
    """Hides the migrations that the release does not have yet."""
    keys = {
        key for migration in released for key in ((migration.app_label, migration.name), *migration.replaces)
    }
    load_disk = MigrationLoader.load_disk

    def load_released(loader):
        load_disk(loader)
        loader.disk_migrations = {key: value for key, value in loader.disk_migrations.items() if key in keys}
        for migration in loader.disk_migrations.values():
            migration.run_before = [key for key in migration.run_before if key in keys]

    return mock.patch.object(MigrationLoader, "load_disk", load_released)


def changed_tables(old, new):
    """Those to probe. All of them would take ten times as long."""
    keys = {key for key in old.models | new.models if key not in old.models or key not in new.models}
    keys |= {key for key in old.models.keys() & new.models.keys() if old.models[key] != new.models[key]}
    models = [state.apps.get_model(*key) for state in (old, new) for key in keys if key in state.models]
    models += [field.remote_field.through for model in models for field in model._meta.local_many_to_many]
    return {model._meta.db_table for model in models}


def is_plain(operation, app, state):
    """Whether it adds a field with a constant default, or removes one that needs no value."""
    if type(operation) is migrations.AddField:
        field = operation.field
        is_constant = field.has_default() and not callable(field.default) and operation.preserve_default
        return is_constant and not field.unique and not field.is_relation
    if type(operation) is migrations.RemoveField:
        model = state.models.get((app, operation.model_name_lower))
        field = model and model.fields.get(operation.name)
        is_optional = field and (field.null or (field.has_default() and not callable(field.default)))
        return bool(is_optional) and not field.unique and not field.is_relation
    return False


def replay(seed, engine):
    released, old, recent = [], ProjectState(), set()
    for step in steps(MigrationLoader(None).graph, seed):
        released += step
        old.apps  # noqa: B018 - rendered models are cloned, and then only the changed ones are rendered again
        new = old.clone()
        for migration in step:
            migration.mutate_state(new, preserve=False)
        new.clear_delayed_apps_cache()
        tables = changed_tables(old, new)
        with only(released):
            way, reasons = engine.deploy(new)
        serving = {"new": new.apps} if way == "pause" else {"old": old.apps, "new": new.apps}
        report = {"step": list(map(str, step)), "way": way, "reasons": reasons}
        report["failures"] = probe.failures(serving, tables | recent)
        operations = [
            (operation, migration.app_label) for migration in step for operation in migration.operations
        ]
        report["is_plain"] = bool(operations) and all(is_plain(*pair, old) for pair in operations)
        print(json.dumps(report), file=REPORT, flush=True)
        old, recent = new, tables
    engine.finish()


class Engine:
    """Deploys as node/release/schema.py does, but in this process, with a state in place of real models."""

    def __init__(self, directory):
        self.gate, self.running = gate.Gate(directory), shape.Shape({}, [])
        os.environ[gate.VARIABLE] = str(directory)

    def deploy(self, state):
        with (
            mock.patch.object(shape, "apps", state.apps),
            mock.patch.object(MigrationLoader, "project_state", return_value=state),
        ):
            own = shape.describe(connection)
        request = {"shape": asdict(own), "others": [asdict(self.running)], "migrates": True}
        plan = commands.respond(request | {"action": "analyse"})["plan"]
        request |= {"paused": plan["way"] == "pause", "accept_loss": False, "deadline": time.time() + 600}
        self.gate.request.write_text(json.dumps(request))
        self.gate.progress.write_text("")
        self.gate.decision.write_text(gate.OPEN)
        executor = MigrationExecutor(connection)
        targets = executor.loader.graph.leaf_nodes()
        hook.run(executor, executor.migration_plan(targets), lambda: executor.migrate(targets))
        clean_up(connection, [own, self.running], dry_run=False, accept_loss=False)
        self.running = own
        return plan["way"], plan["reasons"]

    def finish(self):
        clean_up(connection, [self.running], dry_run=False, accept_loss=False)


if __name__ == "__main__":
    REPORT, sys.stdout = sys.stdout, sys.stderr  # some migrations print
    configure(sys.argv[2:])
    if sys.argv[1] == "plain":
        call_command("migrate", verbosity=0, skip_checks=True)
    else:
        with tempfile.TemporaryDirectory() as directory:
            replay(int(sys.argv[1]), Engine(Path(directory)))
