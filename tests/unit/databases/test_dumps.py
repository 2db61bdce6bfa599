"""`db.load` from the file to the swap, with a real PostgreSQL."""

import gzip
import re
from types import SimpleNamespace

import pytest

from bulkhead.cluster.relay import relay
from bulkhead.errors import HostError, RefusedError, SettingsError
from bulkhead.operations.commands.restore import dumps
from bulkhead.operations.commands.restore.load import plan_for

pytestmark = pytest.mark.real_programs

START, END = "--\n-- PostgreSQL database dump\n--\n", "\n--\n-- PostgreSQL database dump complete\n--\n"
# The rows, the comment and the function look like statements that are left out.
SOURCE = r"""
    CREATE SCHEMA heroku_ext; CREATE SCHEMA _heroku; CREATE TABLE _heroku.log (id serial);
    CREATE EXTENSION pg_stat_statements SCHEMA heroku_ext; CREATE EXTENSION citext SCHEMA heroku_ext;
    CREATE FUNCTION _heroku.log() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
    CREATE EVENT TRIGGER log ON ddl_command_end EXECUTE FUNCTION _heroku.log();
    CREATE TABLE notes (id serial PRIMARY KEY, "it's; a \ name" heroku_ext.citext DEFAULT E'\\\';');
    INSERT INTO notes VALUES (1, E'a;\nGRANT ALL ON notes TO u7abc;\n\\! touch ran\n\\.\n-- é $$'), (2, '\.');
    COMMENT ON TABLE notes IS E'one;\nALTER TABLE notes OWNER TO u7abc;\n';
    CREATE FUNCTION give() RETURNS void LANGUAGE plpgsql AS $f$ BEGIN RAISE NOTICE '$$';
ALTER TABLE notes OWNER TO u7abc;
END $f$;
    CREATE FUNCTION one() RETURNS int BEGIN ATOMIC SELECT 2; SELECT 1; END;
    CREATE TABLE log (id int);
    CREATE RULE twice AS ON UPDATE TO notes DO (INSERT INTO log VALUES (1); INSERT INTO log VALUES (2));
    CREATE MATERIALIZED VIEW share AS SELECT 2 / count(*) AS part FROM notes;
    SELECT lo_from_bytea(4242, 'large');
    CREATE PUBLICATION everything FOR ALL TABLES;
    ALTER TABLE notes OWNER TO u7abc; GRANT SELECT ON notes TO u7abc WITH GRANT OPTION;
    ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO u7abc;
"""
FORMATS = ["plain", "custom"]


def django(schema, rows=3):
    return f"""
        CREATE SCHEMA IF NOT EXISTS {schema} AUTHORIZATION old_app; SET ROLE old_app;
        CREATE TABLE {schema}.django_migrations AS SELECT 'shop' AS app, '0001' AS name;
        CREATE TABLE {schema}.orders AS SELECT generate_series(1, {rows}) AS id; RESET ROLE;"""


PUBLIC = django("public")
PATH = "ALTER DATABASE old SET search_path = {};"
FOREIGN = """
    CREATE EXTENSION postgres_fdw; CREATE SERVER s FOREIGN DATA WRAPPER postgres_fdw;
    CREATE USER MAPPING FOR old_app SERVER s OPTIONS (password 'secret');
    CREATE FOREIGN TABLE far (id serial) SERVER s; COMMENT ON COLUMN far.id IS 'a';"""
STATISTICS = "CREATE EXTENSION pg_stat_statements; CREATE VIEW slow AS SELECT query FROM pg_stat_statements;"
FORCED = "ALTER TABLE orders ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;"


class Move:
    """The old site's database is on the second server, so that the live one lacks its roles."""

    def __init__(self, host, target, directory):
        self.host, self.target, self.file = host, target, directory / "dump"

    def dump(self, script, form, *options, saved=bytes):
        host = self.host
        host.recreate("old", "old_app", on_copy=True)
        host.sql(script, "old", "postgres", on_copy=True)
        command = ["pg_dump", f"--host={host.copy}", f"--format={form}", *options, "old"]
        if form == "directory":
            self.file = host.live / self.file.parent.name
            host.run(*command, f"--file={self.file}")
        else:
            self.file.write_bytes(saved(host.run(*command)))

    def plan(self, *schemas):
        return plan_for(dumps.of_path(self.file), self.target, self.target.inspect(), "C", schemas)

    def load(self, *schemas):
        plan, target = self.plan(*schemas), self.target
        target.prepare(plan.extensions)
        relay(plan.file, plan.reader(), lambda _: None)
        target.adopt(plan.search_path, print)
        target.swap()
        target.clean()
        return plan


