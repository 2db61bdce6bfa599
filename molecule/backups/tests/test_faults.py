"""Writes continue through every fault of the repository, and nothing is missing there afterwards."""

from collections.abc import Iterator

import pytest
from backups import (
    COPY,
    MEMBERS,
    REPOSITORY,
    REPOSITORY_ADDRESS,
    backups,
    finds,
    is_archived,
    leader,
    on_node,
    podman,
    restored,
    standby,
    superuser,
    wait_until_healthy,
    work,
)

from tests.scenario import only_long, wait_until

STORE = "/var/lib/pgbackrest"
CUT = f"ip route {{}} blackhole {REPOSITORY_ADDRESS}/32"


@pytest.fixture(autouse=True)
def healthy_cluster() -> Iterator[None]:
    wait_until_healthy()
    wait_until(backups, 120, "there is a backup")
    yield
    for member in MEMBERS:
        podman("start", member)
    wait_until_healthy()


def write(member: str, table: str, megabytes: int = 0) -> str:
    """Writes a table and some WAL. Returns a time after that, and before a later commit."""
    superuser(
        member, f"DROP TABLE IF EXISTS {table}; CREATE TABLE {table} AS SELECT generate_series(1, 1000)"
    )
    for _ in range(megabytes // 16):
        superuser(
            member, "SELECT pg_switch_wal() FROM pg_logical_emit_message(false, 'test', repeat('x', 999))"
        )
    at = superuser(member, "SELECT clock_timestamp()")
    superuser(member, f"CREATE TABLE after_{table} (); DROP TABLE after_{table}")
    superuser(member, "SELECT pg_switch_wal()")
    return at


def test_wal_is_archived_after_an_unreachable_repository_returns() -> None:
    primary = leader()
    on_node(primary, CUT.format("add"))
    try:
        at = write(primary, "unreached", megabytes=160)
        work()
        assert finds("backup_failed", REPOSITORY)
        assert not is_archived(primary, at)
    finally:
        on_node(primary, CUT.format("del"))
    wait_until(lambda: is_archived(primary, at), 180, "the pending WAL is archived")
    work()
    assert not finds(value="backups")
    with restored(at) as host:
        assert superuser(host, "SELECT count(*) FROM unreached", COPY) == "1000"


def test_new_primary_archives_the_wal_that_the_dead_one_had_not() -> None:
    old = leader()
    on_node(REPOSITORY, "systemctl stop pgbackrest")
    try:
        at = write(old, "unsent", megabytes=64)
        podman("kill", old)
        wait_until(lambda: leader() not in ("", old), 60, "another member is the primary")
    finally:
        on_node(REPOSITORY, "systemctl start pgbackrest")
    primary = leader()
    superuser(primary, "CREATE TABLE IF NOT EXISTS later (); SELECT pg_switch_wal()")
    wait_until(lambda: is_archived(primary, at), 180, f"{primary} archives")
    work()
    podman("start", old)
    wait_until_healthy()
    with restored(at) as host:
        assert superuser(host, "SELECT count(*) FROM unsent", COPY) == "1000"


@only_long
def test_new_primary_takes_a_backup_after_the_old_one_dies_during_one() -> None:
    old, known = leader(), len(backups())
    superuser(
        old, "CREATE TABLE IF NOT EXISTS large AS SELECT md5(n::text) FROM generate_series(1, 3000000) n"
    )
    on_node(old, "systemctl start --no-block postgres-backup@full")
    wait_until(lambda: on_node(old, "pgrep -f 'pgbackrest.*[b]ackup' || true"), 60, "the backup runs")
    podman("kill", old)
    wait_until(lambda: leader() not in ("", old), 60, "another member is the primary")
    assert len(backups()) == known
    work("full")
    assert len(backups()) == known + 1


@only_long
def test_wal_is_archived_after_a_full_repository_is_freed() -> None:
    primary = leader()
    on_node(
        REPOSITORY,
        f"systemctl stop pgbackrest && mount -t tmpfs -o size=300m tmpfs /mnt"
        f" && cp -a {STORE}/. /mnt && mount --move /mnt {STORE} && systemctl start pgbackrest",
    )
    try:
        on_node(REPOSITORY, f"cat /dev/zero > {STORE}/filler || true")
        at = write(primary, "crowded", megabytes=64)
        work("due")
        wait_until(lambda: not is_archived(primary, at), 10, "WAL waits")
        on_node(REPOSITORY, f"rm {STORE}/filler")
        wait_until(lambda: is_archived(primary, at), 180, "the pending WAL is archived")
        work("incr")
        with restored(at) as host:
            assert superuser(host, "SELECT count(*) FROM crowded", COPY) == "1000"
    finally:
        on_node(
            REPOSITORY,
            f"systemctl stop pgbackrest && mount --bind {STORE} /mnt && umount {STORE}; rm -f /mnt/filler;"
            f" rm -rf {STORE}/*; cp -a /mnt/. {STORE}; umount /mnt; systemctl start pgbackrest",
        )


@only_long
def test_queued_wal_is_dropped_before_it_fills_the_disk() -> None:
    primary = standby()  # until the switchover
    wal = "/var/lib/postgresql/17/backups/pg_wal"
    # The disk has room for wal_keep_size and max_wal_size, 1 GB each, which PostgreSQL may always use.
    # In a container, a running service does not see new mounts.
    services = "patroni postgres-watch"
    on_node(
        primary,
        f"systemctl stop {services} && mv {wal} {wal}.old && mkdir {wal}"
        f" && mount -t tmpfs -o size=2600m tmpfs {wal} && cp -a {wal}.old/. {wal} && rm -r {wal}.old"
        f" && systemctl start {services}",
    )
    try:
        wait_until_healthy()
        on_node(primary, f"patronictl switchover --force --candidate {primary}")
        wait_until_healthy()
        on_node(primary, CUT.format("add"))
        try:
            for _ in range(24):  # more than fits, in bursts that fit between two checks
                write(primary, "dropped", megabytes=128)
                wait_until(lambda: queued_megabytes(primary) < 1100, 60, "the oldest WAL is dropped")
            assert finds("wal_dropped", primary)
        finally:
            on_node(primary, CUT.format("del"))
        wait_until(lambda: "lost-since" in backups()[-1].get("annotation", {}), 600, "a full backup follows")
        wait_until(lambda: not finds("wal_dropped") and not finds("wal_archive_gap"), 120, "status clears")
        at = write(primary, "recovered")
        wait_until(lambda: is_archived(primary, at), 180, "the pending WAL is archived")
        with restored(at) as host:
            assert superuser(host, "SELECT count(*) FROM recovered", COPY) == "1000"
    finally:
        on_node(
            primary,
            f"systemctl stop {services} && cp -a {wal} {wal}.old && umount {wal} && mv -T {wal}.old {wal}"
            f" && sync --file-system {wal}"  # or the next test's checkpoints wait for the copy
            f" && systemctl start {services}",
        )


def queued_megabytes(host: str) -> int:
    return 16 * int(superuser(host, "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name ~ 'ready$'"))
