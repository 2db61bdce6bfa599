"""Findings about certificates that expire."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml
from cluster_fakes import facts, inventory
from cryptography import x509

from bulkhead.config import secrets
from bulkhead.node.probes import node as probe
from bulkhead.status import certificates
from bulkhead.status.report import DEGRADED, OUTAGE, View
from bulkhead.status.view import view
from tests.certificates import redated

KEY = secrets.authority_key()
CA = secrets.authority_certificate(KEY, "example")


def pem(days_left: float, lifetime_days: float = 820) -> str:
    return redated(CA, KEY, days_left=days_left, lifetime_days=lifetime_days)


def see(files: dict[str, str], refused: dict[str, str] | None = None, **variables: Any) -> View:
    """Every host has these files."""
    files = {"node.crt": pem(800), "ca.crt": CA, **files}
    nodes = {
        name: replace(node, certificates=files, refused=refused or {}) for name, node in facts().nodes.items()
    }
    return view(inventory(**variables), facts(**nodes))


@pytest.mark.parametrize(
    ("variables", "lifetime", "quiet", "due"),
    [
        ({}, 820, 181, 179),
        ({}, 365, 181, 179),  # issued by an older version
        ({"pki_validity_days": 365}, 365, 61, 59),
        ({"pki_renew_before_days": 30}, 820, 21, 19),
        ({"pki_validity_days": 7, "pki_renew_before_days": "3"}, 7, 2.1, 1.9),
        ({"pki_validity_days": "{{ a }}", "pki_renew_before_days": "{{ b }}"}, 30, 6, 4),
        ({"pki_certificate": "{{ own }}"}, 90, 29, 22),
    ],
)
def test_one_warning_for_all_hosts(
    variables: dict[str, Any], lifetime: int, quiet: float, due: float
) -> None:
    assert see({"node.crt": pem(quiet, lifetime)}, **variables).findings == ()
    report = see({"node.crt": pem(due, lifetime)}, **variables)
    (finding,) = report.findings
    assert finding.code == "certificate_expiring"
    assert report.exit_code == DEGRADED
    assert finding.hint.endswith("bulkhead converge")
    assert ("pki_certificate" in finding.hint) == ("pki_certificate" in variables)


def test_expired_certificate_is_an_outage_before_its_effects() -> None:
    report = see({"node.crt": pem(-1)}, refused={"database_login": "certificate: certificate has expired"})
    assert report.exit_code == OUTAGE
    assert [finding.outage for finding in report.findings] == [True, True]
    assert [finding.code for finding in report.findings] == ["certificate_expired", "database_login_refused"]


def test_ca_is_reported_once_a_year_ahead() -> None:
    assert see({"ca.crt": pem(366, 3652)}).findings == ()
    (finding,) = see({"ca.crt": pem(364, 3652)}).findings
    assert "Bulkhead example CA" in finding.what
    assert finding.code == "ca_expiring"
    assert see({"ca.crt": pem(-1, 3652)}).findings[0].code == "ca_expired"


def test_other_trusted_ca_matters_only_as_the_issuer() -> None:
    other = secrets.authority_certificate(KEY, "other")
    bundle = CA + redated(other, KEY, days_left=10, lifetime_days=3652)
    assert see({"ca.crt": bundle}).findings == ()
    (finding,) = see({"ca.crt": bundle, "node.crt": other}, pki_certificate=other).findings
    assert "Bulkhead other CA" in finding.what


@pytest.mark.parametrize(
    ("variables", "commands"),
    [
        ({"pki_second_ca_certificate": CA}, ["secrets.replace-ca"]),
        ({}, ["converge"]),
        ({"pki_trusted_certificates": [CA]}, []),
        ({"pki_trusted_certificates": "{{ from_a_file }}"}, []),
    ],
)
def test_unfinished_replacement_of_the_ca_names_the_next_command(variables, commands) -> None:
    notices = see({"ca.crt": CA + pem(3000, 3652)}, pki_ca_certificate=CA, **variables).notices
    assert [notice.hint.split()[-1] for notice in notices if notice.code == "old_ca_trusted"] == commands


def test_certificate_that_a_service_still_uses_is_reported() -> None:
    assert len(see({"node.crt.previous": pem(30)}).findings) == 1


def test_damaged_file_is_a_finding() -> None:
    (finding,) = see({"node.crt": ""}).findings
    assert finding.code == "certificate_unreadable"
    assert finding.hint == "bulkhead converge"


def test_json_has_every_expiry() -> None:
    rows = json.loads(json.dumps(see({}).data()))["certificates"]
    expiry = x509.load_pem_x509_certificate(CA.encode()).not_valid_after_utc.timestamp()
    assert [(row["kind"], row["well"]) for row in rows] == [("host", True), ("ca", True)] * 8
    assert rows[1]["expires"] == expiry


def test_probe_sends_no_private_key(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(probe, "PKI", str(tmp_path))
    assert probe.certificates({}) == {}
    (tmp_path / "node.crt").write_text(KEY + CA)
    assert probe.certificates({}) == {"node.crt": CA.strip()}


def test_defaults_are_those_of_the_role() -> None:
    defaults = yaml.safe_load((Path(__file__).parents[3] / "roles/pki/defaults/main.yml").read_text())
    assert defaults["pki_validity_days"] == certificates.VALIDITY_DAYS
    assert defaults["pki_renew_before_days"] == (
        f"{{{{ {certificates.RENEW_DAYS} if pki_validity_days | int == {certificates.VALIDITY_DAYS} "
        f"else {certificates.CUSTOM_VALIDITY_RENEW_DAYS} }}}}"
    )


def test_renewed_ca_verifies_existing_certificates() -> None:
    renewed = secrets.complete({"pki_ca_key": KEY}, "example", [])["pki_ca_certificate"]
    old, new = (x509.load_pem_x509_certificate(text.encode()) for text in (pem(10), renewed))
    old.verify_directly_issued_by(new)
    assert list(old.extensions) == list(new.extensions)