@pytest.fixture(scope="module")
def old_roles(servers):
    roles = "CREATE ROLE u7abc; CREATE ROLE old_app; CREATE ROLE reporting; CREATE ROLE auditor"
    servers.sql(roles, "postgres", "postgres", on_copy=True)
    servers.sql("CREATE ROLE auditor", "postgres", "postgres")


@pytest.fixture
def move(db1, old_roles, monkeypatch, tmp_path):
    return Move(db1, db1.environments(monkeypatch)[1], tmp_path)


def through_terminal(dump):
    return dump.replace(b"\n", b"\r\n")


@pytest.mark.parametrize(
    ("form", "options", "saved"),
    [
        ("plain", (), bytes),
        ("plain", ("--clean", "--if-exists"), gzip.compress),
        ("plain", ("--clean", "--create", "--inserts"), lambda sql: b"\xef\xbb\xbf" + sql),
        ("plain", ("--quote-all-identifiers", "--use-set-session-authorization"), bytes),
        ("plain", ("--rows-per-insert=5", "--encoding=LATIN1", "--verbose"), through_terminal),
        ("custom", (), bytes),
        ("custom", ("--clean", "--create", "--quote-all-identifiers"), gzip.compress),
        ("custom", ("--compress=0",), lambda dump: dump + b"Connection to old closed.\r\n"),
        ("tar", (), bytes),
        ("directory", (), bytes),
    ],
)
def test_dump_arrives_unchanged_without_foreign_owners(move, db1, form, options, saved):
    move.dump(SOURCE, form, *options, saved=saved)
    assert set(move.load().outcome.left_out) == {
        *("schema _heroku", "extension pg_stat_statements", "event trigger log", "publication everything")
    }
    dump = ("pg_dump", "--no-owner", "--no-privileges", "--schema=public", "--restrict-key=a")
    assert db1.run(*dump, "shop") == db1.run(*dump, f"--host={db1.copy}", "old")
    assert db1.sql("SELECT 'a'::citext = 'A', encode(lo_get(4242), 'escape'), part FROM share") == "t|large|1"


@pytest.mark.parametrize("form", FORMATS)
@pytest.mark.parametrize(
    ("script", "options", "path"),
    [
        (django("old_app"), (), ["old_app", "public"]),
        (django("old_app"), ("--no-owner",), ["old_app", "public"]),
        (django("app") + PATH.format("app, public"), (), ["app", "public"]),
        (django('"A ""b"", 100%"'), (), ['A "b", 100%', "public"]),
        (PUBLIC + "CREATE SCHEMA app; ALTER TABLE orders SET SCHEMA app;", (), ["public", "app"]),
        (PUBLIC + "CREATE SCHEMA archive; CREATE TABLE archive.orders ();", (), ["public"]),
        (django("app") + django("public", 1) + PATH.format("app"), ("--create",), ["app", "public"]),
        (
            django("old_app") + django("public", 1) + PATH.format('"$user", public'),
            ("--create",),
            ["old_app", "public"],
        ),
        (
            django("app")
            + django("public", 1)
            + PATH.format("public")
            + "ALTER ROLE old_app IN DATABASE old SET search_path = app",
            ("--create",),
            ["app", "public"],
        ),
        (django("app") + "DROP TABLE app.django_migrations", (), ["app", "public"]),
    ],
    ids=lambda value: "-".join(value) if isinstance(value, list) else "",
)
def test_application_finds_its_tables(move, db1, form, script, options, path):
    move.dump(script, form, *options)
    move.load()
    assert db1.sql("SELECT count(*) FROM orders") == "3"
    assert move.target.inspect().search_path == path


@pytest.mark.parametrize("form", FORMATS)
def test_ambiguous_schema_must_be_named_once(move, db1, form):
    move.dump(django("app") + django("public", 1), form)
    with pytest.raises(RefusedError, match="app and public"):
        move.plan()
    with pytest.raises(SettingsError, match="'ap'"):
        move.plan("ap")
    move.load("app")
    move.file.write_bytes(db1.run("pg_dump", "--format=custom", "--no-privileges", "shop"))  # db.dump
    move.load()
    assert db1.sql("SELECT count(*) FROM orders") == "3"
    assert move.target.inspect().migrations == ["shop.0001"]


@pytest.mark.parametrize("script", ["CREATE SCHEMA shop", "CREATE SCHEMA app; " + PATH.format("app")])
def test_copy_keeps_the_search_path(db1, monkeypatch, script):
    source, target = db1.environments(monkeypatch)
    db1.sql(script.replace("old", "shop"), on_copy=True)
    db1.sql("CREATE TABLE orders AS SELECT 7", on_copy=True)
    plan, notes = SimpleNamespace(host="db1"), []
    path = source.step("db1", "inspect", socket=str(db1.copy))["search_path"]
    source.export(plan, [])
    target.prepare({})
    dump = db1.run("pg_dump", "--format=custom", f"--host={db1.copy}", "shop")
    relay(SimpleNamespace(run=lambda receive, _: receive(dump)), target.load(), lambda _: None)
    target.adopt(path, notes.append)
    target.swap()
    target.clean()
    assert db1.sql("SELECT *, current_schema FROM orders") == f"7|{script.split()[2].rstrip(';')}"


