"""Mistakes in the files of an inventory are reported with their location."""

import pytest

from bulkhead.config.description.application import parse
from bulkhead.config.sources.inventory_files import check
from bulkhead.errors import SettingsError
from tests.sources import write

FILE = "group_vars/all/application.yml"


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        (FILE, "application:\n\tname: shop\n", "application.yml, line 2.*a tab"),
        (FILE, "```yaml\napplication:\n  name: shop\n```\n", "application.yml, line 1.*a code fence"),
        (FILE, "application:\n  name: shop\n\u00a0 source: x\n  wsgi: y\n", "line 3.*a no-break space"),
        ("hosts.yml", "all:\n  hosts: [\n", "hosts.yml, line 3"),
        (FILE, "---\n", "describes no application"),
    ],
)
def test_the_error_has_file_and_line(tmp_path, name, text, expected):
    with pytest.raises(SettingsError, match=f"(?s){expected}"):
        check([write(tmp_path, {name: text})], groups="all")


def test_files_that_ansible_ignores_may_contain_anything(tmp_path):
    ignored = ("group_vars/README", "group_vars/all/notes.txt", "group_vars/all/.application.yml")
    check([write(tmp_path, {FILE: "application: {}\n", **dict.fromkeys(ignored, "\t[")})], groups="all")


def test_a_field_without_a_value():
    _, problems = parse({"name": None, "source": ".", "wsgi": "shop:application"})
    assert [(problem.where, problem.what) for problem in problems] == [("application.name", "has no value")]
