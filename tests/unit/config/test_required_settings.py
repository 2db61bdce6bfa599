"""A required setting has no value until the operator gives one. No host is contacted."""

import re
import shutil
from unittest.mock import Mock

import pytest
import yaml

from bulkhead.config import inventory
from bulkhead.errors import SettingsError
from bulkhead.projects.inspection.describe import describe
from bulkhead.projects.inspection.text import text_of
from tests.unit.config.real_project import DESCRIPTION, SHARED
from tests.unit.config.test_inspection import STARTED, write

UNSET = "    VAT_RATE: null  # required\n    SENTRY_DSN:\n"
INVENTED = """\
    VAT_RATE: '0'  # the settings need a value
    REQUIRE_2FA: 'False'  # the settings need a value
    SENTRY_DSN: ''  # the settings need a value
    EDITED: '7'  # the settings need a value
    CHOSEN: '0'
"""


def inspected(directory, statement):
    root = write(directory, {"shop/settings.py": f"{STARTED}{statement}\n"})
    return yaml.safe_load(text_of(describe(root, None, "shop"), "../shop"))


def describe_with(cluster, settings):
    cluster.write(SHARED, DESCRIPTION.replace("  secrets:", f"{settings}  secrets:"))


def run_import(cluster, text):
    cluster.write("old.env", text)
    cluster.run("settings.import", str(cluster.root / "old.env"), "--yes")


@pytest.mark.parametrize(
    ("statement", "name"),
    [
        ('VAT_RATE = env.float("VAT_RATE")', "VAT_RATE"),
        ('REQUIRE_2FA = env.bool("REQUIRE_2FA")', "REQUIRE_2FA"),
        ('RATES = env.json("RATES")', "RATES"),
        ('SENDER = os.environ["SENDER"]', "SENDER"),
        ('TOKEN_DAYS = env.int("TOKEN_DAYS")', "TOKEN_DAYS"),
        ('TOKEN_DAYS = int(os.getenv("TOKEN_DAYS"))', "TOKEN_DAYS"),
        ('ADMINS = os.environ.get("ADMINS").split(",")', "ADMINS"),
        ('KAFKA = env.list("KAFKA_HOSTS")', "KAFKA_HOSTS"),
        ('MQTT = env("MQTT_BROKER_URL")', "MQTT_BROKER_URL"),
        ('MQTT = env("BROKER_URL")', "BROKER_URL"),
        ('SEARCH = env("DATABASE_SERVER")', "DATABASE_SERVER"),
        ('LEGACY = env("LEGACY_DB_HOST")', "LEGACY_DB_HOST"),
        ('DEBUG = os.environ["TIER"] == "dev"', "TIER"),
    ],
)
def test_inspection_invents_no_value(tmp_path, statement, name):
    assert inspected(tmp_path, statement)["application"]["environment"][name] is None


@pytest.mark.parametrize(
    "value", ['int(os.getenv("A", 1))', 'int(os.getenv("A") or 1)', 'os.getenv("A") and int(os.getenv("A"))']
)
def test_variable_with_a_fallback_is_not_required(tmp_path, value):
    assert "A" not in inspected(tmp_path, f"A = {value}")["application"]["environment"]


@pytest.mark.parametrize(
    ("databases", "aliases", "required"),
    [
        ('{"default": {"HOST": env("DATABASE_SERVER")}}', {"DATABASE_SERVER": "DATABASE_HOST"}, []),
        (
            '{"crm": env.db("CRM_URL"), "default": env.db("MAIN_URL")}',
            {"MAIN_URL": "DATABASE_URL"},
            ["CRM_URL"],
        ),
        ('{"default": env.db()}\nDATABASES["crm"] = env.db("CRM_URL")', {}, ["CRM_URL"]),
        ('{"default": env.db(), "old": {"HOST": env("DB_HOST")}}', {}, ["DB_HOST"]),
        (
            '{"default": {"USER": env("LOGIN")}}\n'
            'DATABASES["b"] = {**DATABASES["default"], "HOST": env("B")}',
            {"LOGIN": "DATABASE_USER"},
            ["B"],
        ),
    ],
)
def test_only_the_default_database_is_connected(tmp_path, databases, aliases, required):
    application = inspected(tmp_path, f"DATABASES = {databases}")["application"]
    assert application.get("aliases", {}) == aliases
    assert [name for name, value in application["environment"].items() if value is None] == required


@pytest.mark.parametrize(
    ("name", "default", "is_set"),
    [
        ("OLLAMA_BASE_URL", "http://localhost:11434", False),
        ("SHOP_BASE_URL", "http://localhost:8000", True),
        ("PAYPAL_MODE", "sandbox", False),
        ("PLAID_ENV", "development", False),
        ("DJANGO_ENV", "development", True),
        ("APP_ENV", "dev", True),
    ],
)
def test_variable_of_another_service_keeps_its_default(tmp_path, name, default, is_set):
    description = inspected(tmp_path, f'VALUE = os.getenv("{name}", "{default}")')
    assert (
        name in description["application"]["environment"] | description["application_environment"]
    ) is is_set


