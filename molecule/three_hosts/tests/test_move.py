"""What docs/move.md needs: trials, quick failures, and data in the forms that people have."""

import contextlib
import gzip
import os
import re
import subprocess
import sys
from pathlib import Path

import boto3
import pytest

from bulkhead.errors import RolledBackError, SettingsError
from tests import loopback
from tests.lab_operator import STATE, bulkhead, container, healthy_status, run
from tests.scenario import only_long
from tests.tutorial import commands

pytestmark = only_long
SOURCE = STATE / "journal"
HOSTS = ("host1", "host2", "host3")


@contextlib.contextmanager
def appended(name, text):
    file = SOURCE / "journal" / name
    source = file.read_text()
    file.write_text(source + text)
    try:
        yield
    finally:
        file.write_text(source)


def django(code):
    return bulkhead("app.run", "python", "manage.py", "shell", "--verbosity=0", "-c", code).split()[-1]


def on_database_host(script):
    command = ["podman", "exec", "--user=postgres", container("host1"), "sh", "-ec", script]
    return subprocess.check_output(command)


def test_services_are_tried_and_the_plan_has_migrations_of_libraries():
    with appended("settings.py", 'INSTALLED_APPS += ["django.contrib.sites"]\nSITE_ID = 1\n'):
        assert "sites.0001_initial" in bulkhead("deploy", "--dry-run")
        output = bulkhead("app.check", "--try")
        assert re.findall(r"works: (\w+)", output) == ["storage", "cache", "broker"]
        assert "example.com" in output


def test_broken_front_page_is_refused_early_and_reported_once():
    with appended("urls.py", 'urlpatterns[:0] = [path("", lambda _: 1 / 0)]\n'):
        output = bulkhead("deploy", "--yes", "--bake", "0", exit_code=RolledBackError.exit_code)
    assert output.count("ZeroDivisionError") == 1
    assert "keeps raising" in Path(re.search(r"Full output: (\S+)", output)[1]).read_text()
    healthy_status()


@pytest.mark.parametrize("form", ["plain", "directory"])
def test_dump_is_loaded(form, tmp_path):
    count = "from entries.models import Row; print(Row.objects.count())"
    before, path = django(count), tmp_path / "dump"
    if form == "plain":
        path.write_bytes(gzip.compress(on_database_host("pg_dump --clean journal")))
    else:
        archive = on_database_host("cd $(mktemp -d); pg_dump -Fd -f dump journal; tar -c dump; rm -r dump")
        subprocess.run(["tar", "--extract", f"--directory={tmp_path}"], input=archive, check=True)
        last = max(path.glob("*.gz"))
        last.rename(tmp_path / "aside")
        bulkhead("db.load", str(path), "--no-backup", "--yes", exit_code=SettingsError.exit_code)
        (tmp_path / "aside").rename(last)
    insert = "from entries.models import Row; print(Row.objects.create(number=-1).pk)"
    cache = "from django.core.cache import cache; print(cache.get_or_set('loaded', {!r}))"
    undone = int(django(insert))
    django(cache.format("before"))
    bulkhead("db.load", str(path), "--no-backup", "--yes")
    assert django(count) == before
    assert django(cache.format("after")) == "after"
    assert int(django(insert)) > undone
    django("from entries.models import Row; print(Row.objects.filter(number=-1).delete())")
    for host in HOSTS:
        bulkhead("undrain", host, "--yes")


def test_rows_of_sqlite_are_loaded(tmp_path):
    python = ["uv", "run", "--quiet", "--no-project", f"--with-requirements={SOURCE}/requirements.txt"]
    run("cp", "-r", f"{SOURCE}/.", str(tmp_path))
    rows = "from entries.models import Row; Row.objects.create(pk=700, number=-2)"
    script = f"python manage.py migrate -v0; python manage.py shell -c '{rows}'"
    dump, *load = commands([], "move.md")  # only the recipe is marked as sh
    subprocess.run([*python, "sh", "-ec", f"{script}; {dump}"], cwd=tmp_path, check=True)
    run("sh", "-ec", "\n".join(load).replace("data.json", f"{tmp_path}/data.json"))
    assert django("from entries.models import Row; print(Row.objects.create(number=-3).pk)") == "701"


def test_bucket_is_imported(tmp_path, monkeypatch):
    key, certificate, port = tmp_path / "key", tmp_path / "certificate", loopback.free_port()
    request = "req -x509 -newkey rsa:2048 -noenc -subj /CN=localhost -addext subjectAltName=DNS:localhost"
    run("openssl", *request.split(), "-keyout", str(key), "-out", str(certificate))
    for name in ("UPLOADS_ACCESS_KEY_ID", "UPLOADS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "old")
    monkeypatch.setenv("AWS_CA_BUNDLE", str(certificate))
    content, url = os.urandom(3 * 10**6), f"https://localhost:{port}"
    with loopback.server(port, sys.executable, "-m", "moto.server", "-p", port, "-c", certificate, "-k", key):
        s3 = boto3.client(
            "s3", "us-east-1", endpoint_url=url, aws_access_key_id="a", aws_secret_access_key="a"
        )
        s3.create_bucket(Bucket="old")
        for name, body in {
            "media/papers/": b"",
            "media/papers/é 1.pdf": content,
            "static/a.css": b"a",
        }.items():
            s3.put_object(Bucket="old", Key=name, Body=body)
        s3.put_object(
            Bucket="old", Key="media/logo.svg", Body=gzip.compress(b"<svg/>"), ContentEncoding="gzip"
        )
        assert "verified 2 files" in bulkhead("uploads.import", f"{url}/old/media", "--yes")
    read = "from django.core.files.storage import default_storage as s; print(s.open('papers/é 1.pdf').read()"
    assert django(f"{read}[-8:].hex())") == content[-8:].hex()
    assert django(f"{read.replace('papers/é 1.pdf', 'logo.svg')}.decode())") == "<svg/>"
