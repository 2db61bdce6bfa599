"""`bulkhead db.import`: its checks and stages. The scenario database_import runs a real import."""

from typing import Any

import pytest

from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.commands.database_import import checks as import_checks
from bulkhead.operations.commands.database_import.checks import Target
from bulkhead.operations.commands.database_import.cluster import step_seconds
from bulkhead.operations.commands.database_import.run import ImportRequest, time_left
from bulkhead.operations.commands.database_import.source import Source
from bulkhead.operations.commands.database_import.state import (
    ABSENT,
    BETWEEN,
    COPIED,
    FORWARD,
    SWITCHED,
    copied,
    stage_of,
)
from bulkhead.operations.commands.database_import.switch import groups

SHOP = Source("192.0.2.7", 5432, "shop", "mover")
TARGET = Target("forge", "forge", ("192.0.2.41", "192.0.2.42"), {"db1": 10**10}, {}, "ssh db1 psql")
BOTH: dict[str, Any] = {"wal_level": "logical", "free_slots": 8, "free_senders": 8, "workers": 4}
OLD: dict[str, Any] = {
    **BOTH,
    "version": 150018,
    "standby": False,
    "administrator": True,
    "encoding": "UTF8",
    "collation": "en_US.UTF-8",
    "size": 10**9,
    "extensions": ["plpgsql"],
    "collations": [],
    "unidentified": [],
    "large_objects": 0,
    "unlogged": [],
    "patroni": False,
}
NEW: dict[str, Any] = {
    **BOTH,
    "version": 170006,
    "extensions": ["plpgsql", "pg_trgm"],
    "collations": ["pg_catalog.ucs_basic"],
    "content": [],
    "copied": False,
}


def problems(old: dict[str, Any] | None, new: dict[str, Any] | None = None, target: Target = TARGET) -> str:
    facts = {"source": None if old is None else OLD | old, "cluster": NEW | (new or {})}
    return "\n".join(map(str, import_checks.problems(facts, target, SHOP, replicates_back=True)))


def test_valid_source_has_no_problems() -> None:
    assert problems({}) == ""


@pytest.mark.parametrize(
    ("old", "new", "hint"),
    [
        ({"version": 90600}, {}, "older than 10"),
        ({"standby": True}, {}, "is a standby"),
        ({"administrator": False}, {}, "ALTER ROLE mover SUPERUSER"),
        ({"wal_level": "replica"}, {}, "ALTER SYSTEM SET wal_level = logical"),
        ({"free_slots": 2}, {}, "Raise max_replication_slots"),
        ({"free_senders": 0}, {}, "Raise max_wal_senders"),
        ({"workers": 0}, {}, "--one-way"),
        ({"encoding": "SQL_ASCII"}, {}, "SQL_ASCII"),
        ({"unidentified": ["public.log"]}, {}, "ALTER TABLE public.log REPLICA IDENTITY FULL;"),
        ({"always_writable": [["shop", False]]}, {}, "ALTER ROLE shop RESET default_transaction_read_only"),
        ({"always_writable": [["shop", True]]}, {}, 'ALTER ROLE shop IN DATABASE "shop" RESET'),
        ({"large_objects": 3}, {}, "vacuumlo"),
        ({"extensions": ["plpgsql", "postgis"]}, {}, "`extensions: [postgis]`"),
        ({"collations": ['pg_catalog."de_DE"']}, {}, "collations that the cluster lacks"),
        ({"size": 9 * 10**9}, {}, "db1 has 10 GB available, and the database needs 11 GB"),
        ({}, {"content": ["public.users"]}, "echo 'DROP OWNED BY \"forge\" CASCADE' | ssh db1 psql"),
        ({}, {"wal_level": "replica"}, "postgres_import_peers: [192.0.2.7]"),
    ],
)
def test_a_problem_comes_with_its_fix(old: dict[str, Any], new: dict[str, Any], hint: str) -> None:
    assert hint in problems(old, new)


def test_all_problems_are_shown_at_once() -> None:
    facts = {"source": {**OLD, "wal_level": "replica", "standby": True}, "cluster": {**NEW, "content": ["x"]}}
    with pytest.raises(RefusedError) as error:
        import_checks.require(import_checks.problems(facts, TARGET, SHOP, replicates_back=True))
    assert [line.split(".")[0].strip() for line in str(error.value).splitlines() if line[2:3].isdigit()] == [
        "1",
        "2",
        "3",
    ]


def test_every_member_must_reach_the_source() -> None:
    refused = 'connection to server at "192.0.2.7", port 5432 failed: FATAL:  no pg_hba.conf entry for host'
    target = Target("forge", "forge", TARGET.addresses, {}, {"db1": refused, "db2": refused}, "")
    messages = problems(None, target=target)
    assert "db1 and db2 cannot log in to shop on 192.0.2.7: no pg_hba.conf entry for host." in messages
    assert "hostssl shop mover 192.0.2.42/32 scram-sha-256" in messages


def test_resumed_import_accepts_its_own_tables() -> None:
    assert problems({}, {"content": ["public.users"], "copied": True}) == ""


@pytest.mark.parametrize(
    ("source_closed", "cluster", "stage"),
    [
        (False, {"copied": False, "closed": False}, ABSENT),
        (False, {"copied": True, "closed": False}, ABSENT),  # the start was interrupted
        (False, {"copied": True, "closed": True}, COPIED),
        (True, {"copied": True, "closed": True}, BETWEEN),
        (True, {"copied": True, "closed": False}, SWITCHED),
        (None, {"copied": True, "closed": True}, COPIED),
        (None, {"copied": True, "closed": False, "subscriptions": {FORWARD: False}}, SWITCHED),
    ],
)
def test_stage_follows_from_both_databases(
    source_closed: bool | None, cluster: dict[str, Any], stage: str
) -> None:
    source = None if source_closed is None else {"closed": source_closed}
    assert stage_of({"source": source, "cluster": {"subscriptions": {}, **cluster}}) == stage


