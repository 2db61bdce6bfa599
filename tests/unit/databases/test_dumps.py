"""The formats of `db.load`. A real psql loads the plain ones, as a role without privileges."""

import gzip
import subprocess
from types import SimpleNamespace

import pytest

from bulkhead.errors import SettingsError
from bulkhead.operations.commands.restore import dumps
from tests import loopback

pytestmark = pytest.mark.real_programs

START, END = "--\n-- PostgreSQL database dump\n--\n", "\n--\n-- PostgreSQL database dump complete\n--\n"
# The rows, the comment and the function look like statements that are left out.
SOURCE = r"""
    CREATE ROLE u7abc; CREATE ROLE loader LOGIN;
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
    CREATE PUBLICATION everything FOR ALL TABLES;
    ALTER TABLE notes OWNER TO u7abc; GRANT SELECT ON notes TO u7abc WITH GRANT OPTION;
    ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO u7abc;
"""


@pytest.fixture(scope="module")
def client():
    with loopback.postgres() as (_, options):

        def run(*command, stdin=b""):
            return subprocess.run(command, input=stdin, capture_output=True, check=True, **options).stdout

        run("createdb", "old")
        run("psql", "--set=ON_ERROR_STOP=1", "old", stdin=SOURCE.encode())
        run.home = options["cwd"]
        yield run


def load(client, path):
    dump, chunks = dumps.of_path(path), []
    contents = dump.inspect(None)
    dump.reader(SimpleNamespace(load_sql=lambda: None), contents, ())
    dump.run(chunks.append, "")
    client("dropdb", "--if-exists", "new")
    client("createdb", "--owner=loader", "new")
    client("psql", "--set=ON_ERROR_STOP=1", "--username=loader", "new", stdin=b"".join(chunks))
    return contents


@pytest.mark.parametrize(
    ("options", "saved"),
    [
        ((), bytes),
        (("--clean", "--if-exists"), gzip.compress),
        (("--clean", "--create", "--inserts"), lambda sql: b"\xef\xbb\xbf" + sql),
        (("--quote-all-identifiers", "--use-set-session-authorization"), bytes),
    ],
)
def test_plain_dump_arrives_unchanged_without_foreign_owners(client, tmp_path, options, saved):
    (file := tmp_path / "dump").write_bytes(saved(client("pg_dump", *options, "old")))
    assert load(client, file).extensions == {"citext": "heroku_ext"}
    common = ("--no-owner", "--no-privileges", "--schema=public", "--restrict-key=a")
    assert client("pg_dump", *common, "new") == client("pg_dump", *common, "old")


def test_psql_refuses_a_command_that_the_reader_misses(client, tmp_path):
    """To psql, the nested comment ends later, so the quote does not hide the command."""
    sql = "SELECT 1 /* /* */ ' */;\n\\! touch ran\n-- '\n;"
    (file := tmp_path / "dump").write_text(START + sql + END)
    with pytest.raises(subprocess.CalledProcessError) as failure:
        load(client, file)
    assert b"restricted" in failure.value.stderr
    assert not (client.home / "ran").exists()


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
