"""The application's PostgreSQL extensions: each must have a known Debian package."""

from collections.abc import Mapping

from bulkhead.config.description.extensions import is_known, nearest
from bulkhead.config.problem import Problem
from bulkhead.preflight.cluster import Cluster


def check(cluster: Cluster) -> list[Problem]:
    application = cluster.application
    extra_packages = cluster.variable("postgres_extension_packages", {})
    if application is None or not isinstance(extra_packages, Mapping):
        return []  # other rules report it
    return [
        Problem(
            cluster.at("extensions", index),
            f"unknown PostgreSQL extension {name}",
            name,
            _hint(name, nearest(name, extra_packages)),
        )
        for index, name in enumerate(application.extensions)
        if not is_known(name, extra_packages)
    ]


def _hint(name: str, suggestions: list[str]) -> str:
    opening = f"Did you mean {' or '.join(suggestions)}? If not, set" if suggestions else "Set"
    return (
        f"{opening} its Debian package in group_vars/all: `postgres_extension_packages: {{{name}: PACKAGE}}`."
    )
