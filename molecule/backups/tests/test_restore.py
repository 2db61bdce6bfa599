"""Backups are taken automatically, and are encrypted."""

from backups import (
    REPOSITORY,
    backups,
    converge,
    findings,
    on_node,
    wait_until_healthy,
)

from tests.scenario import wait_until


def test_the_first_backup_follows_the_first_converge() -> None:
    wait_until(backups, 120, "there is a backup")
    assert backups()[0]["type"] == "full"
    wait_until(lambda: findings() == {}, 60, "status finds nothing")


def test_the_repository_has_no_clear_text_and_no_key() -> None:
    on_node(REPOSITORY, "! grep -r cipher-pass /etc/pgbackrest")
    first = on_node(REPOSITORY, "head -c 8 /var/lib/pgbackrest/backup/backups/backup.info")
    assert first == "Salted__"


def test_converge_after_failovers_and_restores_changes_nothing() -> None:
    wait_until_healthy()
    run = converge()
    assert run.returncode == 0, run.stdout[-4000:]
    assert run.stdout.count("changed=0") == 6, run.stdout[-4000:]