def test_load_stops_before_the_swap_if_the_login_has_its_own_path(move, db1):
    move.dump(django("app"), "custom")
    db1.sql("ALTER ROLE shop_2 SET search_path = public", role="postgres")
    try:
        with pytest.raises(HostError, match=r"app\.django_migrations"):
            move.load()
    finally:
        db1.sql("ALTER ROLE shop_2 RESET search_path", role="postgres")
    assert db1.sql("SELECT to_regclass('app.orders')") == ""


@pytest.mark.parametrize("form", FORMATS)
@pytest.mark.parametrize(
    ("script", "left_out"),
    [
        (
            STATISTICS + "CREATE MATERIALIZED VIEW top AS SELECT 1 AS n FROM slow WITH NO DATA;"
            "CREATE INDEX ON top (n); COMMENT ON VIEW slow IS 'a';"
            "CREATE FUNCTION every() RETURNS SETOF pg_stat_statements LANGUAGE sql "
            "AS 'TABLE pg_stat_statements'",
            {"extension pg_stat_statements", "view public.slow", "materialized view public.top"}
            | {"function public.every"},
        ),
        (
            FOREIGN + "CREATE VIEW near AS TABLE far",
            {"extension postgres_fdw", "server s", "user mapping old_app", "foreign table public.far"}
            | {"view public.near"},
        ),
        ("ALTER DATABASE old SET timezone = 'Asia/Tokyo'", {"setting TimeZone"}),
        (FORCED + "CREATE POLICY p ON orders USING (id = current_setting('app.id')::int)", set()),
        ("CREATE POLICY p ON orders TO auditor USING (true)", set()),
    ],
    ids=["statistics", "foreign", "setting", "forced-policy", "known-role"],
)
def test_what_is_left_out_is_reported(move, db1, form, script, left_out):
    move.dump(PUBLIC + script, form, "--create")
    assert {line.partition(",")[0] for line in move.load().outcome.left_out} == left_out
    query = "SELECT reltuples, relforcerowsecurity, (SELECT count(*) FROM pg_policy) FROM pg_class"
    expected = f"3|{'t' if FORCED in script else 'f'}|{script.count('POLICY')}"
    assert db1.sql(f"{query} WHERE relname = 'orders'") == expected


def test_objects_of_providers_are_left_out(move):
    added = b"""
CREATE SCHEMA google_vacuum_mgmt;
ALTER SCHEMA google_vacuum_mgmt OWNER TO cloudsqladmin;
CREATE EXTENSION IF NOT EXISTS google_vacuum_mgmt WITH SCHEMA google_vacuum_mgmt;
COMMENT ON EXTENSION google_vacuum_mgmt IS 'a';
CREATE SUBSCRIPTION feed CONNECTION 'password=secret' PUBLICATION p WITH (connect = false);
SET default_tablespace = fast;
"""
    move.dump(PUBLIC, "plain", saved=lambda sql: sql.replace(b"\nCREATE TABLE", added + b"CREATE TABLE", 1))
    assert [line.split()[:2] for line in move.load().outcome.left_out] == [
        *(["extension", "google_vacuum_mgmt"], ["subscription", "feed"], ["tablespace", "fast"])
    ]


def test_extension_of_the_description_keeps_its_views(move, db1):
    db1.sql("CREATE EXTENSION pg_stat_statements", role="postgres")
    move.dump(PUBLIC + STATISTICS, "custom")
    assert not move.load().outcome.left_out
    assert db1.sql("SELECT to_regclass('slow')") == "slow"


@pytest.mark.parametrize("form", FORMATS)
@pytest.mark.parametrize(
    ("script", "options", "cause"),
    [
        ("CREATE POLICY p ON orders TO reporting USING (true)", (), 'role "reporting"'),
        (STATISTICS + "CREATE POLICY p ON orders USING (EXISTS (TABLE slow))", (), "policy p.*slow"),
        (FORCED + "CREATE POLICY p ON orders TO auditor USING (true)", (), "orders: row security"),
        (
            'CREATE COLLATION pg_catalog."xx_XX.utf8" FROM "C";'
            'CREATE TABLE t (a text COLLATE "xx_XX.utf8" PRIMARY KEY)',
            (),
            r"table public\.t: collation .*xx_XX[^\n]*$",
        ),
        ("CREATE FUNCTION f(int) RETURNS int LANGUAGE internal AS 'int4abs'", (), "public.f: permission"),
        ("CREATE EXTENSION dblink", (), "dblink"),
        ("", ("--data-only",), "does not create"),
        ("", ("--schema-only",), "no table data"),
        (django("app"), ("--table=app.orders",), 'schema "app"'),
    ],
    ids=lambda value: value[:12] if isinstance(value, str) else "",
)
def test_what_cannot_load_is_refused_in_the_plan(move, form, script, options, cause):
    move.dump(PUBLIC + script, form, *options)
    with pytest.raises(RefusedError) as refusal:
        move.plan()
    assert re.search(cause, refusal.value.message)


