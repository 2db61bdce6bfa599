"""Migrate commands that fail, that are the application's own, or that an operator runs."""

import datetime
import json
import re

import pytest

from bulkhead.node.database_restore.ids import SESSION
from bulkhead.node.databases import sequences
from bulkhead.node.errors import Refusal
from bulkhead.node.schema.plan import LIVE, PAUSE, READY, UNKNOWN
from tests.scenario import only_long
from tests.schema.project import Project

ADD = 'AddField("item", "sold", BooleanField(default=False))'
REMOVE = 'RemoveField("item", "note"), DeleteModel("Customer")'
RENAME = 'RenameField("item", "name", "title")'
CALL_COMMAND = """\
import shop.wsgi
from django.core.management import call_command
call_command("migrate", "shop")
call_command("migrate")
"""
SHELL_SCRIPT = "set -e\npython manage.py check\npython manage.py migrate\npython manage.py migrate --check\n"
OWN_PATH = "PYTHONPATH=. python manage.py migrate\n"
NO_PATH = "python -E manage.py migrate\n"


@pytest.fixture
def unforked(project, python, tmp_path):
    """With a Python that starts as usual."""
    return Project(tmp_path / "unforked", [python], project.database)


@only_long
def test_first_deploy(project):
    project.database.sql("DROP TABLE shop_item, shop_customer, django_migrations")
    release = project.release(ADD, REMOVE, RENAME, "Update(price=1)")
    plan = project.analyse(release, running=[])
    assert (plan.way, len(plan.migrations), plan.kept) == (LIVE, 5, [])
    project.migrate(release, running=[])
    project.switch(release)
    assert project.clean_up() == []
    project.assert_same_as_plain_migrate()


@only_long
def test_analysis_and_dry_run_change_nothing(project):
    project.deploy(project.release(ADD, REMOVE))
    before = project.database.dump()
    plan = project.analyse(project.release(f"RunPython(side_effect), {RENAME}"))
    assert (plan.migrations, len(plan.leftovers)) == (["shop.0004_r2"], 3)
    lines = project.clean_up(dry_run=True)
    assert (project.database.dump(), project.side_effects) == (before, 0)
    assert len(lines) == len(project.clean_up()) == 3


@only_long
def test_restore_point_is_before_the_first_change(project, capfd):
    project.deploy(project.release(ADD, REMOVE))
    (point,) = re.findall(r"(?m)^Restore point: (\S+Z)$", "".join(capfd.readouterr()))
    applied = project.database.sql("SELECT applied FROM django_migrations ORDER BY id")
    first, second, _ = map(datetime.datetime.fromisoformat, applied)
    assert first < datetime.datetime.fromisoformat(point) < second


@only_long
def test_dump_carries_what_is_pending(project):
    project.deploy(project.release(ADD, REMOVE))
    dump, project.database = project.database.dump(), project.database.copy(empty=True)
    project.database.sql(dump)
    project.configure()
    assert project.failures("r0", "r1") == []
    project.assert_same_as_plain_migrate()


@only_long
def test_release_that_does_not_migrate_must_fit(project):
    assert project.analyse(project.release(ADD), migrates=False).way not in (READY, LIVE, PAUSE)
    assert project.analyse(project.release('RemoveField("item", "code")'), migrates=False).way == READY


@only_long
def test_every_running_release_counts(project):
    project.deploy(project.release('RemoveField("item", "note")'))
    release = project.release('AddField("item", "note", IntegerField(default=5))')
    assert project.analyse(release, running=["r0", "r1"]).way == PAUSE


def test_failure_halfway_leaves_the_running_release_working(project):
    release = project.release(ADD, REMOVE, 'AddField("item", "size", IntegerField(null=True))')
    project.database.sql("ALTER TABLE shop_item ADD size integer")
    with pytest.raises(Refusal):
        project.migrate(release)
    assert project.analyse("r0", migrates=False).way == READY
    assert project.failures("r0") == []

    project.database.sql("ALTER TABLE shop_item DROP size")
    project.deploy(release)
    project.assert_same_as_plain_migrate()


@only_long
@pytest.mark.parametrize(
    "migrations",
    [
        [f"{RENAME}, {ADD}", "RunPython(fail_once)"],
        [f"{RENAME}, {ADD}", "RunPython(fail_once)  # not atomic"],
        [f"{RENAME}, RunPython(fail_once)  # not atomic"],
    ],
    ids=["one transaction", "after a commit", "in the middle of a migration"],
)
def test_failure_during_a_pause_can_be_rolled_back(project, migrations):
    release = project.release(*migrations)
    with pytest.raises(Refusal):
        project.migrate(release, paused=True)
    project.deploy("r0", migrates=False)
    assert project.failures("r0") == []

    project.deploy(release)
    project.assert_same_as_plain_migrate()


