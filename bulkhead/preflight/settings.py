"""The sources of the application's settings: its overlay, its required values and its aliases."""

from collections.abc import Iterator, Mapping
from difflib import get_close_matches

from bulkhead.config.description.own_settings import unset_hint, unset_settings
from bulkhead.config.places import project
from bulkhead.config.problem import Problem
from bulkhead.preflight.cluster import Cluster

SOURCES = ("release_environment", "release_secret_environment")


def check(cluster: Cluster) -> Iterator[Problem]:
    application = cluster.application
    if application and application.overlay and not (project() / application.overlay).is_dir():
        yield Problem(
            cluster.at("overlay"),
            f"{project() / application.overlay} is not a directory",
            application.overlay,
            "Correct the path, which is relative to your project, or remove the field.",
        )
    yield from _unset(cluster)
    if application is None or not application.aliases or any(map(cluster.is_broken, SOURCES)):
        return
    public, all_names = (_names(cluster, sources) for sources in (SOURCES[:1], SOURCES))
    known = all_names - application.aliases.keys()
    for alias, name in application.aliases.items():
        if alias in public or alias in application.secrets:
            yield Problem(
                cluster.at("aliases", alias),
                f"there is already a setting {alias}",
                alias,
                "Remove the alias, or the setting.",
            )
        elif known and name not in known:
            similar = get_close_matches(name, known, n=1)
            yield Problem(
                cluster.at("aliases", alias),
                f"there is no setting {name}",
                name,
                f"Did you mean {similar[0]}?" if similar else "docs/application.md#settings has the names.",
            )


def _unset(cluster: Cluster) -> Iterator[Problem]:
    described = cluster.variable("application")
    hosts = (*cluster.group("app_servers"), *cluster.group("workers"))
    overrides = (cluster.hosts[host].get("application_environment") for host in hosts)
    if not isinstance(described, Mapping) or cluster.is_broken("application_environment"):
        return
    if unset := unset_settings(described, overrides):
        names, hint = ", ".join(unset), unset_hint(unset, cluster.command_line)
        yield Problem(
            cluster.at("environment"), f"these required settings have no value: {names}", names, hint
        )


def _names(cluster: Cluster, sources: tuple[str, ...]) -> set[str]:
    return {
        str(name)
        for variables in cluster.hosts.values()
        for source in sources
        if isinstance(variables.get(source), Mapping)
        for name in variables[source]
    }
