"""A new vault password and a new CA, also after an interruption."""

import json
import textwrap
from types import SimpleNamespace

import pytest
from ansible.parsing.vault import VaultLib, VaultSecret

from bulkhead.config import secrets
from bulkhead.config.command_line import WITHOUT_APP
from bulkhead.errors import FailedError, SettingsError
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.projects import authority, rekey


def vault(password):
    return VaultLib([("default", VaultSecret(password.strip().encode()))])


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.setenv("BULKHEAD_PROJECT", str(tmp_path))
    monkeypatch.delenv("ANSIBLE_VAULT_PASSWORD_FILE", raising=False)
    (tmp_path / "inventories").mkdir()
    (tmp_path / ".vault-password").write_text("old\n")
    text = vault("old").encrypt("secret").decode()
    (tmp_path / "inventories/a.yml").write_text(text)
    values = f"block: !vault |\n{textwrap.indent(text, '  ')}face: !vault {json.dumps(text)}\n"
    (tmp_path / "inventories/b.yml").write_text(values, newline="\r\n")
    return tmp_path


def test_interrupted_rekey_continues(project, monkeypatch):
    write = rekey.replace_private
    with monkeypatch.context() as patch:
        patch.setattr(
            rekey, "replace_private", lambda file, text: write(file / "x" if file.stem == "b" else file, text)
        )
        with pytest.raises(FailedError):
            rekey.operate()
    with pytest.raises(FailedError) as raised:
        secrets.read(project / "inventories/a.yml")
    assert raised.value.hint.endswith("bulkhead secrets.rekey")
    rekey.operate()
    assert (password := (project / ".vault-password").read_text()) != "old\n"
    texts = [
        (project / "inventories/a.yml").read_text(),
        *secrets.read(project / "inventories/b.yml").values(),
    ]
    assert [vault(password).decrypt(str(text)) for text in texts] == [b"secret"] * 3


def test_file_with_another_password_changes_nothing(project):
    (project / "inventories/c.yml").write_bytes(vault("other").encrypt("secret"))
    with pytest.raises(SettingsError, match=r"c\.yml"):
        rekey.operate()
    assert vault("old").decrypt((project / "inventories/a.yml").read_text()) == b"secret"


def test_rekey_covers_the_project_and_keeps_the_old_password(project):
    passwords = {"certs/.site.key": "old", "certs/other.key": "other", "copy/site.key": "old"}
    for name, password in passwords.items():
        (project / name).parent.mkdir(exist_ok=True)
        (project / name).write_bytes(vault(password).encrypt("secret"))
        (project / name).chmod(0o750)
    (project / "copy/.vault-password").write_text("old")
    (project / "loop").symlink_to("loop")
    rekey.operate()
    passwords["certs/.site.key"] = (project / ".vault-password").read_text()
    for name, password in passwords.items():
        assert vault(password).decrypt((project / name).read_text()) == b"secret"
        assert (project / name).stat().st_mode & 0o777 == 0o750
    old = project / ".ansible/old-vault-password"
    assert (old.read_text(), old.stat().st_mode & 0o777) == ("old\n", 0o600)


@pytest.mark.parametrize("fault", ["converge", "reload"])
@pytest.mark.parametrize("failing", [1, 2])
def test_stage_of_a_new_ca_is_repeated_until_it_succeeds(tmp_path, monkeypatch, failing, fault):
    secrets.write(file := tmp_path / "secrets.yml", secrets.complete({}, "shop", []), vault=False)
    monkeypatch.setattr(authority, "secrets_path", lambda: (file, True))
    old, applied = secrets.read(file)[authority.CERTIFICATE], []

    def converge():
        values = secrets.read(file)
        applied.append((values[authority.CERTIFICATE], values[authority.SECOND_CERTIFICATE]))
        if len(applied) == failing and fault == "converge":
            raise FailedError("A host is down.")

    def find_previous(*_):
        return SimpleNamespace(stdout="ca.crt.previous" if len(applied) == failing else "")

    monkeypatch.setattr(authority.Connections, "run", find_previous)

    def replace():
        inventory = SimpleNamespace(
            command_line=WITHOUT_APP,
            variables=secrets.read(file),
            everyone={"a": SimpleNamespace(name="a", variables={})},
            environment_name="shop",
            whole=None,
        )
        authority.replace(Operation(inventory, "secrets.replace-ca", yes=True), converge)

    with pytest.raises(FailedError):
        replace()
    replace()
    new = applied[-1][0]
    assert new != old
    stages = [(old, new), (new, old), (new, "")]
    assert applied == stages[:failing] + stages[failing - 1 :]
