"""Missing and invalid secrets."""

import re
from collections.abc import Iterator

from bulkhead.config.applications import PASSWORD
from bulkhead.config.footprint import Footprint
from bulkhead.config.problem import Problem
from bulkhead.config.secrets import APPLICATION_SECRETS, SECRETS
from bulkhead.preflight.cluster import Cluster

GENERATE_SECRETS = (
    "In the lab, run `bulkhead lab.up`. Elsewhere, run `bulkhead secrets` (docs/application.md, Secrets)."
)
_PLACE = "group_vars/all/secrets.yml"
# Without this check, a role would refuse the value after other hosts were changed.
FORMS = {
    "haproxy_stats_password": (
        "^[!-&(-~]{8,}$",
        "must have at least 8 characters, all ASCII, without spaces and single quotes",
    ),
    "postgres_backup_key": (
        "^[!-~]{20,}$",
        "must have at least 20 characters, all ASCII, without spaces",
    ),
    "postgres_application_password": (
        "^[ -~]+$",
        "must have printable ASCII characters only",
    ),
}


def check(cluster: Cluster) -> list[Problem]:
    return [*_missing(cluster), *_invalid(cluster)]


def _invalid(cluster: Cluster) -> Iterator[Problem]:
    for name, (form, reason) in FORMS.items():
        value = cluster.variable(name)
        if isinstance(value, str | int) and value and not re.search(form, str(value)):
            hint = "Change it in the environment's vault."
            yield Problem(cluster.where(name, value), reason, name, hint)


def _missing(cluster: Cluster) -> list[Problem]:
    hosts = list(cluster.hosts.values())
    own_pairs = bool(hosts) and all(host.get("pki_certificate") for host in hosts)
    needed = [
        secret.name
        for secret in SECRETS
        if not secret.optional
        and not (secret.name == "pki_ca_key" and (own_pairs or cluster.variable("pki_second_ca_key")))
        and (not secret.group or cluster.group(secret.group))
    ]
    missing = [name for name in needed if not cluster.variable(name) and not cluster.is_broken(name)]
    application = cluster.application
    suffix = cluster.variable("application_suffix", "")
    if suffix:  # its passwords derive from one
        missing = (
            [Footprint.of_suffix(suffix).identifier(PASSWORD)]
            if "postgres_application_password" in missing
            else []
        )
    values = cluster.variable(APPLICATION_SECRETS, {})
    supplied: list[str] = []
    if application is not None and isinstance(values, dict) and not cluster.is_broken(APPLICATION_SECRETS):
        unset = [name for name in application.secrets if not values.get(name)]
        missing += [f"{Footprint.of_suffix(suffix).identifier(APPLICATION_SECRETS)}.{name}" for name in unset]
        supplied = [name for name in unset if name in application.supplied_secrets]
    if not missing:
        return []
    names, hints = ", ".join(missing), []
    if supplied:
        one = cluster.command_line("secrets.set", supplied[0])
        hints.append(f"Run `{one}`, or `{cluster.command_line('settings.import', 'FILE')}`.")
    if len(missing) > len(supplied):
        hints.append(GENERATE_SECRETS)
    return [Problem(_PLACE, f"these secrets have no value: {names}", names, " ".join(hints))]
