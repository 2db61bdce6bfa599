"""`bulkhead settings.import`: files as people save them, and where their variables go."""

import json
import os
import re
import subprocess
import sys
import textwrap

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
TABLE = f"EMPTY:      \nPEM:        {PEM}\nSECRET_KEY: {KEY}\n"
FORMS = {
    "dotenv": f"# production\n\nexport EMPTY=\nPEM=\"{PEM}\"\nSECRET_KEY = '{KEY}'\n",
    "heroku": f"=== shop Config Vars\n\n{TABLE}\n",
    "coloured": f" \u203a Warning\nEMPTY:\n\x1b[32mPEM\x1b[39m:        {PEM}\nSECRET_KEY: {KEY}",
    "copied": "$ heroku config\n" + TABLE.replace("\n", " \n") + "   \n# copied on Monday\n$ ",
    "indented": textwrap.indent(TABLE, "    "),
    "heroku --shell": f"EMPTY=\nPEM=\"{PEM}\"\nSECRET_KEY='{KEY}'\n",
    "heroku --json": json.dumps(VALUES, indent=2),
    "dokku config:show": f"=====> shop env vars\n{TABLE}",
    "dokku config:export": "".join(f"export {name}='{value}'\n" for name, value in VALUES.items()),
    "docker inspect": json.dumps([f"{name}={value}" for name, value in VALUES.items()]),
}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("form", FORMS)
def test_every_form_gives_the_same_values(form, newline, encoding):
    assert variables(FORMS[form].replace("\n", newline).encode(encoding), ".env")[0] == VALUES


def test_environment_of_a_process_arrives_unchanged():
    values = VALUES | {"ODD": " 'a' \\n ${B} # c\r\n"}
    assert variables(subprocess.check_output(["env", "-0"], env=values), "env") == (values, {})


def test_dokku_export_keeps_quotes_and_backslashes():
    text = b"export A='it'\\''s\n# two'\nexport B='c:\\\\d\\'\nexport C='${A} x'\n"
    assert variables(text, "env")[0] == {"A": "it's\n# two", "B": "c:\\\\d\\", "C": "${A} x"}


def test_table_warns_of_quotes_spaces_and_several_lines():
    values, warnings = variables(b'A: "abcdef"\nB: k3x9 \nC: x\nmore\nD: true\n', "table")
    assert values == {"A": '"abcdef"', "B": "k3x9", "C": "x\nmore", "D": "true"}
    assert list(warnings) == ["A", "B", "C"]


@pytest.mark.parametrize(
    ("content", "place"),
    [
        (b"A=1\n\nhunter2", "line 3"),
        (b'A=1\nB="hunter2\n', "line 2"),
        (b"A=1\nB=hunter2\xe9", "line 2"),
        (b'\nB="hunter2\\$"', "line 2"),
        (b"B=hunter2${HOME}", "line 1"),
        (b"A=hunter2 #1\nB=1\nC=hunter2$$", "(?s)line 1.*line 3"),
        (b'{"A": "hunter2",\n"B"}', "line 2"),
        (b'{"A": ["hunter2"]}', "A"),
        (b'{"A": "hunter2", "KEY": "$KEY"}', "KEY"),
        (b"KEY: ${KEY}", "KEY"),
        (b"A: 1\nLONGER: hunter2", "line 2"),
        (b"A: 1\nB=hunter2", "line 2"),
        (b"A=1\0hunter2\0", "entry 2"),
        (b"# nothing\n", "no variables"),
        pytest.param(b'{"A":' * 100_000, ".env", id="deep object"),
        pytest.param(b"[" * 100_000, ".env", id="deep list"),
        pytest.param(b'{"A": ' + b"1" * 5000 + b"}", "A", id="long number"),
        pytest.param(b"A=1\n" * 10_001, "10,000", id="many"),
        pytest.param(b"A=hunter2\n" + b"A=${A}${A}\n" * 60, "128 KiB", id="doubling"),
    ],
)
def test_ambiguous_input_is_refused_without_its_value(content, place):
    with pytest.raises(SettingsError, match=place) as refusal:
        variables(content, ".env")
    assert "hunter2" not in str(refusal.value)


@pytest.mark.parametrize(
    "value",
    [
        *("${{shared.SECRET_KEY}}", "{{ vault_key }}", "<%= ENV['KEY'] %>", "$(KEY)", "op://shop/django/key"),
        *("encrypted:" + "BDq/+9" * 20, "ENC[AES256_GCM,data:AA==,iv:AA==,tag:AA==,type:str]"),
    ],
)
def test_template_or_ciphertext_is_not_a_value(value):
    for text in (f"SECRET_KEY={value}", json.dumps({"SECRET_KEY": value})):
        with pytest.raises(SettingsError, match="SECRET_KEY"):
            variables(text.encode(), ".env")


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("RENDER_API_KEY", "rk_123"),
        ("DB_PASSWORD", "p"),
        ("REPORTS_URL", "postgres://u:p@h/d"),
        ("DATABASE_URL", "postgres://u:p@h/d"),
        ("SIGNUP", "true"),
    ],
)
def test_described_secret_outranks_guesses(name, value):
    assert decide({name: value}, {"secrets": [name]}, {}).secrets == {name: value}


def test_required_settings_stay_in_the_description_unless_they_are_credentials():
    plain = {"VAT_RATE": "0.25", "MAX_BYTES": "10485760", "RENDER_DPI": "300", "SENDER": "Shop <a@b.example>"}
    plain |= {"PASSWORD_MIN_LENGTH": "12", "RATES": '{"eur": 1}', "SEARCH_URL": "redis://search"}
    secret = {"SENTRY_DSN": "https://k@h/1", "MAIL": "smtp://u:p@h", "SMTP_PASS": "x", "DOOR_PIN": "1234"}
    secret |= {"STRIPE_SK": "sk_live_51Habcdefgh12345678", "SLACK_WEBHOOK_URL": "https://h/a"}
    plan = decide(plain | secret, {"environment": dict.fromkeys(plain | secret)}, {}, {*plain, *secret})
    assert (plan.plain, plan.secrets, plan.old_services) == (plain, secret, ["SEARCH_URL"])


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
    plan = decide(public | private | old | others, application, {"ALLOWED_HOSTS": "{{ hosts }}"})
    assert plan.overruled == ["DEBUG"]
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
    assert application["supplied_secrets"] == ["API_KEY", "NO"]
    assert application["environment"]["TZ"] == "UTC"
    assert re.findall("#.*", file.read_text()) == re.findall("#.*", before)
    assert not [path for path in project.rglob("*") if path.is_file() and b"hunter" in path.read_bytes()]
    monkeypatch.setenv("BULKHEAD_PROJECT", str(project))
    stored = inventory.load_environment("production").variables["application_secrets"]
    assert stored["DJANGO_SECRET_KEY"] == "hunter2 {{ x"
    assert "API_KEY" in bulkhead("settings")
