"""Deploys and rollbacks with migrations, under reads, writes and tasks.

Each test starts from the source of the live release, so any of them can run alone, or after a failure.
"""

import json
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from bulkhead.config import inventory
from bulkhead.config.places import project
from bulkhead.errors import FailedError, RefusedError, RolledBackError
from bulkhead.node.release.rollout import LEASE_SECONDS
from tests.lab_operator import (
    RECOVERY_SECONDS,
    bulkhead,
    container,
    healthy_status,
    killed,
    on,
    run,
    status,
)
from tests.load import Counts, Load
from tests.ordinary import changes
from tests.scenario import wait_until
from tests.sequence.site import PATIENT_SECONDS, Site

HOSTS = ("host1", "host2", "host3")
PAUSE_SECONDS = 5  # for a small table
STATE_FIELD = 'models.CharField(default="draft", max_length=20)'
RANK_FIELD = "models.IntegerField(default=7)"
NOTE = "longer than three characters"
NOTE_FIELD = f'models.TextField(default="{NOTE}")'


@pytest.fixture(autouse=True)
def primary() -> str:
    """Checks out the live release, and closes a deploy that an earlier test has left unfinished."""
    changes.checkout(int(on("host1", "cat /srv/journal/current/app/edition")))
    if "deploy_interrupted" in hints():
        deploy()
    return healthy_status()["database"]["leader"]


@pytest.fixture
def site() -> Site:
    patient = Site(inventory.load())
    patient.response_seconds = PATIENT_SECONDS  # so that a long pause is measured
    return patient


@contextmanager
def traffic(site: Site, title: str) -> Iterator[Counts]:
    """Fails if an acknowledged row or job is lost."""
    with Load(site).running() as load, load.counted(title) as counts:
        yield counts


@contextmanager
def unnoticed(site: Site, title: str) -> Iterator[None]:
    """Also fails if a request fails, or waits longer than a short pause."""
    with traffic(site, title) as counts:
        yield
    assert not counts.failed
    assert counts.slowest_seconds < PAUSE_SECONDS


def deploy(*options: str, bake: int = 0, exit_code: int = 0) -> None:
    print(bulkhead("deploy", "--yes", "--bake", str(bake), *options, exit_code=exit_code))


def served(site: Site) -> set[int | None]:
    """The editions. None stands for a failure."""
    return {(site.request("GET", "/", address) or {}).get("edition") for address in site.addresses * 3}


def accepts_writes(site: Site) -> bool:
    return all(site.request("POST", "/rows/0", address) for address in site.addresses * 3)


def release_of(host: str) -> str:
    return on(host, "basename $(readlink /srv/journal/current)")


def hints() -> dict[str, str]:
    return {finding["code"]: finding["hint"] for finding in status()["findings"]}


def psql(host: str, statement: str) -> list[str]:
    client = ["psql", "--no-psqlrc", "-qtA", "--dbname=journal", f"--command={statement}"]
    return ["podman", "exec", "--user=postgres", "--workdir=/", container(host), *client]


def sql(host: str, statement: str) -> list[str]:
    return subprocess.check_output(psql(host, statement), text=True).splitlines()


def columns(host: str, attribute: str = "data_type") -> dict[str, str]:
    query = (
        f"SELECT column_name, {attribute} FROM information_schema.columns WHERE table_name = 'entries_row'"
    )
    return dict(line.split("|") for line in sql(host, query))


def live_field(definition: str) -> str:
    """The name of such a field. Deploys one unless an earlier test has."""
    if definition not in changes.fields().values():
        changes.add_field(definition)
        changes.commit()
        deploy()
    return next(name for name, own in changes.fields().items() if own == definition)


def test_added_fields_survive_a_rollback_and_a_second_deploy(site: Site) -> None:
    before = changes.edition()
    for definition in (STATE_FIELD, RANK_FIELD, NOTE_FIELD):
        changes.add_field(definition)
    edition = changes.commit()
    with unnoticed(site, "add fields, roll back, deploy again"):
        deploy(bake=10)  # both releases write during the watch
        assert served(site) == {edition}
        assert healthy_status()["pending_cleanup"]
        added = release_of("host1")
        print(bulkhead("rollback", "--yes"))
        assert served(site) == {before}
        assert str(edition) in bulkhead("app.run", "--release", added, "cat", "edition").split()
        deploy()
    assert served(site) == {edition}


