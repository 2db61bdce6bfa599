"""`db.restore --table`, from a running copy to a real primary."""

import threading
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from bulkhead.cluster.relay import End
from bulkhead.errors import CancelledError, FailedError, HostError, RefusedError, SettingsError
from bulkhead.operations.commands.restore import table
from bulkhead.terminal import screen

pytestmark = pytest.mark.real_programs

PLAN = SimpleNamespace(host="db1", moment="noon")
SHOP = r"""
    CREATE EXTENSION citext; CREATE TYPE state AS ENUM ('open', 'paid');
    CREATE TABLE customers (id serial PRIMARY KEY); INSERT INTO customers DEFAULT VALUES;
    CREATE TABLE orders (
        id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer int REFERENCES customers, "a ""b" citext,
        states state[], price numeric(6, 2), day date, double int GENERATED ALWAYS AS (id * 2) STORED);
    INSERT INTO orders VALUES (DEFAULT, 1, E'é\n\\.\nCOMMIT;', '{paid}', 1.5, '2026-02-03');
    INSERT INTO orders DEFAULT VALUES;
    CREATE TABLE items (parent int REFERENCES orders);"""


@pytest.fixture
def restore(db1, monkeypatch):
    source, live = db1.environments(monkeypatch)
    return lambda name: table.load(source, PLAN, live, name, screen.Steps(1))


def test_table_arrives_beside_the_live_one(db1, restore):
    db1.sql(SHOP)
    db1.sql(SHOP, on_copy=True)
    rows = db1.sql("TABLE orders")
    hidden = "ALTER TABLE orders ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY"
    db1.sql(f"{hidden}; ALTER DATABASE shop SET DateStyle = 'SQL, DMY'", on_copy=True)
    db1.sql("DELETE FROM orders WHERE id = 1; INSERT INTO orders DEFAULT VALUES")
    others = ("pg_dump", "--restrict-key=a", "--exclude-table=orders_restored", "shop")
    before = db1.run(*others)
    assert restore("orders") == ("public", "orders_restored")
    assert db1.run(*others) == before
    assert db1.sql("TABLE orders_restored") == rows
    assert db1.sql("SELECT tableowner FROM pg_tables WHERE tablename = 'orders_restored'") == "shop"
    types = "SELECT pg_typeof(states), pg_typeof(price) FROM orders_restored LIMIT 1"
    assert db1.sql(types) == "state[]|numeric"
    with pytest.raises(RefusedError, match="orders_restored exists"):
        restore("orders")
    db1.sql("DROP TABLE items, orders, customers")  # as a migration would: nothing depends on them
    assert db1.sql("TABLE orders_restored") == rows


def test_dropped_table_does_not_need_its_types_or_schema(db1, restore):
    db1.sql(f"CREATE SCHEMA old; SET search_path = old; {SHOP}", on_copy=True)
    assert restore("orders") == ("public", "orders_restored")
    assert db1.sql("SELECT states, price FROM orders_restored WHERE id = 1") == "{paid}|1.50"


@pytest.mark.parametrize(
    ("created", "typed", "restored"),
    [
        ("app.orders", "orders", "app.orders_restored"),
        ("public.orders", "public.orders", "public.orders_restored"),
        ("app.shop_order", "Shop_Order", "app.shop_order_restored"),
        ('app."Order"', '"app"."Order"', 'app."Order_restored"'),
        (
            """app."a.b 'c' "" $x :y %s\\" """,
            "a.b 'c' \" $x :y %s\\",
            """app."a.b 'c' "" $x :y %s\\_restored" """,
        ),
        ("app.a" + "é" * 31, "a" + "é" * 31, "app.a" + "é" * 26 + "_restored"),
    ],
)
def test_name_means_what_it_does_to_the_application(db1, restore, created, typed, restored):
    setup = "CREATE SCHEMA app; CREATE SCHEMA z; ALTER DATABASE shop SET search_path = app, public;"
    db1.sql(setup)
    db1.sql(f"{setup} CREATE TABLE z.orders (); CREATE TABLE {created} AS SELECT 7 AS n", on_copy=True)
    restore(typed)
    assert db1.sql(f"TABLE {restored}") == "7"


def test_partitions_arrive_as_one_table(db1, restore):
    partitions = "".join(f"CREATE TABLE p{n} PARTITION OF log FOR VALUES IN ({n});" for n in (1, 2))
    log = f"CREATE TABLE log (n int) PARTITION BY LIST (n); {partitions} INSERT INTO log VALUES (1), (2)"
    db1.sql(log, on_copy=True)
    restore("log")
    assert db1.sql("SELECT sum(n) FROM ONLY log_restored") == "3"


def test_refusals_create_nothing(db1, restore):
    twice = "CREATE SCHEMA a CREATE TABLE t (); CREATE SCHEMA b CREATE TABLE t ()"
    db1.sql(f"{SHOP} {twice}", on_copy=True)
    with pytest.raises(RefusedError) as refusal:
        restore("order")
    assert "orders" in refusal.value.hint
    with pytest.raises(SettingsError):
        restore("t")
    db1.free_bytes = 10**4
    with pytest.raises(RefusedError, match="disk space"):
        restore("orders")
    db1.sql("CREATE PUBLICATION feed FOR ALL TABLES", role="postgres")
    with pytest.raises(RefusedError, match="feed"):
        restore("orders")
    assert db1.sql(r"\dt") == ""


@pytest.mark.parametrize("cause", [KeyboardInterrupt(), HostError("db1", "down")])
def test_interrupted_transfer_leaves_no_table(db1, restore, monkeypatch, cause):
    db1.sql("CREATE TABLE orders AS SELECT generate_series(1, 9) AS id", on_copy=True)
    run, finished = End.run, threading.Event()

    def fail_after_two_rows(end, receive, stream):
        if "TO STDOUT" in end.command:
            receive(b"1\n2\n")
            raise cause
        run(end, receive, stream)
        finished.set()

    with monkeypatch.context() as patch:
        patch.setattr(End, "run", fail_after_two_rows)
        with pytest.raises(type(cause)):
            restore("orders")
        assert finished.wait(60)
    restore("orders")
    assert db1.sql("SELECT count(*) FROM orders_restored") == "9"


@pytest.mark.parametrize(
    ("failures", "expected"),
    [
        ({"wait_for_copy": KeyboardInterrupt()}, CancelledError),
        ({"start": RefusedError("no"), "remove": HostError("db1", "down")}, RefusedError),
        ({"remove": HostError("db1", "down")}, FailedError),
    ],
)
def test_copy_is_deleted_and_the_first_error_is_reported(failures, expected):
    source = Mock(**{f"{step}.side_effect": error for step, error in failures.items()})
    source.remove_command.return_value = "REMOVE"
    with pytest.raises(expected), table._temporary_copy(Mock(), source, PLAN, screen.Steps(2)):
        pass
    source.remove.assert_called_once()
