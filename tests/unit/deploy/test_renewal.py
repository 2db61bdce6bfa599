"""Which certificates a deploy renews. The scenario `unattended` renews real ones."""

from contextlib import nullcontext
from datetime import UTC, datetime, timedelta

import pytest
from cluster_fakes import inventory
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from bulkhead.cluster.connections import Connections
from bulkhead.errors import FailedError
from bulkhead.operations.commands.maintenance import patch
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.certificates import _has_same_authorities, _names_if_due


def certificate(days_left):
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "db1")])
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now, now + timedelta(days=days_left))
    names = x509.SubjectAlternativeName([x509.DNSName("shop.example"), x509.DNSName("db1")])
    signed = builder.add_extension(names, critical=False).sign(key, hashes.SHA256())
    return signed.public_bytes(serialization.Encoding.PEM).decode()


@pytest.mark.parametrize(
    ("days_left", "variables", "is_due"),
    [
        (731, {}, False),
        (729, {}, True),
        (20, {"pki_validity_days": 30, "pki_renew_before_days": 15}, False),
        (1, {"pki_certificate": "the operator's own"}, False),
    ],
)
def test_certificate_is_due_as_in_a_converge(days_left, variables, is_due):
    names = _names_if_due(inventory(**variables).host("db1"), {"node.crt": certificate(days_left)})
    assert names == (["db1", "shop.example"] if is_due else [])


@pytest.mark.parametrize("files", [{}, {"node.crt": "damaged"}])
def test_unreadable_certificate_is_left_to_status(files):
    assert _names_if_due(inventory().host("db1"), files) == []


def test_outdated_secrets_renew_nothing():
    old, new = certificate(3000), certificate(3000)
    host = inventory(pki_ca_certificate=old).host("db1")
    assert _has_same_authorities(host, {"ca.crt": old.strip()})
    assert not _has_same_authorities(host, {"ca.crt": new})
    assert not _has_same_authorities(host, {"ca.crt": old + new})


@pytest.mark.parametrize(("dry_run", "is_renewed"), [(False, True), (False, False), (True, True)])
def test_patch_renews_the_certificates_of_its_hosts(dry_run, is_renewed, tmp_path, monkeypatch):
    calls = []
    cluster = inventory({"app_servers": ["app1", "app2"]}, release_store=str(tmp_path))
    monkeypatch.setattr(patch, "services_of", lambda *_, **__: [])
    monkeypatch.setattr(patch, "past_operations", lambda *_: [])
    monkeypatch.setattr(patch.runs, "warnings", lambda *_: [])
    monkeypatch.setattr(patch, "run", lambda *_: calls.append("patch"))
    monkeypatch.setattr(patch.certificates, "renew", lambda *given: calls.append(given[2]) or is_renewed)
    with nullcontext() if is_renewed else pytest.raises(FailedError), Connections() as connections:
        patch.operate(Operation(cluster, "patch", True, dry_run), connections, patch.Request("app1"))
    assert calls == (["patch"] if dry_run else ["patch", {"app2"}])