@pytest.mark.parametrize("form", FORMATS)
def test_hint_for_a_function_that_needs_the_search_path_works(move, db1, form):
    script = f"""{PUBLIC} CREATE EXTENSION unaccent;
        CREATE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT unaccent($1)';
        CREATE INDEX ON django_migrations (plain(app));"""
    move.dump(script, form)
    with pytest.raises(RefusedError, match="unaccent") as refusal:
        move.plan()
    move.dump(script + refusal.value.hint.split("`")[1].replace("NAME", "plain"), form)
    move.load()
    assert db1.sql("SELECT plain('é')") == "e"


@pytest.mark.parametrize(
    ("form", "saved", "cause"),
    [
        ("plain", lambda sql: through_terminal(b"WARNING:  no collation version\n" + sql), "line 1,"),
        ("plain", lambda sql: sql + b'pod "psql" deleted\n', "'pod'"),
        ("custom", lambda dump: b"WARNING:  no collation version\n" + dump, "line 1 "),
        ("custom", through_terminal, "CRLF"),
        ("custom", lambda dump: gzip.compress(through_terminal(dump)), "CRLF"),
        ("custom", lambda dump: b"\xef\xbb\xbf" + dump, "saved as text"),
        ("custom", lambda dump: dump[:-1000], "cut off"),
        ("custom", lambda dump: gzip.compress(dump[:-1000]), "cut off"),
        ("tar", lambda dump: dump[: len(dump) // 2], "cut off"),
    ],
)
def test_damage_is_named(move, form, saved, cause):
    move.dump(django("public", 50_000), form, saved=saved)
    with pytest.raises(SettingsError, match=cause):
        dumps.of_path(move.file)


def test_directory_without_a_file_is_refused_in_the_plan(move):
    move.dump(PUBLIC, "directory")
    max(move.file.glob("*.gz")).unlink()
    with pytest.raises(SettingsError, match="orders"):
        move.plan()


def test_psql_refuses_a_command_that_the_reader_misses(move, db1):
    """To psql, the nested comment ends later, so the quote does not hide the command."""
    move.file.write_text(f"{START}SELECT 1 /* /* */ ' */;\n\\! touch {db1.live}/ran\n-- '\n;{END}")
    dump = dumps.of_path(move.file)
    move.target.prepare({})
    with pytest.raises(HostError, match="restricted"):
        relay(dump, dump.reader(move.target, None, ()), lambda _: None)
    assert not (db1.live / "ran").exists()


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (f"{START}SELECT 1;\n\\! id{END}".encode(), "line 5"),
        (f"{START}SELECT 1 \\gexec{END}".encode(), "line 4"),
        (f"{START}COPY a (b) FROM stdin;\n1\n".encode(), "cut off"),
        (f"{START}{END}SELECT 1;\n".encode(), "cut off"),
        (gzip.compress(b"PGDMP" + bytes(10**5))[:-5], "Cannot read"),
        (b"--\n-- PostgreSQL database cluster dump\n--\n" + START.encode(), "pg_dumpall"),
        (START.encode("utf-16"), "UTF-16"),
        (b"SQLite format 3\0", "SQLite"),
        (b"\x28\xb5\x2f\xfd", "Unpack"),
        (b"", "not the output of pg_dump"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_unusable_file_is_refused_before_any_host_is_contacted(tmp_path, content, message):
    (file := tmp_path / "dump").write_bytes(content)
    with pytest.raises(SettingsError, match=message):
        dumps.of_path(file)


def test_directory_above_a_dump_points_to_it(tmp_path):
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/toc.dat").touch()
    with pytest.raises(SettingsError, match=f"Name {tmp_path}/shop"):
        dumps.of_path(tmp_path)


def test_version_is_the_newer_of_the_server_and_pg_dump(tmp_path):
    header = "-- Dumped from database version 16.4\n-- Dumped by pg_dump version 18.1\n"
    (file := tmp_path / "dump").write_text(START + header + END)
    assert dumps.of_path(file).inspect(None).version == 18
