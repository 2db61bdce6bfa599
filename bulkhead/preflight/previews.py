"""Previews: their domain, their host and its memory, and what they may take from production."""

from collections.abc import Iterator

from bulkhead.config.description.derived_settings import has_own_database
from bulkhead.config.previews import LOGIN_VARIABLE, PORT, Previews
from bulkhead.config.problem import Problem, listed
from bulkhead.config.schema import plain, problems_with
from bulkhead.preflight.cluster import Cluster
from bulkhead.preflight.secrets import GENERATE_SECRETS

Mistake = tuple[str, str, str]  # field, message, hint


def check(cluster: Cluster) -> Iterator[Problem]:
    raw = cluster.variable("previews")
    if not raw or problems_with(Previews, raw, "") or not cluster.group("app_servers"):  # reported elsewhere
        return
    previews = Previews.model_validate(plain(raw))
    for rule in (_domain, _host, _secrets, _data):
        for field, message, hint in rule(cluster, previews):
            yield Problem(cluster.within("previews", *filter(None, [field])), message, field, hint)


def _domain(cluster: Cluster, previews: Previews) -> Iterator[Mistake]:
    for own in (cluster, *cluster.additional.values()):
        names = own.variable("public_names")
        for name in names if isinstance(names, list) else ():
            if f".{name}".endswith(f".{previews.domain}"):
                message = f"covers the public name {name}, whose requests would go to previews"
                yield "domain", message, f"Use a domain of its own, such as previews.{previews.domain}."
    uses_acme = cluster.variable("acme_enabled") and cluster.variable("acme_names") is None
    if uses_acme and not cluster.variable("acme_dns_provider"):
        hint = "Set acme_dns_provider (docs/certificates.md), or list only the site's names in acme_names."
        yield "domain", f"a certificate for *.{previews.domain} needs DNS-01", hint


def _host(cluster: Cluster, previews: Previews) -> Iterator[Mistake]:
    servers = cluster.group("app_servers")
    if (host := previews.host or servers[0]) not in servers:
        yield "host", f"{host} is not an application server", f"Use one of {listed(servers)}."
        return
    if any(pool.port == PORT for own in cluster.applications for pool in own.pools.values()):
        yield "", f"previews need the port {PORT}, which a pool has", "Give that pool another port."
    # As for builds: the tiers rarely use all of their shares, and the kernel kills previews first.
    megabytes, needed = (
        cluster.hosts[host].get("node_memory_megabytes"),
        previews.slots * previews.memory_megabytes,
    )
    if isinstance(megabytes, int) and needed > megabytes // 2:
        message = f"its slots could use {needed} MB, which is over half of the {megabytes} MB of {host}"
        yield "slots", message, "Lower previews.slots or previews.memory_megabytes, or choose a larger host."


def _secrets(cluster: Cluster, previews: Previews) -> Iterator[Mistake]:
    password = str(cluster.variable(LOGIN_VARIABLE) or "")
    if not password:
        yield "", f"the secret {LOGIN_VARIABLE} has no value", GENERATE_SECRETS
    elif not password.isprintable() or ":" in password:
        yield "", f"{LOGIN_VARIABLE} must be one line, without a colon", "Change it: bulkhead secrets.edit"
    if cluster.application:
        known = [*cluster.application.secrets, *(cluster.variable("builder_secrets") or ())]
        for name in (name for name in previews.secrets if name not in known):
            yield (
                "secrets",
                f"{name} is no secret of production",
                f"Its secrets: {', '.join(known) or 'none'}.",
            )


def _data(cluster: Cluster, previews: Previews) -> Iterator[Mistake]:
    described, varying = cluster.variable("application") or {}, cluster.variable("application_environment")
    if previews.production_data and cluster.application and has_own_database(described, varying):
        message = "the application has its own DATABASE_URL, and only the cluster's database can be copied"
        yield "production_data", message, "Remove it, and use previews.seed."
