"""Lists the credentials that a removed host could still use, unless it was erased."""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from cryptography import x509

from bulkhead.config.problem import listed
from bulkhead.operations.skeleton.survey import Survey
from bulkhead.operations.tiers.catalog import MEMBERSHIPS
from bulkhead.status.certificates import VALIDITY_DAYS


def certificate_expiry(survey: Survey, name: str) -> str:
    """The date on which the host's certificate expires. Empty if it has none, or it cannot be read."""
    text = survey.nodes[name].certificates.get("node.crt", "")
    try:
        return f"{x509.load_pem_x509_certificate(text.encode()).not_valid_after_utc:%Y-%m-%d}"
    except ValueError:
        return ""


def lines(survey: Survey, names: Sequence[str]) -> list[str]:
    if not (names := [name for name in names if not survey.retired.get(name, {}).get("erased")]):
        return []
    days = int(survey.inventory.variables.get("pki_validity_days", VALIDITY_DAYS))
    latest = f"{datetime.now(UTC) + timedelta(days=days):%Y-%m-%d} at the latest"
    entries = {name: survey.retired.get(name, {}) for name in names}
    # Without a record of its groups, it may have had any.
    keys = dict.fromkeys(
        key
        for entry in entries.values()
        for kind in MEMBERSHIPS
        if kind.group in entry.get("groups", [kind.group])
        and (kind.group != "monitors" or "groups" in entry or survey.names(kind.group))
        for key in kind.keys
    )
    was_balancer = any(
        "load_balancers" in entry.get("groups", ["load_balancers"]) for entry in entries.values()
    )
    if was_balancer and survey.inventory.variables.get("acme_enabled"):
        keys["acme_account_key"] = None
    if was_balancer and survey.inventory.dns_failover_hosts:
        keys["dns_failover_secrets"] = None
    report = ["These credentials remain valid. If you cannot erase the old disks, replace them:"]
    expiry = max(entry.get("expires") or latest for entry in entries.values())
    report.append(
        f"  the certificate{'s' if len(names) > 1 else ''} of {listed(names)}, until {expiry}: "
        "bulkhead secrets.replace-ca"
    )
    report.append("  all passwords: bulkhead secrets --rotate --revoke, then bulkhead converge")
    if keys:
        report.append(f"  {listed(keys)}: see docs/team.md#rotate-passwords")
    if running := [name for name, entry in entries.items() if not entry.get("stopped")]:
        report.append(
            f"Never boot the old {listed(running)} on this network again: the services are still enabled."
        )
    return report
