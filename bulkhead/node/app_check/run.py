"""Loads the application as its servers do, and prints the findings of all rules as JSON."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator, Mapping
from typing import Any

from bulkhead.node.app_check import (
    addresses,
    basic,
    cookies,
    database,
    draft,
    exposure,
    loader,
    state,
    trials,
    variables,
)
from bulkhead.node.app_check.model import Finding, Site
from bulkhead.node.app_check.variables import Reads

RULES = (
    *(
        exposure.published_secrets,
        addresses.addresses,
        state.sessions,
        state.caches,
        state.files,
        state.storage,
    ),
    *(addresses.mail, exposure.development, exposure.open_permissions, exposure.django_checks),
    *(database.own_url, database.current_site, cookies.shared_with_previews),
)
MIN_SECRET_LENGTH = 8  # a shorter value would also match ordinary words


def findings(settings: Any, reads: Reads, cluster: Mapping[str, Any]) -> Iterator[Finding]:
    values = loader.values_of(settings)
    certain = [Finding(*problem, is_certain=True) for problem in basic.problems(values)]
    yield from certain
    yield from reads.findings()
    yield from variables.from_env_files(loader.GIVEN, reads.names)
    site = Site(values, vars(sys.modules["django.conf.global_settings"]), loader.GIVEN, **cluster)
    reported = {finding.setting for finding in certain}
    for rule in RULES:
        try:
            yield from (finding for finding in rule(site) if finding.setting not in reported)
        except Exception as error:  # settings can hold any object, and that must not stop a deploy
            yield Finding(
                "incomplete", "", f"the rule {rule.__name__} could not run ({type(error).__name__})"
            )


def main(entry: str, request: Mapping[str, Any]) -> None:
    """`request`: `cluster`, with the last fields of Site, and `secrets`, the names of secret variables.
    `extras` may ask for `trials` of the services."""
    extras = request.get("extras") or {}
    secrets = [
        secret for name in request["secrets"] if len(secret := os.getenv(name, "")) >= MIN_SECRET_LENGTH
    ]

    def redacted(field: object) -> object:
        """A secret can be a dictionary's key, and so a part of a setting's path."""
        for secret in secrets:
            field = field.replace(secret, "...") if isinstance(field, str) else field
        return field

    def report() -> object:
        reads, lookups = Reads(), draft.Lookups()
        reads.record()
        if is_draft := draft.IS_DRAFT in os.environ:
            lookups.record()
        errors: list[Exception] = []
        settings = loader.load(entry, errors.append)
        rows = lookups.findings()
        if settings is not None:
            rows += findings(settings, reads, request["cluster"])
            rows += draft.missing_modules(settings, errors) if is_draft else ()
        problems = [{name: redacted(field) for name, field in row._asdict().items()} for row in rows]
        result: dict[str, object] = {"problems": problems, "variables": sorted(reads.names)}
        if "trials" in extras:
            tried = trials.results(extras["trials"]) if settings is not None else []
            result["trials"] = [row | {"error": str(redacted(row["error"]))[:300]} for row in tried]
        return result

    loader.print_and_exit(report)