def test_notes_do_not_block_the_import() -> None:
    old = {**OLD, "patroni": True, "unlogged": ["public.cache"]}
    messages = import_checks.notes({"source": old, "cluster": NEW})
    assert [line.partition(" ")[0] for line in messages] == ["Unlogged", "Patroni", "The"]
    assert import_checks.notes({"source": {**OLD, "collation": "C.UTF-8"}, "cluster": NEW}) == []


@pytest.mark.parametrize(
    ("source", "cluster", "described", "refused"),
    [
        ("sv_SE.utf8", "und", None, True),
        ("C.UTF-8", "und", None, True),
        ("C.UTF-8", "und", "und", False),
        ("en_US.UTF-8", "und", None, False),
        ("en_US.UTF-8", "C", None, False),
    ],
)
def test_default_collation_does_not_replace_the_sources(
    source: str, cluster: str, described: str | None, refused: bool
) -> None:
    facts = {"source": OLD | {"collation": source}, "cluster": NEW | {"collation": cluster, "copied": False}}
    assert bool(import_checks.sort_order_problems(facts, described)) is refused


@pytest.mark.parametrize(
    ("locale", "collation"), [("en_US.UTF-8", "und"), ("sv_SE.utf8", "sv-SE"), ("POSIX", "C"), ("da", "da")]
)
def test_note_names_the_collation_that_keeps_the_order(locale: str, collation: str) -> None:
    old = OLD | {"collation": locale}
    (note,) = import_checks.notes({"source": old, "cluster": NEW | {"collation": "tr"}})
    assert f"`collation: {collation}`" in note
    assert not import_checks.notes({"source": old, "cluster": NEW | {"collation": collation}})


# A cluster of Bulkhead's with the defaults: 2 GiB, and one forced WAL segment a minute.
IDLE_CLUSTER = {"wal_retention": {"bytes": 2**31, "bytes_per_second": 2**24 / 60}}
LARGE_DISKS = Target("forge", "forge", TARGET.addresses, {"db1": 10**13}, {}, "")


def test_source_must_retain_wal_for_the_full_copy() -> None:
    assert problems({**IDLE_CLUSTER, "size": 5 * 10**10}, target=LARGE_DISKS) == ""
    refusal = problems({**IDLE_CLUSTER, "size": 10**12}, target=LARGE_DISKS)
    assert "lasts about 2 h" in refusal
    assert "max_slot_wal_keep_size = '53GB'" in refusal


def test_wal_limit_does_not_stop_a_running_import() -> None:
    assert problems({**IDLE_CLUSTER, "size": 10**12}, {"copied": True}, LARGE_DISKS) == ""


def notes(old: dict[str, Any], new: dict[str, Any]) -> str:
    return "\n".join(import_checks.notes({"source": OLD | {"collation": "C"} | old, "cluster": NEW | new}))


@pytest.mark.parametrize(
    ("old", "value"),
    [
        (IDLE_CLUSTER, "lasts about 2 h"),
        ({"wal_retention": {"bytes": 10**9, "bytes_per_second": 0}}, "1.0 GB"),
        ({"settings": ["search_path", "work_mem (role shop)"]}, "search_path, work_mem (role shop)"),
        ({"extension_data": ["cron.job"]}, "cron.job"),
    ],
)
def test_limits_are_named_before_the_start(old: dict[str, Any], value: str) -> None:
    assert value in notes(old, {})


def test_short_receiver_timeout_is_reported() -> None:
    source = {"sender_timeout_seconds": 60}
    assert "postgres_import_peers" in notes(source, {"receiver_timeout_seconds": 5})
    assert notes(source, {"receiver_timeout_seconds": 60}) == ""
    assert notes(source, {"receiver_timeout_seconds": 0}) == ""  # disabled


def test_step_limit_grows_with_the_database() -> None:
    assert step_seconds(0) == 6 * 3600
    assert step_seconds(10**12) > 7 * 86400


def test_one_step_at_a_time() -> None:
    def name(url: str | None, *chosen: str) -> str:
        steps = {step: step in chosen for step in ("rehearse", "switch", "back", "finish")}
        return ImportRequest.of(url, steps, passfile=None, one_way=False).name

    assert (name("postgresql://a@b/c"), name(None, "back")) == ("db.import", "db.import --back")
    with pytest.raises(SettingsError, match="--switch and --back are separate steps"):
        name(None, "switch", "back")
    with pytest.raises(SettingsError, match="takes no URL"):
        name("postgresql://a@b/c", "switch")


def test_progress() -> None:
    progress = {"ready": 2, "tables": 5, "done": 400_000_000, "bytes": 2_000_000_000}
    assert copied(progress) == "2 of 5 tables, 400 MB of 2.0 GB"
    assert time_left(progress, 400_000_000, 60) == ", about 4 min left"
    assert time_left(progress, 0, 60) == ""


def test_small_tables_are_compared_together() -> None:
    tables = [("a", 10), ("b", 10**9 - 10), ("c", 1), ("d", 10**10), ("e", 5)]
    assert groups(tables) == [["a", "b"], ["c"], ["d"], ["e"]]


def test_note_names_the_schema_of_djangos_tables() -> None:
    for schema, count in (("public", 0), ("old_app", 1)):
        notes = import_checks.not_copied(OLD | {"tables": [[f"{schema}.django_migrations", 1]]})
        assert sum(f"search_path = {schema}" in note for note in notes) == count
