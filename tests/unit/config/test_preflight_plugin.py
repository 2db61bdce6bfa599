"""Preflight as an operator runs it: ansible-playbook on the project's own playbooks and inventories.

The strategies are spread over the tests, because each run costs seconds.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from jinja2.nativetypes import NativeEnvironment

from bulkhead.config import secrets
from bulkhead.config.vault import encrypted
from bulkhead.errors import SettingsError
from bulkhead.operations.skeleton import playbooks

pytestmark = pytest.mark.real_programs
ROOT = Path(__file__).resolve().parents[3]
APPLICATION = ROOT / "inventories/shared/group_vars/all/application.yml"


def preflight(*inventories: str | Path, strategy: str = "mitogen_linear") -> subprocess.CompletedProcess[str]:
    environment = {
        **os.environ,
        "ANSIBLE_INVENTORY": ",".join(["inventories/shared", *map(str, inventories)]),
        "ANSIBLE_STRATEGY": strategy,
        "ANSIBLE_NOCOLOR": "1",
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    }
    return subprocess.run(
        ["ansible-playbook", "playbooks/preflight.yml", "--check"],
        cwd=ROOT,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
        timeout=120,
    )


@pytest.fixture(scope="module")
def state(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The secrets, which `make up` adds to the lab's inventory and an operator adds to production's."""
    path = tmp_path_factory.mktemp("state")
    names = yaml.safe_load(APPLICATION.read_text(encoding="utf-8"))["application"]["secrets"]
    secrets.write(path / "group_vars/all/secrets.yml", secrets.complete({}, "trial", names), vault=False)
    (path / "hosts.yml").write_text("all: {}\n")
    return path


@pytest.mark.parametrize("sources", [["lab"], ["lab", "lab-volumes"], ["production"]], ids="+".join)
def test_shipped_inventories_are_valid(sources: list[str], state: Path) -> None:
    process = preflight(*(f"inventories/{source}" for source in sources), state, strategy="linear")
    assert process.returncode == 0, process.stdout + process.stderr


def test_all_problems_are_shown_with_file_and_line_and_no_traceback(state: Path, tmp_path: Path) -> None:
    broken = tmp_path / "broken"
    (broken / "group_vars/all").mkdir(parents=True)
    (broken / "hosts.yml").write_text("all: {}\n")
    (broken / "group_vars/all/broken.yml").write_text(
        "---\n"
        "virtual_addresses:\n"
        "  - {name: public1, address: 203.0.113.5, kind: public, owner: lb1}\n"
        "  - {name: internal, address: 198.18.0.103, kind: internal, owner: lb1}\n"
        "base_journal_days: many\n"
        'haproxy_stats_password: "{{ nowhere }}"\n'
    )
    process = preflight("inventories/lab", state, broken)
    output = process.stdout + process.stderr
    assert process.returncode != 0
    lines = [line for line in process.stdout.splitlines() if line.startswith("- ")]
    assert len(lines) == 3, output
    file = broken / "group_vars/all/broken.yml"
    assert any(
        line.startswith(
            f"- virtual_addresses.0.address ({file}:3): the virtual IP 203.0.113.5 (public1) is outside"
        )
        for line in lines
    )
    assert any(
        line.startswith(f"- base_journal_days ({file}:5): must be an integer, not 'many' (role base on ")
        for line in lines
    )
    assert any(
        line.startswith("- haproxy_stats_password on ") and "'nowhere' is undefined" in line for line in lines
    )
    assert "3 problems in the inventory, listed above. No host was changed." in output
    assert "Traceback" not in output


