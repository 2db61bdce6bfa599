"""Migrations beside other sessions: lock waits, the gate of a pause, and estimates of their duration."""

import pytest

from bulkhead.node.errors import Refusal
from bulkhead.node.release import schema
from bulkhead.node.schema.plan import BUSY, LIVE, PAUSE, READY
from tests.scenario import only_long, wait_until

ADD = 'AddField("item", "sold", BooleanField(default=False))'
REMOVE = 'RemoveField("item", "note")'
RENAME = 'RenameField("item", "name", "title")'
READER = "BEGIN; LOCK shop_item IN ACCESS SHARE MODE"
WAITING = "SELECT waitstart FROM pg_locks WHERE NOT granted AND waitstart IS NOT NULL"


def await_attempts(project, migration, count):
    """Until the migration has queued for a lock this often."""
    starts = set()

    def has_retried():
        assert not migration.is_finished
        starts.update(project.database.sql(WAITING))
        return len(starts) >= count

    wait_until(has_retried, 120, "attempts to get the lock", poll_seconds=0.05)


def test_reads_and_writes_pass_a_migration_that_waits_for_a_lock(project):
    release = project.release(ADD)
    with project.database.session(READER):
        migration = project.start_migration(release)
        await_attempts(project, migration, 1)
        project.database.sql("SET lock_timeout = '5s'; UPDATE shop_item SET price = 1; TABLE shop_item")
        assert project.analyse(release).way == BUSY
    migration.result()
    assert project.failures("r0", release) == []


@only_long
def test_retry_repeats_the_whole_migration(project):
    release = project.release(f'AddField("customer", "age", IntegerField(default=0)), {REMOVE}')
    with project.database.session(READER):
        migration = project.start_migration(release)
        await_attempts(project, migration, 2)
        project.database.sql("SET lock_timeout = '5s'; UPDATE shop_customer SET name = 'Bo'")
    migration.result()
    assert project.failures("r0", release) == []
    project.switch(release)
    project.assert_same_as_plain_migrate()


def test_pause_starts_only_after_a_dump_and_runs_a_data_step_once(project, capfd):
    release = project.release(f"RunPython(side_effect), {RENAME}")
    with project.database.session(READER, "postgres") as dump:
        migration = project.start_migration(release, paused=True)
        gate = project.start(schema.await_gate)
        wait_until(lambda: dump in capfd.readouterr().err, 120, "the name of the blocker")
        assert not gate.is_finished
    gate.result()
    schema.open_gate(project.node)
    migration.result()
    assert project.side_effects == 1


@only_long
def test_blocker_during_a_pause_does_not_repeat_a_data_step(project, capfd):
    release = project.release(f"RunPython(side_effect), {RENAME}")
    migration = project.start_migration(release, paused=True)
    schema.await_gate(project.node)
    with project.refusal_without_change(), project.database.session(READER, "postgres") as blocker:
        schema.open_gate(project.node)
        migration.result()
    assert blocker in capfd.readouterr().err
    assert project.side_effects <= 1


@only_long
def test_blocker_is_named_at_the_deadline(project, capfd):
    release, before = project.release(ADD), project.database.schema()
    project.node.migrate_deadline_seconds = 8
    with project.database.session(READER) as blocker:
        with pytest.raises(Refusal) as refusal:
            project.migrate(release)
        assert blocker in "".join(capfd.readouterr()) + str(refusal.value)
        assert project.database.has_session(blocker)
    assert project.database.schema() == before


@only_long
def test_blocked_clean_up_leaves_its_work_for_the_next(project):
    project.deploy(project.release(ADD))
    with project.database.session(READER), pytest.raises(Refusal):
        project.clean_up()
    assert project.analyse(project.current).leftovers
    project.assert_same_as_plain_migrate()


