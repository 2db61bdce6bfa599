"""Secrets are complete, generated once, kept, owner-only, and never in plain text beside a vault."""

import json
import stat
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_private_key

from bulkhead.config import secrets
from bulkhead.config.logins import PREVIOUS, previous_logins
from bulkhead.config.secrets_file import Encrypted, in_clear
from bulkhead.config.vault import encrypted
from bulkhead.errors import FailedError, SettingsError
from tests.scenario import shortened

NAMES = ["DJANGO_SECRET_KEY"]


@pytest.fixture(scope="module")
def generated_secrets() -> dict[str, object]:
    return secrets.complete({}, "lab", NAMES)


def test_every_secret_is_generated(generated_secrets: dict[str, object]) -> None:
    assert generated_secrets.keys() == secrets.NAMES
    passwords = [
        str(generated_secrets[secret.name]) for secret in secrets.SECRETS if secret.kind == "password"
    ]
    assert all(len(password) >= 40 and password.isalnum() for password in passwords)
    assert len(set(passwords)) == len(passwords)


def test_existing_secrets_are_kept_and_missing_ones_added(generated_secrets: dict[str, object]) -> None:
    present = {name: value for name, value in generated_secrets.items() if name != "haproxy_stats_password"}
    again = secrets.complete(present, "lab", [*NAMES, "MORE"])
    assert {name: again[name] for name in present if name != secrets.APPLICATION_SECRETS} == {
        name: value for name, value in present.items() if name != secrets.APPLICATION_SECRETS
    }
    assert again["haproxy_stats_password"]
    assert again["haproxy_stats_password"] != generated_secrets["haproxy_stats_password"]
    assert again[secrets.APPLICATION_SECRETS].keys() == {"DJANGO_SECRET_KEY", "MORE"}
    assert (
        again[secrets.APPLICATION_SECRETS]["DJANGO_SECRET_KEY"]
        == generated_secrets["application_secrets"]["DJANGO_SECRET_KEY"]
    )


def test_ca_is_valid_for_ten_years_and_signs_no_other_ca(
    generated_secrets: dict[str, object],
) -> None:
    certificate = x509.load_pem_x509_certificate(str(generated_secrets["pki_ca_certificate"]).encode())
    key = load_pem_private_key(str(generated_secrets["pki_ca_key"]).encode(), None)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    assert key.curve.name == "secp256r1"
    form = (Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    assert certificate.public_key().public_bytes(*form) == key.public_key().public_bytes(*form)
    constraints = certificate.extensions.get_extension_for_class(x509.BasicConstraints)
    assert constraints.critical
    assert constraints.value == x509.BasicConstraints(ca=True, path_length=0)
    assert "lab" in certificate.subject.rfc4514_string()
    remaining = certificate.not_valid_after_utc - datetime.now(UTC)
    assert timedelta(days=3640) < remaining < timedelta(days=3660)
    certificate.verify_directly_issued_by(certificate)


def test_host_key_is_valid_for_openssh(tmp_path: Path, generated_secrets: dict[str, object]) -> None:
    file = tmp_path / "host_key"
    file.write_text(str(generated_secrets["repository_ssh_host_key"]))
    file.chmod(0o600)
    process = subprocess.run(["ssh-keygen", "-y", "-f", file], capture_output=True, text=True, check=True)
    assert process.stdout.startswith("ssh-ed25519 ")


def test_file_is_private_and_round_trips(tmp_path: Path, generated_secrets: dict[str, object]) -> None:
    path = tmp_path / "group_vars" / "all" / "secrets.yml"
    secrets.write(path, generated_secrets, vault=False)
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert secrets.read(path) == generated_secrets
    assert [file.name for file in path.parent.iterdir()] == ["secrets.yml"]


def test_foreign_ca_key_needs_its_certificate(generated_secrets: dict[str, object]) -> None:
    from cryptography.hazmat.primitives.asymmetric import rsa
    from cryptography.hazmat.primitives.serialization import NoEncryption, PrivateFormat

    key = rsa.generate_private_key(65537, 2048)
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    with pytest.raises(SettingsError, match="pki_ca_certificate"):
        secrets.complete({**generated_secrets, "pki_ca_key": pem, "pki_ca_certificate": ""}, "lab", NAMES)


def test_a_vault_is_written_and_read_without_clear_text_on_disk(
    tmp_path: Path, generated_secrets: dict[str, object], monkeypatch: pytest.MonkeyPatch
) -> None:
    password = tmp_path / "password"
    password.write_text("correct horse")
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", str(password))
    path = tmp_path / "vault" / "secrets.yml"
    secrets.write(path, generated_secrets, vault=True)
    text = path.read_text()
    assert text.startswith("$ANSIBLE_VAULT;")
    assert "PRIVATE KEY" not in text
    assert "password" not in text
    assert secrets.read(path) == generated_secrets
    password.write_text("wrong")
    with pytest.raises(FailedError, match="decrypt"):
        secrets.read(path)


def inventory(tmp_path: Path) -> Path:
    """An environment of one host, with the project's own example application."""
    root = Path(__file__).resolve().parents[3]
    shared = root / "inventories/shared/group_vars/all/application.yml"
    application = yaml.safe_load(shared.read_text())["application"]
    hosts = {
        "all": {
            "hosts": {"app1": {"ansible_host": "192.0.2.21"}},
            "vars": {
                "environment_name": "trial",
                "application": application,
                "virtual_addresses": [
                    {"name": "public1", "address": "192.0.2.101", "kind": "public", "owner": "app1"}
                ],
            },
        }
    }
    path = tmp_path / "hosts.yml"
    path.write_text(json.dumps(hosts))
    return path


def test_command_generates_missing_secrets_once_and_prints_none(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ANSIBLE_INVENTORY", str(inventory(tmp_path)))
    path = tmp_path / "secrets.yml"
    command = [sys.executable, "-m", "bulkhead.config.secrets", "--output", str(path)]
    root = Path(__file__).resolve().parents[3]
    first = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False)
    assert first.returncode == 0, first.stderr
    values = yaml.safe_load(path.read_text())
    assert "generated" in first.stdout
    assert not any(str(value) in first.stdout + first.stderr for value in values.values())
    before = path.stat().st_ino
    second = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False)
    assert "nothing was missing" in second.stdout
    assert path.stat().st_ino == before


