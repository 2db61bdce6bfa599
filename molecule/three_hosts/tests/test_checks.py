"""The checks of a deploy."""

import json
import subprocess

from bulkhead.errors import RolledBackError
from tests.lab_operator import STATE, bulkhead, healthy_status, on
from tests.scenario import only_long

pytestmark = only_long
BROKEN_LOGIN = """
from django.shortcuts import redirect
urlpatterns[:0] = [path("", lambda _: redirect("/login")), path("login", lambda _: 1 / 0)]
"""


def test_check_deploys_nothing_and_a_broken_page_is_rolled_back():
    urls, current = STATE / "journal/journal/urls.py", "readlink /srv/journal/current"
    source, before = urls.read_text(), on("host1", current)
    urls.write_text(source + BROKEN_LOGIN)
    try:
        report = json.loads(subprocess.check_output(["bulkhead", "app.check", "--json"]))
        assert {problem["check"] for problem in report["problems"]} - {"empty"} == {"mail"}
        assert on("host1", current) == before
        assert "worked before" in bulkhead(
            "deploy", "--yes", "--bake", "0", exit_code=RolledBackError.exit_code
        )
    finally:
        urls.write_text(source)
    assert on("host1", current) == before
    healthy_status()
