"""`settings.set` and `settings.unset`, in a real project. The rollout is a fake: no host is contacted."""

import shutil

import pytest

from bulkhead import errors
from bulkhead.config import inventory
from bulkhead.config.description.own_settings import with_values
from bulkhead.projects.applications.yaml_file import YamlFile
from tests.unit.config.real_project import SHARED

pytestmark = pytest.mark.real_programs
BLOG = """\
applications:
  blog:
    slot: 1
    application: {source: ../blog, wsgi: "blog.wsgi:application"}
"""
TEXTS = [
    *("a=b=c", "{{ 6 * 7 }}", "{% x", "#jinja2:x", "$HOME `id`", "no", "010", "1e3", "~", "", " a # b: c "),
    *('["a"]', 'it\'s "é" \\n 🙂', "one\ntwo\r\n", "a\u2028b\x85", "--yes", "deploy"),
]


@pytest.mark.parametrize("app", ["shop", "blog"])
def test_values_stay_text_and_the_next_deploy_changes_nothing(project, app):
    project.write("inventories/production/group_vars/all/applications.yml", BLOG)
    values = {f"V{number}": text for number, text in enumerate(TEXTS)} | {"NO": "1", "TZ": "{{ x }}"}
    project.run("settings.set", "A=1", code=2)  # which application?
    before, files = project.deployed(app), project.files()
    project.run("settings", "set", "--app", app, *map("=".join, values.items()), "--yes")
    (request,) = project.requests
    assert (request.keeps_release, request.yes, request.values) == (True, True, values)
    assert project.during == files
    assert project.deployed(app) == with_values(before, request.values)


def test_comments_are_kept_and_settings_are_removed(project):
    project.run("settings.set", "TZ=CET", "LEVEL=info")
    assert (project.root / SHARED).read_text().splitlines()[6:] == [
        '    TZ: "CET"  # of the office',
        "  secrets: [MAILER]",
        "application_environment:  # per environment",
        '  HOSTS: "{{ public_hosts | first }}"',
        '  LEVEL: "info"',
    ]
    project.run("settings.unset", "TZ", "LEVEL", "HOSTS", "UNKNOWN")
    assert project.requests[-1].values == dict.fromkeys(("TZ", "LEVEL", "HOSTS", "UNKNOWN"))
    assert project.deployed()["values"] == {}


def test_other_environments_are_not_changed(project):
    shutil.copytree(project.root / "inventories/production", project.root / "inventories/staging")
    files = project.files()
    project.run("settings.set", "TZ=CET", "LEVEL=info")
    assert files.items() < project.files().items()
    assert {"HOSTS", "TZ", "LEVEL"} == set(project.deployed()["values"])
    assert "LEVEL" not in inventory.load_environment("staging").variables["application_environment"]
    project.run("settings.unset", "TZ")
    assert project.requests[-1].values == {"TZ": "UTC"}
    project.run("settings.unset", "TZ", code=2)
    assert files.items() < project.files().items()


@pytest.mark.parametrize(
    ("error", "code", "is_saved"),
    [
        (errors.RefusedError("declined"), 3, False),
        (errors.RolledBackError("failed"), 7, False),
        (errors.HeldError("failed"), 8, False),
        (KeyboardInterrupt(), 130, False),
        (errors.PartialError("live on all hosts but one"), 4, True),
        (errors.NoReleaseError("none"), 0, True),
    ],
)
def test_project_gets_only_a_value_that_the_hosts_have(project, capsys, error, code, is_saved):
    files, project.error = project.files(), error
    project.run("settings.set", "LEVEL=info", code=code)
    assert (project.files() != files) == is_saved
    assert ("keeps its previous settings" in capsys.readouterr().err) != is_saved


def test_dry_run_edits_nothing_and_no_restart_only_edits(project):
    files = project.files()
    project.run("settings.set", "--dry-run", "LEVEL=info")
    project.run("settings.set", "LEVEL=info", "--dry", "--no-restart")
    assert project.files() == files
    project.run("settings.set", "STRIPE_PUBLIC_KEY=pk", "PASSWORD_MIN_LENGTH=12", "--no-restart")
    assert project.files() != files
    project.run("settings.apply", "--skip", "app1")
    assert [(request.dry_run, request.keeps_release) for request in project.requests] == [
        (True, True),
        (False, True),
    ]


@pytest.mark.parametrize(
    "operands",
    [
        *("A=1 hunter2", "a=hunter2", "=hunter2", "A=hunter2 A=2", "A=hunter2\x1b", "A=hunter2\udcff"),
        *("MAILER=hunter2", "API_TOKEN=hunter2", "SMTP=smtp://u:hunter2@h"),
        *("A=1 DATABASE_HOST=hunter2", "CACHE_URL=hunter2"),
    ],
)
def test_invalid_and_secret_values_are_refused_and_not_shown(project, capsys, operands):
    files = project.files()
    project.run("settings.set", *operands.split(" "), code=2)
    assert (project.requests, project.files()) == ([], files)
    assert "hunter2" not in "".join(capsys.readouterr())


def test_setting_that_some_hosts_would_lose_is_refused(project):
    project.write("inventories/production/host_vars/app2.yml", "application_environment: {HOSTS: x}")
    project.run("settings.set", "LEVEL=info", code=2)
    assert not project.requests


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("a: {B: 1, C: 2}  # c\n", 'a: {B: "x", C: 2}  # c\n'),
        ("a:\r\n    B: |\r\n      long\r\n\r\n# c\r\n", 'a:\r\n    B: "x"\r\n\r\n# c\r\n'),
        ("a:\r  C: 1\rz: 1\r", 'a:\r  C: 1\r  B: "x"\rz: 1\r'),
        ("a:\n  B:  # c\n", 'a:\n  B: "x"  # c\n'),
        ("a: {}  # c\nz: 1\n", 'a:  # c\n  B: "x"\nz: 1\n'),
        ("a:\n  # C: 2\nz: 1\n", 'a:\n  # C: 2\n  B: "x"\nz: 1\n'),
        ("a: {C: '#',  # c\n  # d\n  D: 2}\n", "a:\n  C: '#'  # c\n  # d\n  D: 2\n  B: \"x\"\n"),
        ("z: &z {B: 1}\na: *z\n", None),
        ("a: &a\n  C: 1\nz: *a\n", None),
    ],
)
def test_edit_changes_nothing_else(tmp_path, before, after):
    (tmp_path / "all.yml").write_bytes(before.encode())
    file = YamlFile(tmp_path / "all.yml")
    if after is None:
        with pytest.raises(errors.SettingsError):
            file.put({"B": "x"}, "a")
    else:
        file.put({"B": "x"}, "a")
        assert file.text == after
