"""Duplicate keys and misspelled names in an inventory."""

import pytest

from bulkhead.config import project_file
from bulkhead.preflight.obsolete import obsolete
from bulkhead.preflight.removed_variables import REMOVED_VARIABLES
from bulkhead.preflight.typos import defined_in, typos


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        (
            "all.yml",
            "firewall_enable: true\napplication_enviroment: {}",
            ["firewall_enable", "application_enviroment"],
        ),
        ("all.yml", "application_environment: {}\napplication_environment: {}", ["application_environment"]),
        ("all.yml", "\ufeffvolumes:\r\n- {id: a, id: b}\r\n", ["id"]),
        (
            "hosts.yml",
            "all: {hosts: {a: {ansible_usr: x}, b: {ansible_user:debian}}}",
            ["ansible_usr", "ansible_user"],
        ),
        ("hosts.yml", "all: {children: {worker: {hosts: {workers1: {}}}, rack1: {}}}", ["worker"]),
        ("all.yml", 'public_name: a\npublic_names: ["{{ public_name }}"]\nteam: !unsafe x', []),
        ("hosts.yml", "all: {vars: {ansible_ssh_user: a, ansible_private_key_file: b}}", []),
        ("secrets.yml", "$ANSIBLE_VAULT;1.1;AES256\n6162\n", []),
    ],
)
def test_typos_are_found(tmp_path, name, text, expected):
    (tmp_path / name).write_text(text)
    assert [problem.value for problem in typos([tmp_path / name], ())] == expected


@pytest.mark.parametrize(
    ("line", "is_obsolete"),
    [
        *((f"{name}: 1", True) for name in sorted(REMOVED_VARIABLES)),
        ('rabbitmq_version: ""', True),
        ("rabbitmq_version: null", True),
        ('rabbitmq_version: "4.2"', False),
        ("firewall_enabled: true", False),
    ],
)
def test_removed_switch_is_a_warning_and_no_typo(tmp_path, monkeypatch, line, is_obsolete):
    monkeypatch.setattr(project_file, "project", lambda: tmp_path)
    (file := tmp_path / "all.yml").write_text(line)
    assert (len(list(obsolete([file]))), list(typos([file], ()))) == (is_obsolete, [])


def test_removed_variables_have_no_default():
    defined = defined_in("roles/*/defaults/*.yml") | defined_in("inventories/shared/group_vars/*/*.yml")
    assert not defined & REMOVED_VARIABLES


def test_obsolete_lines_are_named_with_their_place(tmp_path, monkeypatch):
    monkeypatch.setattr(project_file, "project", lambda: tmp_path)
    (tmp_path / "bulkhead.toml").write_text("strict = true")
    file = tmp_path / "application.yml"
    checks = "{strict: true, version: 3, waive: [mail, unconfirmed_tasks]}"
    file.write_text(f"application:\n  checks: {checks}\nown: {{checks: {{version: 1}}}}")
    assert [(problem.where, problem.value) for problem in obsolete([file])] == [
        ("bulkhead.toml", "strict"),
        (f"{file}:2", "checks.strict"),
        (f"{file}:2", "checks.version"),
        (f"{file}:2", "the waiver unconfirmed_tasks"),
    ]