def test_check_reports_the_problems_of_the_playbook(
    state: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    variables = 'base_journal_days: many\nhaproxy_stats_password: "{{ nowhere }}"\nfirewall_enable: true\n'
    expected = lines_for(state, tmp_path, variables)
    monkeypatch.setenv(
        "ANSIBLE_INVENTORY", f"inventories/shared,inventories/production,{state},{tmp_path}/own"
    )
    with pytest.raises(SettingsError, match="3 problems"):
        playbooks.check()
    assert capsys.readouterr().out.splitlines() == expected
    (tmp_path / "own/group_vars/all/own.yml").unlink()
    playbooks.check()


def lines_for(state: Path, directory: Path, variables: str, hosts: str = "all: {}\n") -> list[str]:
    """Preflight's messages for an inventory with these extra hosts and these variables for all hosts."""
    (directory / "own/group_vars/all").mkdir(parents=True)
    (directory / "own/hosts.yml").write_text(hosts)
    (directory / "own/group_vars/all/own.yml").write_text(variables)
    process = preflight("inventories/production", state, directory / "own")
    assert "hunter2" not in process.stdout + process.stderr
    assert "Traceback" not in process.stdout + process.stderr
    lines = [line for line in process.stdout.splitlines() if line.startswith("- ")]
    assert (process.returncode == 0) == (lines == []), process.stdout
    return lines


def test_localhost_is_not_a_cluster_host(state: Path, tmp_path: Path) -> None:
    hosts = "controllers: {hosts: {localhost: {ansible_connection: local}}}\n"
    assert lines_for(state, tmp_path, "{}\n", hosts) == []
    defaults = yaml.safe_load((ROOT / "roles/base/defaults/main.yml").read_text(encoding="utf-8"))
    template = NativeEnvironment().from_string(defaults["base_hosts"])
    assert template.render(groups={"all": ["localhost", "lb2", "lb1"]}) == ["lb2", "lb1"]


def test_the_smallest_application_may_have_idle_workers_and_brokers(state: Path, tmp_path: Path) -> None:
    """As after the first change of the example: its other hosts are still there."""
    smallest = "application: {name: shop, source: ../shop, wsgi: 'shop.wsgi:application'}\n"
    assert lines_for(state, tmp_path, smallest) == []


def test_secret_that_looks_like_a_template_is_reported_but_not_shown(state: Path, tmp_path: Path) -> None:
    (line,) = lines_for(state, tmp_path, "postgres_application_password: 'x{#hunter2'\n")
    assert line.startswith("- postgres_application_password on ")
    assert line.endswith("as `!unsafe 'text'`.")


def test_a_setting_that_no_service_could_read_is_named(state: Path, tmp_path: Path) -> None:
    variables = 'application_environment: {GOOD: "ü # \\"{", MAIL_PASSWORD: "hunter2\\0"}\n'
    (line,) = lines_for(state, tmp_path, variables)
    assert line.startswith("- the application's setting MAIL_PASSWORD: ")


def test_vault_and_unsafe_values_are_accepted(
    state: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "password").write_text("correct horse")
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", str(tmp_path / "password"))
    value = encrypted(["hunter2 {{ ü"])[0].replace("\n", "\n    ")
    variables = f"etcd_root_password: !vault |\n    {value}\npatroni_rest_password: !unsafe 'hunter2{{{{ #'\n"
    assert lines_for(state, tmp_path, variables) == []
    monkeypatch.delenv("ANSIBLE_VAULT_PASSWORD_FILE")
    (line,) = lines_for(state, tmp_path / "again", variables)
    assert "etcd_root_password" in line
    assert "cannot be decrypted" in line
    assert "ANSIBLE_VAULT_PASSWORD_FILE" in line


def test_missing_secrets_are_one_line_with_the_command_that_generates_them() -> None:
    process = preflight("inventories/lab")
    lines = [line for line in process.stdout.splitlines() if line.startswith("- ")]
    assert len(lines) == 1, process.stdout
    assert lines[0].startswith("- group_vars/all/secrets.yml: these secrets have no value: pki_ca_key, ")
    assert "`bulkhead lab.up`" in lines[0]
    assert "bulkhead secrets" in lines[0]
