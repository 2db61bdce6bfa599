"""`bulkhead settings.import`: files as people save them, and where their variables go."""

import json
import os
import re
import subprocess
import sys

import pytest
import yaml

from bulkhead.config import inventory
from bulkhead.config.places import FILES
from bulkhead.errors import SettingsError
from bulkhead.projects.files import create
from bulkhead.projects.variables.plan import decide
from bulkhead.projects.variables.read import variables

KEY, PEM = "a#b$c(d)=é", "-----BEGIN KEY-----\nProc-Type: 4\nAAAA\n-----END KEY-----"
VALUES = {"EMPTY": "", "PEM": PEM, "SECRET_KEY": KEY}
DOTENV = f'# production\n\nexport EMPTY=\nPEM="{PEM}"\nSECRET_KEY = {KEY}  # old\n'
FORMS = {
    "dotenv": DOTENV,
    "heroku": f"=== shop Config Vars\n\nEMPTY:      \nPEM:        {PEM}\nSECRET_KEY: {KEY}\n\n",
    "coloured": f" \u203a Warning\nEMPTY:\n\x1b[32mPEM\x1b[39m:        {PEM}\nSECRET_KEY: {KEY}",
    "heroku --shell": f"EMPTY=\nPEM={json.dumps(PEM)}\nSECRET_KEY='{KEY}'\n",
    "heroku --json": json.dumps(VALUES, indent=2),
}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize("form", FORMS)
def test_every_form_gives_the_same_values(form, newline, encoding):
    assert variables(FORMS[form].replace("\n", newline).encode(encoding), ".env") == VALUES


def test_references_resolve_outside_single_quotes():
    text = b"A=1\nB=${A}2\nC='${A}'\nD=${NONE:-4}\nA=5"
    assert variables(text, ".env") == {"A": "5", "B": "12", "C": "${A}", "D": "4"}


@pytest.mark.parametrize(
    ("content", "place"),
    [
        (b"A=1\n\nhunter2", "line 3"),
        (b'A=1\nB="hunter2\n', "line 2"),
        (b"A=1\nB=hunter2\xe9", "line 2"),
        (b'\nB="hunter2\\$"', "line 2"),
        (b"B=hunter2${HOME}", "line 1"),
        (b'{"A": "hunter2",\n}', "line 2"),
        (b'{"A": ["hunter2"]}', "A"),
        (b"A: 1\nLONGER: hunter2", "aligned"),
        (b"# nothing\n", "no variables"),
    ],
)
def test_ambiguous_input_is_refused_without_its_value(content, place):
    with pytest.raises(SettingsError, match=place) as refusal:
        variables(content, ".env")
    assert "hunter2" not in str(refusal.value)


def test_only_plainly_public_values_stay_out_of_the_vault():
    application = {"secrets": ["DJANGO_SECRET_KEY"], "environment": {"DEBUG": "False", "SENDER": ""}}
    public = {"TZ": "Europe/Oslo", "SIGNUP_OPEN": "0", "EMAIL_PORT": "2525", "NOTE": ""}
    private = {"SECRET_KEY": "k", "SENDER": "a@b.example", "DOOR_PIN": "123", "ACCOUNT": "48151623"}
    old = {"HEROKU_POSTGRESQL_RED_URL": "postgres://u:p@h/d", "QUEUE": "rediss://h", "DB_PASSWORD": "p"}
    others = {
        "DEBUG": "1",
        "ALLOWED_HOSTS": "x",
        "MEDIA_ROOT": "/x",
        "PORT": "80",
        "lower": "1",
        "API_KEY": "",
    }
    plan = decide(public | private | old | others, application, ["ALLOWED_HOSTS"])
    assert (plan.plain, plan.secrets) == (public, {**private, "DJANGO_SECRET_KEY": "k"})
    assert {name for names in plan.left_out.values() for name in names} == {*old, *others}


@pytest.mark.real_programs
def test_import_completes_a_new_project(tmp_path, monkeypatch):
    project = tmp_path / "cluster"

    def bulkhead(*arguments, stdin="", code=0):
        environment = {"PATH": os.defpath, "HOME": str(tmp_path), "BULKHEAD_ENVIRONMENT": "production"}
        environment["BULKHEAD_PROJECT"] = str(project)
        result = subprocess.run(
            [sys.executable, "-m", "bulkhead", *arguments],
            input=stdin, env=environment, cwd=FILES,
            capture_output=True, text=True,
        )  # fmt: skip
        assert result.returncode == code, result.stdout + result.stderr
        assert "hunter2" not in result.stdout + result.stderr
        return result.stdout + result.stderr

    create(str(project))
    file = project / "inventories/shared/group_vars/all/application.yml"
    secret = "secrets: [DJANGO_SECRET_KEY]"
    text = file.read_text()
    file.write_text(
        text.replace(secret, "secrets: [DJANGO_SECRET_KEY, API_KEY]  # ours\n  supplied_secrets: [API_KEY]")
    )
    bulkhead("secrets")
    assert "secrets.set API_KEY" in " ".join(bulkhead("check", code=2).split())

    before = file.read_text()
    dotenv = "SECRET_KEY='hunter2 {{ x'\nAPI_KEY=hunter2\nNO=hunter2\nTZ=UTC\nDATABASE_URL=postgres://u:hunter2@h/d"
    assert "DATABASE_URL" in bulkhead("settings.import", "--dry-run", stdin=dotenv)
    bulkhead("settings.import", stdin=dotenv, code=3)
    assert file.read_text() == before
    bulkhead("settings.import", "--yes", stdin=dotenv)
    (tmp_path / ".env").write_text(dotenv)
    bulkhead("settings.import", str(tmp_path / ".env"), "--yes")  # again
    application = yaml.safe_load(file.read_text())["application"]
    assert application["secrets"] == ["DJANGO_SECRET_KEY", "API_KEY", "SECRET_KEY", "NO"]
    assert application["environment"]["TZ"] == "UTC"
    assert re.findall("#.*", file.read_text()) == re.findall("#.*", before)
    assert not [path for path in project.rglob("*") if path.is_file() and b"hunter" in path.read_bytes()]
    monkeypatch.setenv("BULKHEAD_PROJECT", str(project))
    stored = inventory.load_environment("production").variables["application_secrets"]
    assert stored["DJANGO_SECRET_KEY"] == "hunter2 {{ x"
    assert "API_KEY" in bulkhead("settings")
