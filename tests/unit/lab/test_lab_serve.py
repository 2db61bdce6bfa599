"""The shell environment that `bulkhead lab.up` writes for the user."""

import ssl
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from cluster_fakes import inventory

from bulkhead.config import secrets
from bulkhead.errors import SettingsError
from bulkhead.operations.skeleton.containers import Nodes
from bulkhead.status.outside import client_context
from lab import serve


def test_podman_finds_the_lab_after_its_env_was_read(tmp_path: Path) -> None:
    """With its own settings it cannot start a host again: it would look for another network."""
    file = tmp_path / "inventory/group_vars/all/secrets.yml"
    file.parent.mkdir(parents=True)
    file.write_text("pki_ca_certificate: x\n")
    serve.write_environment(inventory(application={"name": "shop"}), tmp_path)
    shell = ["sh", "-c", f'. "{tmp_path}/env" && env']
    output = subprocess.run(shell, env={}, capture_output=True, text=True, check=True).stdout
    assert f"CONTAINERS_CONF={tmp_path}/containers.conf" in output.splitlines()


@pytest.fixture
def removed_lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The variables of a shell that read .lab/env before `lab.down`."""
    monkeypatch.setenv("BULKHEAD_CA", str(tmp_path / ".lab/ca.crt"))
    monkeypatch.setenv("CONTAINERS_CONF", str(tmp_path / ".lab/containers.conf"))


def trusted(certificate: str) -> list[bytes]:
    cluster = replace(inventory(), variables={"pki_ca_certificate": certificate})
    return client_context(cluster).get_ca_certs(binary_form=True)


def new_ca() -> str:
    return str(secrets.complete({}, "production", [])["pki_ca_certificate"])


@pytest.mark.usefixtures("removed_lab")
@pytest.mark.parametrize("exists", [False, True])
def test_labs_ca_does_not_replace_another_clusters(tmp_path: Path, exists: bool) -> None:
    own, labs = new_ca(), new_ca()
    if exists:
        (tmp_path / ".lab").mkdir()
        (tmp_path / ".lab/ca.crt").write_text(labs)
    assert ssl.PEM_cert_to_DER_cert(own) in trusted(own)
    assert ssl.PEM_cert_to_DER_cert(labs) not in trusted(own)


def test_operator_can_still_choose_a_ca(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BULKHEAD_CA", str(tmp_path / "ca.crt"))
    with pytest.raises(SettingsError, match="BULKHEAD_CA"):
        trusted("")
    (tmp_path / "ca.crt").write_text(chosen := new_ca())
    assert ssl.PEM_cert_to_DER_cert(chosen) in trusted("")


@pytest.mark.usefixtures("removed_lab")
def test_drills_use_their_own_labs_podman_settings() -> None:
    nodes = Nodes.of(replace(inventory(), variables={"lab_name": "bulkhead-lab", "lab_state": "/other/.lab"}))
    assert nodes is not None
    assert nodes.environment["CONTAINERS_CONF"] == "/other/.lab/containers.conf"
