"""`applications`: its entries, and what the applications of a cluster must not share."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from bulkhead.config.applications import MAX_SLOT, OPTIONS, VARIABLE, has_cache
from bulkhead.config.problem import Problem, listed, shown
from bulkhead.config.tiers import TIERS
from bulkhead.preflight.cluster import Cluster
from bulkhead.preflight.names import is_reserved

GUIDE = "See docs/several-applications.md."
# Short enough for the user NAME-build. A rotation would revoke `shop_2` as an old login of `shop`.
NAME = re.compile(r"(?!.*_\d*$)[a-z][a-z0-9_]{0,23}")
NAME_FORM = "up to 24 lower-case letters, digits and underscores, and not end like `_2`"
# Users, directories and unit prefixes of the tiers, which a new host does not have yet.
SERVICE_NAMES = {
    *("etcd", "garage", "haproxy", "keepalived", "nfs", "nginx", "patroni", "peers", "pgbackrest"),
    *("postgresql", "prometheus", "rabbitmq", "request", "restic", "template0", "template1", "valkey"),
    *("volume", "volumes", "www"),
}
# Role variables that cannot have one value for all applications.
DISTINCT = (
    *(
        f"{role}_{part}"
        for role in ("release", "gunicorn", "celery", "processes")
        for part in ("application", "directory")
    ),
    *("application_user_id", "release_user_id", "release_environment", "release_secret_environment"),
    *("gunicorn_pools", "builder_releases_directory", "valkey_users", "valkey_port", "release_catch_up_port"),
)
# Those that must have an item for each application.
COLLECTED = ("postgres_databases", "rabbitmq_virtual_hosts", "rabbitmq_users", "haproxy_pools")


def name_problem(name: str, first: str) -> str:
    """Why an additional application cannot have this name beside the first one; empty if it can."""
    if not NAME.fullmatch(name):
        return f"the name {name!r} must start with a letter, have {NAME_FORM}"
    if is_reserved(name) or name in SERVICE_NAMES:
        return f"the name {name} is reserved for a service of the hosts"
    return f"the name {name} is taken by {first}" if re.fullmatch(rf"{name}(_\d+)?", first) else ""


def entries(cluster: Cluster) -> list[Problem]:
    """Problems that keep the entries from being evaluated."""
    raw = cluster.variable(VARIABLE) or {}
    if not isinstance(raw, Mapping):
        return [Problem(cluster.within(VARIABLE), "must be a mapping of names to entries", VARIABLE, GUIDE)]
    first = cluster.application.name if cluster.application else ""
    slots: dict[int, str] = {}
    return [
        Problem(cluster.within(VARIABLE, name), message, str(name), GUIDE)
        for name, entry in raw.items()
        for message in (name_problem(str(name), first), *_entry(name, entry, slots))
        if message
    ]


def _entry(name: str, entry: Any, slots: dict[int, str]) -> Iterator[str]:
    if not isinstance(entry, Mapping) or not isinstance(entry.get("application"), Mapping):
        yield "must have `application`, `slot` and `public_names`"
        return
    known = ["application", "slot", "removed", *OPTIONS]
    if unknown := [str(key) for key in entry if key not in known]:
        yield f"cannot set {listed(unknown)}. It can set: {', '.join(known)}"
    slot = entry.get("slot")
    if not isinstance(slot, int) or isinstance(slot, bool) or not 1 <= slot <= MAX_SLOT:
        yield f"slot must be a number from 1 to {MAX_SLOT}, not {shown(slot)}"
    elif slots.setdefault(slot, name) != name:
        yield f"slot {slot} is taken by {slots[slot]}"
    if not isinstance(entry.get("removed", False), bool):
        yield f"removed must be true or false, not {shown(entry['removed'])}"
    if not entry.get("public_names") or not isinstance(entry["public_names"], list):
        yield "public_names must list the application's domains, by which requests are routed"
    if entry["application"].get("name", name) != name:
        yield f"application.name must be {name}, or be left out"


def check(cluster: Cluster) -> list[Problem]:
    problems = [
        Problem(cluster.within(VARIABLE, name), message, name, hint)
        for name, own in cluster.additional.items()
        for message, hint in (*_unsupported(own), *_shared(cluster, own), *_overridden(cluster, own, name))
    ]
    if cluster.application and cluster.application.slot:
        problems.append(
            Problem(cluster.at("slot"), "the first application has no slot", "slot", "Remove it.")
        )
    return problems


def _unsupported(own: Cluster) -> Iterator[tuple[str, str]]:
    if (application := own.application) is None:
        return
    if application.storage or application.tcp_pools:
        yield "only the first application can have repositories and TCP pools", GUIDE
    if isinstance(cloud := own.variable("cloud"), Mapping):
        opened = {(extra["group"], extra["port"]) for extra in cloud.get("extra_ports", ())}
        uses_cache = own.group("caches") and has_cache(application.model_dump())
        for group, tier in TIERS.items():
            for port in tier.ports if own.group(group) and (tier.runs_application or uses_cache) else ():
                if port.per_application and (group, number := port.first + application.slot) not in opened:
                    hint = (
                        "Add it to cloud.extra_ports for the cloud's network, and run: bulkhead cloud.apply"
                    )
                    yield f"the security group of {group} must admit port {number}", hint


def _claims(own: Cluster) -> set[str]:
    claims = {f"the domain {str(name).lower()}" for name in own.variable("public_names") or ()}
    if application := own.application:
        claims |= {f"port {pool.port}" for pool in application.pools.values()}
        if application.media and application.media.path:
            claims.add(f"the directory {application.media.path}")
    if isinstance(bucket := own.variable("uploads_s3"), Mapping) and bucket:
        claims.add(f"the bucket {bucket.get('bucket')}")
    if own.whole and application:
        return claims | {f"the volume {application.name}_uploads"}
    return claims | {f"the volume {volume.id}" for volume in own.volumes.values()}


def _shared(cluster: Cluster, own: Cluster) -> Iterator[tuple[str, str]]:
    for other in (cluster, *cluster.additional.values()):
        if other is own:
            return
        if other.application and (shared := sorted(_claims(own) & _claims(other))):
            yield f"shares {listed(shared)} with {other.application.name}", "Give each application its own."


def _overridden(cluster: Cluster, own: Cluster, name: str) -> Iterator[tuple[str, str]]:
    hint = "Remove it from the inventory, so that it is derived for each application."
    for variable in DISTINCT:
        if (value := cluster.variable(variable)) and value == own.variable(variable):
            yield f"has the first application's {variable}", hint
    for variable in COLLECTED:
        items = cluster.variable(variable)
        names = (str(item.get("name")) for item in items or () if isinstance(item, Mapping))
        if isinstance(items, list) and not any(re.fullmatch(rf"{name}(_\d+|\..*)?", item) for item in names):
            yield f"is missing from {variable}", hint
