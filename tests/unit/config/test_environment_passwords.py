"""An environment with a vault password of its own, in a project with real vaults. No host is contacted."""

import os
import shutil
import subprocess
from unittest import mock

import pytest
from ansible.errors import AnsibleError
from ansible.parsing.vault import VaultLib, VaultSecret

from bulkhead.config import inventory, places, secrets
from bulkhead.errors import FailedError, SettingsError
from bulkhead.projects import rekey
from bulkhead.projects.files import SECRETS, create

pytestmark = pytest.mark.real_programs
OWN = "inventories/production/.vault-password"


@pytest.fixture
def project(tmp_path):
    kept = {name: value for name, value in os.environ.items() if not name.startswith("ANSIBLE_VAULT")}
    with mock.patch.dict(os.environ, kept, clear=True, BULKHEAD_PROJECT=str(tmp_path)):
        create(str(tmp_path))
        shutil.copytree(tmp_path / "inventories/production", tmp_path / "inventories/staging")
        os.environ["ANSIBLE_INVENTORY"] = places.ansible_inventory("production")
        for name in ("production", "staging", "shared"):
            write(name)
        yield tmp_path


def write(name):
    secrets.write(places.project() / "inventories" / name / SECRETS, {f"of_{name}": "hunter2"}, vault=True)


def opened_by(password):
    vault = VaultLib([("default", VaultSecret((places.project() / password).read_bytes().strip()))])
    names = set()
    for file in places.project().glob(f"inventories/*/{SECRETS}"):
        try:
            vault.decrypt(file.read_bytes())
        except AnsibleError:
            continue
        names.add(file.parents[2].name)
    return names


def test_each_file_keeps_the_password_of_its_environment(project):
    rekey.operate("production")
    shutil.copytree(project / "inventories/staging", project / "inventories/new")
    for name in ("production", "staging", "new"):  # whichever environment is selected
        write(name)
    for environment in ("", "production"):
        rekey.operate(environment)
        assert (opened_by(OWN), opened_by(".vault-password")) == (
            {"production"},
            {"staging", "shared", "new"},
        )
    assert not opened_by(".ansible/old-vault-password-production")
    for name in ("production", "staging"):  # as db.copy does
        variables = inventory.load_environment(name).variables
        assert (variables[f"of_{name}"], variables["of_shared"]) == ("hunter2", "hunter2")


def test_operator_without_the_password_works_on_other_environments(project):
    rekey.operate("production")
    (project / OWN).unlink()
    rekey.operate()
    assert inventory.load_environment("staging").variables["of_staging"] == "hunter2"
    for command in (inventory.load, lambda: rekey.operate("production")):
        with pytest.raises(SettingsError):
            command()
    (project / "inventories/production" / SECRETS).unlink()
    with pytest.raises(FailedError, match=OWN):
        write("production")


def test_ci_saves_the_environments_password_as_the_projects(project):
    (project / "inventories/shared" / SECRETS).unlink()
    rekey.operate("production")
    (project / OWN).replace(project / ".vault-password")
    assert inventory.load().variables["of_production"] == "hunter2"


def test_ansible_gets_the_passwords_and_git_does_not(project):
    (project / ".gitignore").write_text("/.vault-password\n/.ansible/\n")  # of an older project
    rekey.operate("production")
    listing = subprocess.check_output(["ansible-inventory", "--list"], env=places.ansible_environment())
    assert b"of_production" in listing
    assert b"of_shared" in listing
    subprocess.run(["git", "init", "--quiet", project], check=True)
    untracked = subprocess.check_output(["git", "ls-files", "--others", "--exclude-standard"], cwd=project)
    assert b"vault-password" not in untracked
    assert (project / OWN).stat().st_mode & 0o777 == 0o600


def test_interrupted_rekey_continues_before_any_other(project, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("pathlib.Path.chmod", mock.Mock(side_effect=OSError))
        with pytest.raises(FailedError):
            rekey.operate("production")
    for command in (inventory.load, rekey.operate):
        with pytest.raises(SettingsError, match=r"secrets\.rekey production"):
            command()
    rekey.operate("production")
    assert opened_by(OWN) == {"production"}


@pytest.mark.parametrize("name", ["shared", "prod", ".."])
def test_unknown_environment_is_rejected(project, name):
    with pytest.raises(SettingsError):
        rekey.operate(name)
