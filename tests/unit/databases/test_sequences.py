"""No ID is handed out twice when a database replaces another. A real PostgreSQL runs the statements."""

import json
import subprocess
from pathlib import Path

import pytest

from bulkhead.node.database_restore import ids
from bulkhead.node.database_restore.place import CLUSTER, NO_BACKUP, Place, RestoreOrder
from bulkhead.node.databases.sequences import GAP, READ, RESUME, advance
from tests import loopback

pytestmark = pytest.mark.real_programs

NAME = '"$$ odd\'s"'


@pytest.fixture(scope="module")
def options():
    with loopback.postgres() as (_, options):
        yield options


@pytest.fixture
def sql(options):
    def run(script, database="postgres", user="postgres"):
        command = ["psql", "-qtA", "--set=ON_ERROR_STOP=1", f"--host={options['cwd']}", database, user]
        return subprocess.check_output(command, input=script, text=True, **options).strip()

    return run


@pytest.mark.parametrize(
    ("definition", "restored", "later", "gap", "expected"),
    [
        ("", 10, "SELECT setval('s', 1042)", GAP, 1043),
        ("", 10, "", GAP, 11),
        ("", None, "", GAP, 1),
        ("", None, "SELECT nextval('s')", GAP, 2),
        ("INCREMENT -2", -5, "SELECT setval('s', -9)", GAP, -11),
        ("", 10, "DROP SEQUENCE s", GAP, 11 + GAP),
        ("", 10, "ALTER SEQUENCE s RESTART", GAP, 11 + GAP),
        ("", 10, "SELECT setval('s', 3)", GAP, 11 + GAP),
        ("AS smallint", 67, "DROP SEQUENCE s", GAP, 68 + 327),
        ("AS smallint", 67, "ALTER SEQUENCE s AS bigint; SELECT setval('s', 99999)", GAP, 68 + 327),
        ("MAXVALUE 20 CYCLE", 10, "DROP SEQUENCE s", GAP, 11),
        ("", 10, "SELECT setval('s', 3)", 0, 11),
        ("", None, "DROP SEQUENCE s", 0, 1),
    ],
)
def test_next_value(sql, definition, restored, later, gap, expected):
    create = f"DROP SEQUENCE IF EXISTS s; CREATE SEQUENCE s {definition};"
    create += f"SELECT setval('s', {restored});" if restored else ""
    sql(create + later)
    last_values = json.loads(sql(ids.SESSION + READ))
    sql(create + ids.SESSION + advance(last_values, gap))
    assert int(sql("SELECT nextval('s')")) == expected


@pytest.mark.parametrize(
    ("definition", "later", "expected"),
    [
        ("", "", 1043),
        ("", "SELECT setval(oid, 2000) FROM pg_class WHERE relkind = 'S'", 2001),
        ("START 1042", "", 1043),
        ("START 5000", "", 5000),
        ("MAXVALUE 100", "", 1),
    ],
)
def test_missing_sequence_resumes_after_two_restores(sql, definition, later, expected):
    def restore():
        last_values = json.loads(sql(ids.SESSION + READ, "undone"))
        sql("DROP DATABASE undone; CREATE DATABASE undone")
        sql(ids.SESSION + advance(last_values, GAP), "undone")

    sql("DROP DATABASE IF EXISTS undone; CREATE DATABASE undone")
    sql(f"CREATE SEQUENCE {NAME} START 1042; SELECT nextval(oid) FROM pg_class WHERE relkind = 'S'", "undone")
    restore()
    restore()
    sql(f"CREATE SEQUENCE {NAME} {definition}; {later}; {RESUME}", "undone")
    assert int(sql("SELECT nextval(oid) FROM pg_class WHERE relkind = 'S'", "undone")) == expected


def test_restore_continues_after_the_old_primary(options, sql, tmp_path, monkeypatch):
    class Here(Place):
        work = tmp_path

    def psql(_place, _socket, *statements, file="", database="postgres"):
        return sql(Path(file).read_text() if file else ";".join(statements), database)

    def restore(order):
        sql(f"ALTER SEQUENCE {NAME} RESTART", "shop")
        ids.advance(place, order)
        return int(sql("SELECT nextval(oid) FROM pg_class WHERE relkind = 'S'", "shop"))

    monkeypatch.setattr(ids, "psql", psql)
    monkeypatch.setattr(ids, "replace", lambda path, text, _: path.write_text(text.replace("peer", "trust")))
    place = Here(CLUSTER, {"postgresql": {"data_dir": options["cwd"] / "data"}})
    sql("CREATE ROLE shop LOGIN; CREATE DATABASE shop OWNER shop")
    sql(f"CREATE SEQUENCE {NAME}; ALTER SEQUENCE {NAME} RESTART 1042", "shop", "shop")
    sql("SELECT nextval(oid) FROM pg_class WHERE relkind = 'S'", "shop", "shop")

    ids.keep(place, "first", ids.read(place))
    ids.keep(place, "first", "")  # resumed after the primary has stopped

    with pytest.raises(subprocess.CalledProcessError):
        sql("SELECT 1", "shop", "shop")
    assert restore(RestoreOrder("first", "", "label", "")) == 1043
    assert restore(RestoreOrder("recovery", "", "label", "")) == 2 + GAP
    assert restore(RestoreOrder("promotion", "", NO_BACKUP, "")) == 1
