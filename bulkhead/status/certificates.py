"""Certificates of hosts and CAs that have expired, will soon, or are being replaced."""

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from cryptography import x509

from bulkhead.config.inventory import Host
from bulkhead.config.problem import listed
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.units import duration

HOST_WARNING = timedelta(days=180)
CA_WARNING = timedelta(days=365)
# As in roles/pki/defaults/main.yml.
VALIDITY_DAYS, RENEW_DAYS, CUSTOM_VALIDITY_RENEW_DAYS = 820, 730, 90
CA, HOST, OWN = "ca", "host", "own"
PEM_HEADER = "-----BEGIN CERTIFICATE-----"


@dataclass(frozen=True)
class Certificate:
    host: str
    kind: str  # host: the cluster's CA signed it; own: from pki_certificate; ca
    subject: str
    expires: float  # seconds since 1970
    is_healthy: bool


def certificates(audit: Audit) -> tuple[Certificate, ...]:
    """Adds one finding for all hosts whose certificates have the same state and the same fix."""
    now = datetime.now(UTC)
    rows: list[Certificate] = []
    unreadable = []
    for node in (node for node in audit.facts.nodes.values() if node.certificates):
        try:
            rows += _of_host(audit.inventory.host(node.host), node.certificates, now)
        except ValueError:
            unreadable.append(node.host)
    for kind in (CA, HOST, OWN):
        due = [row for row in rows if row.kind == kind and not row.is_healthy]
        _report(audit, [row for row in due if row.expires <= now.timestamp()], now)
        _report(audit, [row for row in due if row.expires > now.timestamp()], now)
    if unreadable:
        message = f"the certificates on {listed(unreadable)} cannot be read"
        audit.report(Code.certificate_unreadable, unreadable, message, audit.converge("site"))
    _report_old_ca(audit)
    return tuple(rows)


def _report_old_ca(audit: Audit) -> None:
    """In the last stage of a replacement, only the hosts have the second CA."""
    hosts = [
        node.host
        for node in audit.facts.nodes.values()
        if "ca.crt" in node.certificates
        and node.certificates["ca.crt"].count(PEM_HEADER) > _authorities(audit.inventory.host(node.host))
    ]
    if audit.inventory.variables.get("pki_second_ca_certificate"):
        message = "the replacement of the CA is unfinished, so the old CA is still trusted"
        audit.report(Code.old_ca_trusted, audit.inventory.everyone, message, "bulkhead secrets.replace-ca")
    elif hosts:
        message = f"a CA that is not in the inventory is trusted on {listed(hosts)}"
        hint = f"check that you have the latest secrets file, then run: {audit.converge('site')}"
        audit.report(Code.old_ca_trusted, hosts, message, hint)


def _authorities(host: Host) -> float:
    """How many CAs the host should trust. Any number, if only Ansible can evaluate them."""
    text = str([host.variables.get(name) for name in ("pki_ca_certificate", "pki_trusted_certificates")])
    return math.inf if "{" in text else text.count(PEM_HEADER) or math.inf


def _of_host(host: Host, files: Mapping[str, str], now: datetime) -> Iterator[Certificate]:
    """The host's certificate and its CA. Services may still use a `.previous` file (role pki)."""
    if "node.crt" not in files:
        return
    chain, trusted = _parse(files, "node.crt"), _parse(files, "ca.crt")
    own = bool(host.variables.get("pki_certificate"))
    first = min(chain, key=_expiry)
    # An operator renews with a third of the lifetime left, as ACME clients do. A converge comes first.
    warning = min(HOST_WARNING, _lifetime(first) / 4 if own else renewal_period(host, first) * 2 / 3)
    yield _row(host, OWN if own else HOST, first, now + warning)
    # The first is the cluster's CA. Other trusted CAs matter only as the issuer of this host's certificate.
    issuers = [authority for authority in trusted if authority.subject == chain[-1].issuer]
    authorities = [*trusted[:1], *sorted(issuers, key=_expiry)[-1:]]
    if authorities:
        first = min(authorities, key=_expiry)
        yield _row(host, CA, first, now + max(warning, min(CA_WARNING, _lifetime(first) / 4)))


def _parse(files: Mapping[str, str], name: str) -> list[x509.Certificate]:
    """The certificates of this file or of its previous version, whichever expires first."""
    versions = [files[version] for version in (name, f"{name}.previous") if version in files]
    bundles = [x509.load_pem_x509_certificates(text.encode()) for text in versions]
    return min(bundles, key=lambda bundle: _expiry(bundle[0]), default=[])


def renewal_period(host: Host, certificate: x509.Certificate) -> timedelta:
    """The last part of its lifetime, in which a converge renews the certificate."""
    validity = host.variables.get("pki_validity_days", VALIDITY_DAYS)
    default = RENEW_DAYS if str(validity) == str(VALIDITY_DAYS) else CUSTOM_VALIDITY_RENEW_DAYS
    days = str(host.variables.get("pki_renew_before_days", default))
    # A template has no value here.
    return timedelta(days=int(days)) if days.isdecimal() else _lifetime(certificate) / 4


def _expiry(certificate: x509.Certificate) -> datetime:
    return certificate.not_valid_after_utc


def _lifetime(certificate: x509.Certificate) -> timedelta:
    return certificate.not_valid_after_utc - certificate.not_valid_before_utc


def _row(host: Host, kind: str, certificate: x509.Certificate, needed_until: datetime) -> Certificate:
    expiry = _expiry(certificate)
    subject = certificate.subject.rfc4514_string()
    return Certificate(host.name, kind, subject, expiry.timestamp(), expiry > needed_until)


def _report(audit: Audit, rows: list[Certificate], now: datetime) -> None:
    if not rows:
        return
    first = min(rows, key=lambda row: row.expires)
    plural = first.kind != CA and len(rows) > 1
    hint = audit.converge("site")
    name = f"the certificate{'s' if plural else ''} of {listed(row.host for row in rows)}"
    if first.kind == CA:
        name = f"the CA certificate ({first.subject})"
        hint = f"renew the CA (docs/certificates.md), then run: {hint}"
    elif first.kind == OWN:
        hint = f"replace pki_certificate and pki_private_key, then run: {hint}"
    date = f"{datetime.fromtimestamp(first.expires, UTC):%Y-%m-%d %H:%M} UTC"
    seconds = int(first.expires - now.timestamp())
    hosts = [row.host for row in rows]
    if first.expires <= now.timestamp():
        code = Code.ca_expired if first.kind == CA else Code.certificate_expired
        audit.report(code, hosts, f"{name} expired on {date}: new TLS connections fail", hint)
    else:
        code = Code.ca_expiring if first.kind == CA else Code.certificate_expiring
        message = f"{name} expire{'' if plural else 's'} in {duration(seconds)}, on {date}"
        audit.report(code, hosts, message, hint)
