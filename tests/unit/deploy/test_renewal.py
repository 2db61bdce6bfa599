"""Which certificates a deploy renews. The scenario `unattended` renews real ones."""

from datetime import UTC, datetime, timedelta

import pytest
from cluster_fakes import inventory
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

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