def test_a_file_that_holds_no_variables_is_left_alone(tmp_path: Path) -> None:
    path = tmp_path / "secrets.yml"
    for text in ("- a list\n", "hunter2: [\n"):
        path.write_text(text)
        with pytest.raises(SettingsError) as raised:
            secrets.read(path)
        assert str(path) in str(raised.value)
        assert "hunter2" not in str(raised.value)
        assert path.read_text() == text


@pytest.mark.parametrize("password", ["TOP SECRET"])
def test_no_test_has_a_password_in_its_name(password: str, request: pytest.FixtureRequest) -> None:
    assert password not in request.node.nodeid


@pytest.mark.parametrize("form", shortened(["clear", "vault", "single values"], ["clear"]))
def test_a_rotation_replaces_passwords_and_their_users(
    tmp_path: Path, generated_secrets: dict[str, object], form: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "password").write_text("word")
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", str(tmp_path / "password"))
    file = tmp_path / "secrets.yml"
    secrets.write(file, dict(generated_secrets), vault=form == "vault")
    if form == "single values":
        texts = encrypted([str(generated_secrets["postgres_application_password"])])
        values = {**generated_secrets, "postgres_application_password": Encrypted(texts[0])}
        secrets.write(file, values, vault=False)
    for suffix in ("_2", "_3"):
        before = secrets.read(file)
        secrets.rotate(file)
        after = secrets.read(file)
        assert in_clear(after["login_suffix"]) == suffix
        changed = {name for name in before if before[name] != after[name]} - {"login_suffix", PREVIOUS}
        assert changed == secrets.ROTATED
        clear = str(in_clear(after["postgres_application_password"]))
        assert len(clear) == secrets.PASSWORD_LENGTH
        assert (clear in file.read_text()) == (form == "clear")

    def previous(secret: str) -> list[dict[str, str]]:
        clear = {name: in_clear(value) for name, value in secrets.read(file)[PREVIOUS].items()}
        return previous_logins(clear, secret, "operator")

    assert previous("haproxy_stats_password") == [
        {"name": "operator_2", "password": in_clear(before["haproxy_stats_password"])},
        {"name": "operator", "password": generated_secrets["haproxy_stats_password"]},
    ]
    assert secrets.revoke(file)
    assert not secrets.revoke(file)
    assert previous("haproxy_stats_password") == previous("rabbitmq_operator_password") == []
    # Without a converge, etcd still has the first one.
    assert previous("etcd_root_password")[-1]["password"] == generated_secrets["etcd_root_password"]


def test_invalid_login_suffix_is_refused(generated_secrets: dict[str, object]) -> None:
    with pytest.raises(SettingsError, match="login_suffix must be"):
        secrets.rotated({**generated_secrets, "login_suffix": "b"})