def test_removed_field_stays_until_the_cleanup(site: Site, primary: str) -> None:
    changes.remove_field(field := live_field(STATE_FIELD))
    edition = changes.commit()
    with unnoticed(site, "remove a field, and db.cleanup"):
        deploy(bake=10)
        assert served(site) == {edition}
        print(bulkhead("db.cleanup", "--dry-run"))
        assert field in columns(primary)
        report = healthy_status()
        assert [item for item in report["pending_cleanup"] if field in item["description"]]
        assert "database_cleanup_pending" in {notice["code"] for notice in report["notices"]}
        print(bulkhead("db.cleanup", "--yes"))
    assert field not in columns(primary)
    assert set(columns(primary, "column_default").values()) == {""}
    assert healthy_status()["pending_cleanup"] == []
    assert sql(primary, "SELECT to_regclass('bulkhead_pending') IS NULL") == ["t"]


def test_rename_and_its_rollback_pause_briefly(site: Site, primary: str) -> None:
    before, old, new = changes.edition(), changes.number_field(), changes.rename_number()
    edition = changes.commit()
    with unnoticed(site, "rename a field, and roll back"):
        deploy()
        assert served(site) == {edition}
        assert {old, new} & columns(primary).keys() == {new}
        print(bulkhead("rollback", "--yes"))
    assert served(site) == {before}
    assert {old, new} & columns(primary).keys() == {old}


def test_type_change_keeps_the_values(site: Site, primary: str) -> None:
    changes.alter_field(field := live_field(RANK_FIELD), 'models.CharField(default="7", max_length=20)')
    edition = changes.commit()
    with unnoticed(site, "change a type"):
        deploy()
    assert served(site) == {edition}
    assert columns(primary)[field] == "character varying"
    assert sql(primary, f"SELECT DISTINCT {field} FROM entries_row") == ["7"]


def test_add_copy_remove_misses_no_write(site: Site) -> None:
    changes.add_copy_remove_number()
    edition = changes.commit()
    with unnoticed(site, "add, copy, remove"):
        deploy()
    assert served(site) == {edition}


def test_narrower_type_needs_more_than_yes(site: Site, primary: str) -> None:
    field, before = live_field(NOTE_FIELD), changes.edition()
    changes.alter_field(field, 'models.CharField(default="new", max_length=3)')
    changes.commit()
    assert accepts_writes(site)  # so that there are values to cut
    deploy(exit_code=RefusedError.exit_code)
    assert served(site) == {before}
    assert sql(primary, f"SELECT DISTINCT {field} FROM entries_row") == [NOTE]


def test_bad_release_with_a_rename_is_rolled_back(site: Site, primary: str) -> None:
    before, old, new = changes.edition(), changes.number_field(), changes.rename_number()
    # Only users' writes fail, so no check can stop the deploy before its migration.
    changes.edit("views.py", f"Row.objects.create({new}=number)", "raise RuntimeError(number)")
    changes.commit()
    with traffic(site, "a bad release with a rename") as counts:
        print(bulkhead("deploy", "--yes", exit_code=RolledBackError.exit_code))
        finished = time.time()
    assert {request.kind for request in counts.failed} == {"rows"}
    assert max(request.sent for request in counts.failed) < finished
    assert served(site) == {before}
    assert {old, new} & columns(primary).keys() == {old}


def test_migration_that_fails_halfway_leaves_the_site_serving(site: Site) -> None:
    before = changes.edition()
    changes.rename_number()
    changes.migration('RunSQL("SELECT 1 / 0")')  # the rename is committed by then
    changes.commit()
    with traffic(site, "the second of two migrations fails") as counts:
        command = ["bulkhead", "deploy", "--yes", "--bake", "0"]
        result = subprocess.run(command, cwd=project(), stdin=subprocess.DEVNULL, check=False)
        assert result.returncode in (FailedError.exit_code, RolledBackError.exit_code)
        assert served(site) == {before}
    assert not counts.failed


