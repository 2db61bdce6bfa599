"""Public certificates from an ACME authority: missing, expired, or not renewed."""

import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from bulkhead.config.problem import listed
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.units import duration

# As in the alert AcmeRenewalFailing. A shorter failure may be the CA's maintenance.
FAILING_SECONDS = 86400
LAST_PART_OF_LIFETIME = 1 / 4  # renewals start at a third


@dataclass(frozen=True)
class PublicCertificate:
    """One name on one load balancer (node/acme/install.py). Times are seconds since 1970, or 0."""

    host: str
    name: str
    not_before: float
    not_after: float
    failing_since: float
    next_attempt: float
    cause: str  # dns, address, ca, untrusted or timer
    error: str

    def code(self, now: float) -> Code | None:
        if not self.not_after:
            return Code.acme_certificate_missing
        if self.not_after <= now:
            return Code.acme_certificate_expired
        is_overdue = self.not_after - now < (self.not_after - self.not_before) * LAST_PART_OF_LIFETIME
        if is_overdue or (self.error and now - self.failing_since > FAILING_SECONDS):
            return Code.acme_renewal_failing
        return Code.acme_renewal_delayed if self.error else None


def public_certificates(audit: Audit) -> tuple[PublicCertificate, ...]:
    """Adds one finding for all hosts on which a name has the same problem."""
    now = time.time()
    rows = [
        PublicCertificate(node.host, name, **state)
        for node in audit.nodes("load_balancers")
        for name, state in node.acme.items()
    ]
    groups: dict[tuple[Code, str, str], list[PublicCertificate]] = defaultdict(list)
    for row in rows:
        if code := row.code(now):
            groups[code, row.name, row.cause].append(row)
    for (code, _, _), group in groups.items():
        audit.report(code, [row.host for row in group], _message(code, group, now), _hint(audit, group[0]))
    if hosts := [node.host for node in audit.reached("load_balancers") if _has_not_run(audit, node)]:
        message = f"ACME is enabled, but has not run on {listed(hosts)}"
        audit.report(Code.acme_certificate_missing, hosts, message, audit.converge("load_balancers"))
    return tuple(rows)


def _has_not_run(audit: Audit, node: HostFacts) -> bool:
    variables = audit.inventory.host(node.host).variables
    is_enabled = (
        variables.get("acme_enabled") is True and variables.get("accepts_public_traffic", True) is True
    )
    return is_enabled and not node.acme and "acme" not in node.unknown


def _message(code: Code, group: Sequence[PublicCertificate], now: float) -> str:
    first, hosts = min(group, key=lambda row: row.not_after), listed(row.host for row in group)
    if code == Code.acme_certificate_missing:
        message = f"{first.name} has no trusted certificate on {hosts}"
    elif code == Code.acme_certificate_expired:
        date = f"{datetime.fromtimestamp(first.not_after, UTC):%Y-%m-%d %H:%M} UTC"
        message = f"the certificate for {first.name} on {hosts} expired on {date}"
    else:
        remaining = duration(int(first.not_after - now))
        message = (
            f"the certificate for {first.name} on {hosts} expires in {remaining} and is not being renewed"
        )
    if first.error:
        message += f": {first.error}"
    wait = int(min(row.next_attempt for row in group) - now)
    is_waiting = first.cause in ("ca", "address") and wait > 0
    return f"{message} (next attempt in {duration(wait)})" if is_waiting else message


def _hint(audit: Audit, row: PublicCertificate) -> str:
    converge = audit.converge("load_balancers")
    addresses = listed(audit.inventory.public_addresses)
    hints = {
        "dns": f"point {row.name} to {addresses}, then wait 15 min or run: {converge}",
        "address": f"remove that address from the DNS records of {row.name}, or bring its host back",
        "untrusted": f"switch from the staging CA, or set acme_ca_certificate, then run: {converge}",
        "timer": converge,
    }
    return hints.get(row.cause, audit.journal(row.host, "bulkhead-acme"))
