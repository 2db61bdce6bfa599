"""A new vault password and a new CA, also after an interruption."""

import json
import textwrap
from types import SimpleNamespace

import pytest
from ansible.parsing.vault import VaultLib, VaultSecret

from bulkhead.config import secrets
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


@pytest.mark.parametrize("failing", [1, 2])
def test_stage_of_a_new_ca_is_repeated_until_it_succeeds(tmp_path, monkeypatch, failing):
    secrets.write(file := tmp_path / "secrets.yml", secrets.complete({}, "shop", []), vault=False)
    monkeypatch.setattr(authority, "secrets_path", lambda: (file, True))
    old, applied = secrets.read(file)[authority.CERTIFICATE], []

    def converge():
        values = secrets.read(file)
        applied.append((values[authority.CERTIFICATE], values[authority.SECOND_CERTIFICATE]))
        if len(applied) == failing:
            raise FailedError("A host is down.")

    def replace():
        inventory = SimpleNamespace(
            variables=secrets.read(file), everyone={}, environment_name="shop", whole=None
        )
        authority.replace(Operation(inventory, "secrets.replace-ca", yes=True), converge)

    with pytest.raises(FailedError):
        replace()
    replace()
    new = applied[-1][0]
    assert new != old
    stages = [(old, new), (new, old), (new, "")]
    assert applied == stages[:failing] + stages[failing - 1 :]
