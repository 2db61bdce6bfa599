"""Ansible reads and evaluates the inventory in the command's own process."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from bulkhead.config import vault
from bulkhead.config.inventory import load, load_environment
from bulkhead.config.places import FILES
from bulkhead.errors import FailedError, SettingsError
from tests.sources import write

HOSTS = """
all:
  vars: {environment_name: live, application: {name: shop}}
  hosts: {web1: {node_address: 192.0.2.1}, web2: {node_address: 192.0.2.2}}
"""
VARIABLES = "group_vars/all/own.yml"


@pytest.fixture
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The directory of a project's selected environment."""
    write(tmp_path, {"inventories/live/hosts.yml": HOSTS, ".vault-password": "correct horse"})
    monkeypatch.setenv("BULKHEAD_PROJECT", str(tmp_path))
    monkeypatch.setenv("ANSIBLE_INVENTORY", "inventories/live")
    monkeypatch.delenv("ANSIBLE_VAULT_PASSWORD_FILE", raising=False)
    return tmp_path / "inventories/live"


def inline(text: str) -> str:
    return "!vault |\n  " + vault.encrypted([text])[0].replace("\n", "\n  ")


def script(file: Path, command: str) -> str:
    file.write_text(f"#!/bin/sh\n{command}\n")
    file.chmod(0o700)
    return str(file)


def test_second_load_sees_new_files_and_first_keeps_its_values(live: Path) -> None:
    write(
        live, {VARIABLES: "servers: \"{{ groups.all | node_servers(hostvars) | map(attribute='address') }}\""}
    )
    before = load()
    assert before.evaluated(["web1"], ["servers"]) == {"web1": {"servers": ["192.0.2.1", "192.0.2.2"]}}
    write(live, {"host_vars/web2.yml": "node_address: 192.0.2.9", "group_vars/all/new.yml": "new: 1"})
    after = load()
    assert after.variables["new"] == 1
    assert after.evaluated(["web1"], ["servers"]) == {"web1": {"servers": ["192.0.2.1", "192.0.2.9"]}}
    assert before.evaluated(["web1"], ["servers"]) == {"web1": {"servers": ["192.0.2.1", "192.0.2.2"]}}


def test_two_environments_keep_their_own_values(live: Path) -> None:
    for name in ("live", "staging"):
        variables = f"word: '{{{{ secret }}}}!'\nsecret: {inline(name)}"
        write(live.with_name(name), {"hosts.yml": HOSTS, VARIABLES: variables})
    inventories = [load(), load_environment("staging")]
    assert [own.evaluated(["web1"], ["word"])["web1"]["word"] for own in inventories] == ["live!", "staging!"]


def test_values_have_the_types_of_json_and_sorted_keys(live: Path) -> None:
    write(live, {VARIABLES: "own: {z: 2020-01-02, 7: [1.5, true, null], a: 3}"})
    assert json.dumps(load().variables["own"]) == '{"7": [1.5, true, null], "a": 3, "z": "2020-01-02"}'


def test_process_is_left_as_it_was(live: Path, capfd: pytest.CaptureFixture[str]) -> None:
    write(live, {VARIABLES: "twice: hunter2\ntwice: hunter2"})  # Ansible's warning quotes the line
    before = dict(os.environ), Path.cwd()
    load().evaluated(["web1"], ["twice"])
    assert (dict(os.environ), Path.cwd()) == before
    assert capfd.readouterr() == ("", "")


def test_dynamic_source_runs_in_the_project(live: Path) -> None:
    script(live / "more.sh", "cat dynamic.json")
    write(live.parents[1], {"dynamic.json": '{"workers": ["worker1"], "_meta": {"hostvars": {}}}'})
    assert [host.name for host in load().hosts("workers")] == ["worker1"]


def test_password_program_runs_once(live: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(live, {VARIABLES: f"one: {inline('1')}", "group_vars/all/two.yml": vault.encrypted(["two: 2"])[0]})
    program = script(live.parent / "password", "echo run >> runs; cat .vault-password")
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", program)
    assert load().evaluated(["web1"], ["one", "two"]) == {"web1": {"one": "1", "two": 2}}
    assert (live.parents[1] / "runs").read_text() == "run\n"


def test_missing_password_is_asked_for_once(live: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(live, {VARIABLES: f"one: {inline('1')}\ntwo: {inline('2')}"})
    (live.parents[1] / ".vault-password").unlink()
    answers = iter(["correct horse"])
    monkeypatch.setattr("getpass.getpass", lambda *_, **__: next(answers))
    assert load().evaluated(["web1"], ["one", "two"]) == {"web1": {"one": "1", "two": "2"}}


@pytest.mark.parametrize("password", ["wrong", ""])
def test_wrong_password_is_named(live: Path, password: str) -> None:
    (text,) = vault.encrypted(["secret: hunter2"])
    write(live, {VARIABLES: text})
    write(live.parents[1], {".vault-password": password})
    with pytest.raises(SettingsError, match="ANSIBLE_VAULT_PASSWORD_FILE"):
        load()
    with pytest.raises(FailedError, match="ANSIBLE_VAULT_PASSWORD_FILE"):
        vault.decrypted([text])


@pytest.mark.parametrize("template", ["hunter2{{ nowhere }}", "hunter2{{", "{{ 'hunter2' | nothing }}"])
def test_failed_template_names_its_host_but_not_its_text(live: Path, template: str) -> None:
    write(live, {VARIABLES: "own: fine", "host_vars/web2.yml": f"own: {json.dumps(template)}"})
    with pytest.raises(SettingsError, match="own cannot be evaluated for web2") as caught:
        load().evaluated(["web1", "web2"], ["own"])
    assert "hunter2" not in str(caught.value)


@pytest.mark.parametrize(("source", "hint"), [("missing", "ANSIBLE_INVENTORY"), (".lab/inventory", "lab.up")])
def test_missing_source_is_an_error(
    live: Path, monkeypatch: pytest.MonkeyPatch, source: str, hint: str
) -> None:
    monkeypatch.setenv("ANSIBLE_INVENTORY", f"{live},{source}")
    with pytest.raises(SettingsError, match=hint):
        load()


def python(code: str, **variables: str) -> str:
    """The output of a new process, which has no settings of Ansible but the inventory."""
    environment = {name: value for name, value in os.environ.items() if name != "ANSIBLE_CONFIG"}
    environment |= {"PYTHONPATH": str(FILES), **variables}
    command = [sys.executable, "-c", code]
    return subprocess.run(command, cwd="/", env=environment, capture_output=True, check=True).stdout.decode()


@pytest.mark.real_programs
def test_no_command_imports_ansible_before_it_is_configured() -> None:
    code = """
import importlib, pkgutil, sys
for package in map(importlib.import_module, ("bulkhead.cli", "bulkhead.projects", "bulkhead.operations")):
    for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
        importlib.import_module(module.name)
print("ansible" in sys.modules)
"""
    assert python(code) == "False\n"


@pytest.mark.real_programs
def test_ascii_locale_and_nonblocking_output_are_accepted(live: Path) -> None:
    (live / "group_vars").mkdir()
    (live / "group_vars/all.yml").write_text("own: \"é{{ 'x' | footprint('suffix') }}\"", encoding="utf-8")
    code = """
import os, sys
from bulkhead.config.inventory import load
os.set_blocking(1, False)
errors = sys.stdout.errors
print(ascii(load().evaluated(["web1"], ["own"])["web1"]["own"][0]), sys.stdout.errors == errors)
"""
    assert python(code, LC_ALL="C", PYTHONUTF8="0") == "'\\xe9' True\n"
