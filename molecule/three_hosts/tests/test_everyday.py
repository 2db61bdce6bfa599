"""Everyday commands, and the checks of a deploy."""

import json
import subprocess

from bulkhead.errors import RolledBackError
from tests.lab_operator import STATE, bulkhead, container, healthy_status, on, run
from tests.scenario import only_long

pytestmark = only_long
BROKEN_LOGIN = """
from django.shortcuts import redirect
urlpatterns[:0] = [path("", lambda _: redirect("/login")), path("login", lambda _: 1 / 0)]
"""


def piped(text, *arguments):
    return subprocess.check_output(["bulkhead", *arguments], input=text, text=True)


def test_shell_and_dump(tmp_path):
    assert "ID=debian" in piped("cat /etc/os-release", "ssh", "host2")
    assert "journal,false" in piped("SELECT current_user || ',' || pg_is_in_recovery()", "db", "shell")
    bulkhead("db", "dump", str(file := tmp_path / "journal.dump"))
    assert file.stat().st_mode & 0o777 == 0o600
    run("podman", "cp", str(file), f"{container('host1')}:/root")
    assert on("host1", "pg_restore --file=- /root/journal.dump | grep -c '^COPY public.journal_row'") == "1"


def test_restart_fails_no_request(load):
    def workers():
        return [
            on(host, "pgrep --newest --full --uid journal gunicorn") for host in ("host1", "host2", "host3")
        ]

    before = workers()
    with load.counted("app.restart") as counts:
        bulkhead("app.restart", "--yes")
    assert all(map(str.__ne__, before, workers()))
    assert not counts.failed


def test_check_deploys_nothing_and_a_broken_page_is_rolled_back():
    urls, current = STATE / "journal/journal/urls.py", "readlink /srv/journal/current"
    source, before = urls.read_text(), on("host1", current)
    urls.write_text(source + BROKEN_LOGIN)
    try:
        report = json.loads(piped("", "app.check", "--json"))
        assert {problem["check"] for problem in report["problems"]} - {"empty"} == {"django"}
        assert on("host1", current) == before
        assert "worked before" in bulkhead(
            "deploy", "--yes", "--bake", "0", exit_code=RolledBackError.exit_code
        )
    finally:
        urls.write_text(source)
    assert on("host1", current) == before
    healthy_status()
