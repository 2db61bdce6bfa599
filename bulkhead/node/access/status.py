"""The probe of `bulkhead status`, for a restricted key."""

from __future__ import annotations

import json
from typing import Any

from bulkhead.node.access import entries
from bulkhead.node.access.caller import Caller, items, number, text
from bulkhead.node.errors import Forbidden

# The parts that such a key may read, by module. The caller's own list of modules is ignored.
PARTS = {
    "probes.node": ("units", "disks", "volumes", "certificates", "version", "fence", "firewall", "updates"),
    "probes.busy": ("busy",),
    "application.memory_use": ("memory_use",),
    "application.probe": ("release", "task_runs", "volume_backups"),
    "brokers.probe": ("members", "queues", "critical", "metrics"),
    "brokers.login": ("broker_login",),
    "caches.probe": ("cache",),
    "caches.login": ("cache_login",),
    "databases.probe": ("patroni", "etcd", "etcd_members", "operations", "backups"),
    "databases.activity": ("activity",),
    "databases.login": ("database_login",),
    "filers.probe": ("filer_pair",),
    "load_balancers.probe": (
        *("addresses", "haproxy", "alive", "holds", "given_up", "traffic"),
        *("maintenance_mode", "public_drained", "dns_failover", "cloud", "acme"),
    ),
    "monitors.probe": ("prometheus", "alertmanager", "uploads_journal"),
    "object_stores.probe": ("object_store",),
    "object_stores.login": ("uploads_login",),
}
MODULES = {part: f"bulkhead.node.{module}" for module, parts in PARTS.items() for part in parts}
LIMITS = ("limit_seconds", "loaded_limit_seconds", "overloaded_limit_seconds")
MAX_SECONDS = 30
MAX_APPLICATIONS = 20
APPLICATIONS_AT_ONCE = 2
UNIT = r"\w[\w@:.\\-]{0,255}"


def report(caller: Caller, arguments: list[str]) -> None:
    from bulkhead.node.probes import node

    (argument,) = arguments
    requested = json.loads(argument)
    first = settings_of(caller, requested)
    others = [settings_of(caller, own) for own in items(requested.get("additional", []), MAX_APPLICATIONS)]
    limits = {name: number(requested[name], MAX_SECONDS) for name in LIMITS if name in requested}
    settings = {**first, **limits, "additional": others, "applications_at_once": APPLICATIONS_AT_ONCE}
    modules = {part: MODULES[part] for own in (first, *others) for part in own["parts"]}
    result = node.read(settings, modules, _secrets(caller.host["logins"]))
    for own in (result, *result.get("additional", ())):
        redact(caller, own["parts"])
    node.finish(result)


def settings_of(caller: Caller, requested: dict[str, Any]) -> dict[str, Any]:
    """The probe's settings for one application. Addresses, paths and databases are the host's own."""
    application = caller.application(requested["suffix"])
    parts = items(requested["parts"], len(MODULES))
    if unknown := [part for part in parts if part not in MODULES]:
        raise Forbidden(f"{caller.name} may not read {unknown[0]!r:.80}")
    age, step = requested.get("history", (60, 5))
    return {
        "parts": parts,
        "services": [text(unit, UNIT) for unit in items(requested["services"], 100)],
        "queues": [text(queue, r"[\w.-]{1,255}") for queue in items(requested.get("queues", []), 5000)],
        "history": [int(number(age, 10**6)), int(number(step, 10**6))],
        "disks": _known_places(caller, requested["disks"]),
        "volumes": _known_places(caller, requested.get("volumes", {})),
        "node_address": caller.host["node_address"],
        "suffix": application.suffix,
        "database": application.name,
        "virtual_host": application.name,
        "environment_file": f"/etc/{application.name}/environment",
    }


def _known_places(caller: Caller, places: dict[str, Any]) -> dict[str, str]:
    """Any other pattern would reveal which files exist."""
    return {path: text(label, r".{1,200}") for path, label in places.items() if path in caller.host["disks"]}


def _secrets(logins: dict[str, Any]) -> dict[str, Any]:
    secrets: dict[str, Any] = {}
    if etcd := logins.get("etcd"):
        secrets |= {"etcd_user": etcd["name"], "etcd_operator_password": [etcd]}
    if broker := logins.get("rabbitmq"):
        secrets["rabbitmq_operator_password"] = [broker]
    return secrets


def redact(caller: Caller, parts: dict[str, Any]) -> None:
    if "release" in parts:
        parts["release"] = without_digests(parts["release"])
    if "traffic" in parts and caller.is_limited:
        parts["traffic"] = {pool: seen for pool, seen in parts["traffic"].items() if pool in caller.pools}
    for _, rows in parts.get("operations", {}).get("operations", ()):
        rows[:] = [entries.visible(caller, entry) for entry in rows]


def without_digests(listing: dict[str, Any]) -> dict[str, Any]:
    """With the digest of a setting, one could test guesses of a secret."""
    return {**listing, "settings": {"applied": {}, "running": {}}}