def test_key_of_another_service_is_never_generated(tmp_path):
    own, issued = (
        ["FIELD_ENCRYPTION_KEY", "SHOP_JWT_SECRET"],
        ["SUPABASE_JWT_SECRET", "PAYPAL_ENCRYPTION_KEY"],
    )
    statements = "".join(f'{name} = env("{name}")\n' for name in own + issued)
    application = inspected(tmp_path, statements)["application"]
    assert (application["secrets"], application["supplied_secrets"]) == (
        ["SECRET_KEY", *own, *issued],
        issued,
    )


@pytest.mark.real_programs
def test_check_and_deploy_name_all_missing_values(project, capsys):
    describe_with(project, UNSET)
    project.write("inventories/production/group_vars/all/secrets.yml", "application_secrets: {}\n")
    for command in ("check", "settings"):
        project.run(command, code=2)
        output = "".join(capsys.readouterr())
        assert all(name in output for name in ("VAT_RATE", "SENTRY_DSN", "MAILER"))
    with pytest.raises(SettingsError, match="SENTRY_DSN, VAT_RATE, MAILER"):
        inventory.load().checked_application()  # the first step of a deploy


@pytest.mark.real_programs
def test_missing_secret_is_named(project, capsys):
    project.write("inventories/production/group_vars/all/secrets.yml", "application_secrets: {}\n")
    project.run("settings", code=2)
    assert "MAILER" in capsys.readouterr().err


@pytest.mark.real_programs
def test_each_environment_can_supply_its_own_value(project):
    describe_with(project, UNSET)
    shutil.copytree(project.root / "inventories/production", project.root / "inventories/staging")
    project.run("settings.set", "VAT_RATE=0.25", "SENTRY_DSN=")
    assert project.deployed()["values"].items() >= {"VAT_RATE": "0.25", "SENTRY_DSN": ""}.items()
    assert inventory.load().checked_application().environment == {"TZ": "UTC"}
    assert inventory.load_environment("staging").unset_settings == ["SENTRY_DSN", "VAT_RATE"]
    project.run("settings.unset", "VAT_RATE", code=2)


@pytest.mark.real_programs
@pytest.mark.parametrize("settings", [UNSET, INVENTED])
def test_import_replaces_placeholders(project, settings):
    describe_with(project, settings)
    run_import(project, "VAT_RATE=0.25\nREQUIRE_2FA=True\nSENTRY_DSN=https://k@h/1\n")
    deployed = project.deployed()
    assert deployed["values"].items() >= {"VAT_RATE": "0.25", "REQUIRE_2FA": "True"}.items()
    assert deployed["secrets"]["SENTRY_DSN"] == "https://k@h/1"
    assert "SENTRY_DSN" not in deployed["values"]


@pytest.mark.real_programs
def test_import_keeps_chosen_values_and_warns(project, capsys):
    describe_with(project, INVENTED)
    run_import(project, "VAT_RATE=0\n")
    run_import(project, "VAT_RATE=1\nEDITED=1\nCHOSEN=1\n")
    assert project.deployed()["values"].items() >= {"VAT_RATE": "0", "EDITED": "7", "CHOSEN": "0"}.items()
    assert "Warning: VAT_RATE, EDITED, CHOSEN" in capsys.readouterr().out


@pytest.mark.real_programs
def test_import_warns_of_a_key_that_stays_generated(project, capsys):
    run_import(project, "API_KEY=k\n")
    run_import(project, "SIGNUP=true\n")
    assert re.findall(r"Warning: (.*?):", capsys.readouterr().out) == ["MAILER", "MAILER"]


@pytest.mark.real_programs
def test_import_edits_files_with_cr_line_ends(project):
    project.write(SHARED, DESCRIPTION.replace("\n", "\r"))
    project.write(
        "inventories/production/group_vars/all/secrets.yml", "application_secrets:\r  MAILER: x\rz: 1\r"
    )
    run_import(project, "SIGNUP=true\nAPI_KEY=k\n")
    deployed = project.deployed()
    assert (deployed["values"]["SIGNUP"], deployed["secrets"]) == ("true", {"MAILER": "x", "API_KEY": "k"})


@pytest.mark.real_programs
def test_import_parses_the_description_a_fixed_number_of_times(project, monkeypatch):
    compose = Mock(wraps=yaml.compose)
    monkeypatch.setattr(yaml, "compose", compose)
    run_import(project, "".join(f"F_{number}=true\nK_{number}=value-{number}\n" for number in range(1000)))
    assert compose.call_count < 50
    deployed = project.deployed()
    assert (deployed["values"]["F_999"], deployed["secrets"]["K_999"]) == ("true", "value-999")