@pytest.mark.parametrize("login", ["shop", "shop_2"])
def test_gate_closes_only_the_sessions_of_the_application(project, server, login):
    project.configure(DATABASE_USER=login)
    release, database = project.release(RENAME), project.database
    before = database.dump()
    with (
        database.session(READER, login) as own,
        database.session("SELECT WHERE false") as of_owner,
        database.session("SELECT WHERE false", "other") as foreign,
        server.session("SELECT WHERE false", login) as elsewhere,
    ):
        migration = project.start_migration(release, paused=True)
        schema.await_gate(project.node)
        assert database.dump() == before
        assert database.has_session(own)
        assert project.analyse("r0", migrates=False).way == BUSY
        schema.open_gate(project.node)
        migration.result()
        assert list(map(database.has_session, (own, of_owner, foreign, elsewhere))) == [
            False,
            False,
            True,
            True,
        ]
    assert project.failures(release) == []


@only_long
def test_data_step_sees_the_last_write_before_the_gate(project):
    release = project.release('AddField("item", "title", TextField(null=True))', 'Update(title=F("name"))')
    migration = project.start_migration(release, paused=True)
    schema.await_gate(project.node)
    project.database.sql("INSERT INTO shop_item (name, price, note) VALUES ('cog', 3, '')")
    schema.open_gate(project.node)
    migration.result()
    assert project.database.sql("SELECT title FROM shop_item ORDER BY id") == ["anvil", "bolt", "cog"]


def test_value_written_before_the_gate_is_not_cut_without_consent(project):
    project.deploy(project.release('AlterField("item", "name", TextField())'))
    release = project.release('AlterField("item", "name", CharField(max_length=5))')
    migration = project.start_migration(release, paused=True)
    schema.await_gate(project.node)
    project.database.sql("UPDATE shop_item SET name = 'sledgehammer'")
    schema.open_gate(project.node)
    with pytest.raises(Refusal):
        migration.result()
    assert project.database.sql("SELECT DISTINCT name FROM shop_item") == ["sledgehammer"]


@only_long
def test_aborted_gate_changes_nothing_and_the_next_deploy_works(project):
    release = project.release(RENAME)
    schema.abort_gate(project.node)  # nothing waits
    with project.refusal_without_change():
        migration = project.start_migration(release, paused=True)
        schema.await_gate(project.node)
        schema.abort_gate(project.node)
        migration.result()
    assert project.deploy(release).way == PAUSE


@only_long
def test_gate_of_a_killed_migration_does_not_open_the_next(project):
    release = project.release(RENAME)
    migration = project.start_migration(release, paused=True)
    schema.await_gate(project.node)
    migration.kill()
    wait_until(lambda: project.analyse("r0", migrates=False).way == READY, 60, "the lock's release")
    assert project.deploy(release).way == PAUSE


@only_long
def test_await_gate_returns_if_nothing_is_to_do(project):
    project.migrate(project.release(), paused=True)


@only_long
def test_await_gate_reports_a_command_that_fails(project):
    release = project.release(RENAME, files={"app/manage.py": "raise SystemExit(1)"})
    project.start_migration(release, paused=True)
    with pytest.raises(Refusal):
        schema.await_gate(project.node)


def test_migration_that_needs_a_pause_is_refused_without_one(project):
    release = project.release(ADD, RENAME)
    with project.refusal_without_change():
        project.migrate(release)


@only_long
def test_estimate_grows_with_the_table_only_if_the_work_does(project):
    rewrite = project.release('AlterField("item", "price", BigIntegerField())')
    index = project.release('AddIndex("item", Index(fields=["name"], name="by_name"))')
    copy = project.release('AddField("item", "title", TextField(null=True))', 'Update(title=F("name"))')
    add, rename = project.release(ADD), project.release(RENAME)
    small = {release: project.analyse(release).seconds for release in (rewrite, index, copy, add, rename)}
    assert max(small.values()) < 5

    project.database.sql(
        "INSERT INTO shop_item (name, price, note)"
        " SELECT md5(n::text), n, '' FROM generate_series(1, 200000) n; ANALYZE shop_item"
    )
    large = {release: project.analyse(release) for release in small}
    assert [release for release in small if large[release].seconds > small[release] + 0.05] == [
        rewrite,
        index,
        copy,
    ]
    assert large[add].way == LIVE