def test_migrate_backwards_by_hand_with_kept_objects(project):
    project.deploy(project.release(ADD, REMOVE))
    project.database.sql("DELETE FROM shop_item")
    project.manage("migrate", "shop", "0001")
    assert project.failures("r0") == []
    project.manage("migrate")
    assert project.failures("r1") == []
    project.assert_same_as_plain_migrate()


@only_long
def test_clean_up_spares_what_a_backwards_migration_has_brought_back(project):
    project.deploy(project.release('RemoveField("item", "code")'))
    project.manage("migrate", "shop", "0001")
    project.database.sql("UPDATE shop_item SET code = 'new'")
    project.deploy("r0", migrates=False)
    project.assert_same_as_plain_migrate()
    assert project.database.sql("SELECT DISTINCT code FROM shop_item") == ["new"]


@only_long
def test_migrate_by_hand_can_reuse_a_kept_name(project):
    project.deploy(project.release(REMOVE))
    project.switch(project.release('AddField("item", "note", IntegerField(default=5)), Model("Customer")'))
    project.manage("migrate")
    project.assert_same_as_plain_migrate()


@only_long
def test_migrate_by_hand_after_a_reversal_leaves_the_release_working(project):
    project.deploy(project.release(RENAME))
    project.deploy("r0", migrates=False)
    project.manage("migrate")
    assert project.failures("r0") == []


@only_long
@pytest.mark.parametrize(
    ("program", "script"),
    [("python", CALL_COMMAND), ("sh", SHELL_SCRIPT), ("sh", OWN_PATH), ("sh", NO_PATH)],
    ids=["python", "sh", "replaces PYTHONPATH", "ignores PYTHONPATH"],
)
def test_own_script_migrates_live_and_in_a_pause(unforked, program, script):
    unforked.node.migrate = [program, "upgrade"]
    assert unforked.deploy(unforked.release(ADD, files={"app/upgrade": script})).way == LIVE
    assert unforked.failures("r0", "r1") == []
    assert unforked.deploy(unforked.release(RENAME, files={"app/upgrade": script})).way == PAUSE
    assert unforked.failures("r2") == []


@only_long
def test_script_that_migrates_in_two_processes(project):
    project.node.migrate = ["sh", "-ec", "python manage.py migrate shop 0002; python manage.py migrate"]
    release = project.release(RENAME, 'RenameField("item", "price", "cost")')
    assert project.deploy(release).way == PAUSE
    project.assert_same_as_plain_migrate()


def test_hook_runs_the_sitecustomize_that_it_hides(unforked):
    """A release with `python` has one, which finds the certificates."""
    site = unforked.root / "site"
    site.mkdir()
    (site / "sitecustomize.py").write_text("import os\nos.environ['CUSTOMIZED'] = '1'\n")
    unforked.configure(PYTHONPATH=str(site))
    unforked.migrate(unforked.release('RunPython(lambda *_: os.environ["CUSTOMIZED"])'), running=[])


def test_command_that_is_not_djangos_runs_without_analysis(project):
    project.node.migrate = ["touch", str(project.root / "migrated")]
    release = project.release()
    assert project.analyse(release).way in (UNKNOWN, READY)
    project.migrate(release)
    assert (project.root / "migrated").exists()


@only_long
def test_application_without_django_is_not_analysed(project):
    project.node.migrate = ["python", "-c", "pass"]
    release = project.release(files={"app/shop/wsgi.py": "application = print\n", "app/manage.py": ""})
    plan = project.deploy(release)
    assert (plan.way, bool(plan.reasons)) == (UNKNOWN, True)


@only_long
def test_unreachable_database_is_an_error(project):
    project.configure(DATABASE_NAME="missing")
    with pytest.raises(Refusal):
        project.analyse("r0")


@pytest.mark.parametrize("by_hand", [False, True])
def test_table_that_a_restore_has_undone_reuses_no_id(project, by_hand):
    database = project.database
    database.sql("CREATE TABLE shop_order (id serial); SELECT setval('shop_order_id_seq', 1042)")
    last_values = json.loads(database.sql(SESSION + sequences.READ, "postgres")[0])
    database.sql(f"DROP TABLE shop_order; {SESSION} {sequences.advance(last_values, 0)}", "postgres")

    release = project.release('Model("Order"), RunSQL("INSERT INTO shop_order DEFAULT VALUES")')
    if by_hand:
        project.switch(release)
        project.manage("migrate")
    else:
        project.deploy(release)

    database.sql("INSERT INTO shop_order DEFAULT VALUES")
    assert database.sql("SELECT id FROM shop_order ORDER BY id") == ["1043", "1044"]
