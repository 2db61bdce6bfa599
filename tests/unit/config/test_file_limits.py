"""A file that is too deep, too large or mistyped gives an error that names it."""

import pytest

from bulkhead.config import alert_rules, project_file, secrets_file
from bulkhead.errors import SettingsError
from tests.unit.config.real_project import SHARED

TEXTS = {
    "brackets": "a: " + "[\n" * 100_000 + "]" * 100_000,
    "unclosed": "a: " + "{a: " * 3000,
    "indentation": "".join(f"{' ' * depth}a:\n" for depth in range(1000)),
    "own alias": "a: &a [*a]",
    "chained aliases": "a0: &a0 [1]\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}]\n" for n in range(1000)),
    "doubled aliases": "a0: &a0 [1]\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(40)),
    "huge": "# padding\n" * 1_100_000,
    "date": "a: 2024-13-45",
}


@pytest.mark.real_programs
@pytest.mark.parametrize("kind", TEXTS)
@pytest.mark.parametrize("command", ["check", "settings"])
@pytest.mark.parametrize(
    "file", [SHARED, "inventories/production/hosts.yml", "inventories/production/host_vars/app1.json"]
)
def test_inventory_file_is_named(project, capsys, file, command, kind):
    project.write(file, TEXTS[kind])
    project.run(command, code=2)
    assert file in capsys.readouterr().err


@pytest.mark.parametrize("kind", TEXTS)
def test_rule_file_is_named(tmp_path, kind):
    (tmp_path / "rules.yml").write_text(TEXTS[kind])
    with pytest.raises(alert_rules.RuleFileError, match=r"rules\.yml"):
        alert_rules.custom_groups([str(tmp_path / "rules.yml")])


@pytest.mark.parametrize("text", ["a = " + "[" * 5000, TEXTS["huge"]], ids=len)
def test_project_file_is_named(tmp_path, monkeypatch, text):
    monkeypatch.setenv("BULKHEAD_PROJECT", str(tmp_path))
    (tmp_path / project_file.NAME).write_text(text)
    with pytest.raises(SettingsError, match=project_file.NAME):
        project_file.read()


@pytest.mark.parametrize(
    "text",
    ["names: [shop.example.org, *.shop.example.org]", "names: *.example.org", "names: [*]", "a: *hunter2"],
)
def test_unquoted_star_gets_a_hint(tmp_path, text):
    (tmp_path / "all.yml").write_text(f"---\n{text}\n")
    with pytest.raises(SettingsError, match="line 2") as refusal:
        secrets_file.check(tmp_path / "all.yml")
    assert "'*" in refusal.value.hint
    assert "hunter2" not in str(refusal.value)