def test_lock_holder_is_named_and_does_not_stop_the_site(site: Site, primary: str) -> None:
    changes.add_field("models.BooleanField(default=False)")
    edition = changes.commit()
    report = "BEGIN; SELECT count(*) FROM entries_row; SELECT pg_sleep(600), 'private value'"
    sleeping = "FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND query LIKE '%private value%'"
    seen = {}

    def is_named() -> bool:
        assert not deploying.done(), deploying.exception()
        seen.update(status())
        return pid in [blocker["pid"] for blocker in seen["blockers"]]

    with (
        unnoticed(site, "a report holds a lock on the table"),
        subprocess.Popen(psql(primary, report), stdout=subprocess.DEVNULL),
        ThreadPoolExecutor(1) as background,
    ):
        try:
            wait_until(lambda: sql(primary, f"SELECT pid {sleeping}"), 30, "the report has its lock")
            pid = int(sql(primary, f"SELECT pid {sleeping}")[0])
            deploying = background.submit(deploy)
            wait_until(is_named, RECOVERY_SECONDS, "status names the report's session")
            (hint,) = {
                item["hint"] for item in seen["findings"] if item["code"] == "database_session_blocking"
            }
            subprocess.run(["sh", "-c", hint], cwd=project(), stdin=subprocess.DEVNULL, check=True)
            wait_until(lambda: not sql(primary, f"SELECT pid {sleeping}"), 10, "the hint has cancelled it")
        finally:
            sql(primary, f"SELECT pg_terminate_backend(pid) {sleeping}")
        deploying.result()
    assert "private value" not in json.dumps(seen)
    assert served(site) == {edition}


def test_controller_killed_in_the_pause_leaves_a_release_that_fits(site: Site, primary: str) -> None:
    before = changes.edition()
    changes.rename_number()
    changes.migration('RunSQL("SELECT pg_sleep(8)")')
    edition = changes.commit()

    def is_migrating() -> bool:
        return bool(sql(primary, "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"))

    def has_settled() -> bool:
        return served(site) in ({before}, {edition}) and accepts_writes(site)

    with traffic(site, "a controller is killed in the pause") as counts:
        killed("deploy", "--yes", "--bake", "0", when=is_migrating)
        bulkhead("db.cleanup", "--yes", exit_code=RefusedError.exit_code)
        wait_until(has_settled, LEASE_SECONDS + RECOVERY_SECONDS, "one release serves", poll_seconds=3)
    # The maintenance page has status 503. A release that does not fit gives 500.
    assert [str(request) for request in counts.failed if request.failure.startswith("500")] == []
    assert "deploy_interrupted" in hints()
    deploy("--resume")
    assert served(site) == {edition}
    healthy_status()


def test_skipped_host_never_serves_the_old_release(site: Site, primary: str) -> None:
    dead, old = max(set(HOSTS) - {primary}), release_of(primary)
    survivors = Site(inventory.load())
    survivors.response_seconds = PATIENT_SECONDS
    survivors.addresses = [inventory.load().host(host).address for host in HOSTS if host != dead]
    changes.rename_number()
    edition = changes.commit()
    run("podman", "kill", container(dead))
    try:
        wait_until(lambda: accepts_writes(survivors), RECOVERY_SECONDS, "the others serve", poll_seconds=1)
        with Load(survivors).running() as load:
            load.wait_until_steady()
            with load.counted(f"a rename with --skip {dead}") as counts:
                deploy("--skip", dead)
            assert not counts.failed
            assert served(survivors) == {edition}
            returned_at = time.time()
            with load.counted(f"{dead} returns") as counts:
                run("podman", "start", container(dead))
                healthy_status()
    finally:
        run("podman", "start", container(dead))
    assert [str(request) for request in counts.failed if request.failure.startswith("500")] == []
    assert release_of(dead) == release_of(primary) != old
    starts = f"journalctl --quiet --since=@{returned_at:.0f} --grep='^Starting journal-.*@{old}.service'"
    assert on(dead, f"{starts} || true") == ""
    assert served(site) == {edition}
