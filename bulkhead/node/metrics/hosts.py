"""Collectors for a host's units, certificates, VIPs, cache, object store and database disk."""

from __future__ import annotations

import functools
import glob
import ipaddress
import os
import shutil
import time
from collections.abc import Iterator

from bulkhead.node.caches.valkey import StoppedError, Valkey
from bulkhead.node.caches.valkey_member import settings_of
from bulkhead.node.disks.budget import protected_paths, reserve_bytes, room_bytes
from bulkhead.node.instance import SUFFIX
from bulkhead.node.load_balancers import hand_over, probe
from bulkhead.node.metrics.gauges import Sample, gauge
from bulkhead.node.object_stores import probe as garage
from bulkhead.node.probes import node
from bulkhead.node.probing import Settings
from bulkhead.node.tls import validity
from bulkhead.node.updates import apt_state, pending, reboot_reasons, restartable_units

# The service starts during a boot or a converge, which apt would slow down.
_NOT_BEFORE = time.monotonic() + 120
DATABASE_DIRECTORIES = ("/var/lib/postgresql/*/*", "/var/lib/postgresql/*/*/pg_wal")


def units(settings: Settings) -> Iterator[Sample]:
    report = node.units(settings)
    for unit, state in report["services"].items():
        yield gauge("unit_active", state in ("active", "reloading"), unit=unit)
    for unit in report["failed"]:
        yield gauge("unit_failed", 1, unit=unit)


def certificates(settings: Settings) -> Iterator[Sample]:
    """Whichever expires first of each kind. Services may still use a `.previous` file (role pki)."""
    files = {name: node.CERTIFICATE.findall(text) for name, text in node.certificates(settings).items()}
    chain = [*files["node.crt"], *files.get("node.crt.previous", ())]
    # The first one is the cluster's CA. The others may be about to be removed.
    authorities = [*files["ca.crt"][:1], *files.get("ca.crt.previous", ())[:1]]
    for kind, candidates in (("host", chain), ("ca", authorities)):
        expiry, start = min(map(_validity, candidates))
        yield gauge("certificate_start_timestamp_seconds", start, kind=kind)
        yield gauge("certificate_expiry_timestamp_seconds", expiry, kind=kind)


@functools.lru_cache(maxsize=32)
def _validity(certificate: str) -> tuple[float, float]:
    """The expiry, and then the start."""
    start, expiry = validity(certificate)
    return expiry, start


def acme(settings: Settings) -> Iterator[Sample]:
    for name, state in probe.acme(settings).items():
        yield gauge("acme_start_timestamp_seconds", state["not_before"], name=name)
        yield gauge("acme_expiry_timestamp_seconds", state["not_after"], name=name)
        yield gauge("acme_failure_timestamp_seconds", round(state["failing_since"]), name=name)


def vips(settings: Settings) -> Iterator[Sample]:
    assigned = set(map(ipaddress.ip_address, probe.addresses(settings)))
    blocked = {*probe.holds(settings), *probe.given_up(settings)}
    for vip in settings["addresses"]:
        name = vip["name"]
        yield gauge("vip_assigned", ipaddress.ip_interface(vip["address"]).ip in assigned, name=name)
        yield gauge("vip_preferred", vip["owner"] == settings["host"], name=name)
        yield gauge("vip_blocked", name in blocked, name=name)


def own_address(settings: Settings) -> Iterator[Sample]:
    """For a load balancer without VIPs. With them, lb-invariants reports the certificates."""
    yield gauge("load_balancer_drained", probe.public_drained(settings))
    if state := probe.dns_failover(settings):
        yield gauge("dns_failover_failing", bool(state["error"]))
    for file, days in hand_over.certificates().items():
        yield gauge("load_balancer_certificate_days", days, file=file)


def cache(_settings: Settings) -> Iterator[Sample]:
    login = settings_of(SUFFIX)  # on every run, because a rotation changes it
    try:
        report = Valkey(login["user"], login["password"]).inspect().report()
    except StoppedError:
        return  # unit_active reports that
    yield gauge("cache_primary", report["leads"])
    yield gauge("cache_in_sync", report["in_sync"])
    yield gauge("cache_memory_bytes", report["memory_bytes"])
    yield gauge("cache_memory_limit_bytes", report["memory_limit_bytes"])


def object_store(settings: Settings) -> Iterator[Sample]:
    state = garage.object_store(settings)
    yield gauge("object_store_quorum", state["has_quorum"])
    yield gauge("object_store_full", state["is_full"])
    yield gauge("object_store_missing_blocks", state["missing_blocks"])
    yield gauge("object_store_failing_workers", len(state["worker_errors"]))
    yield gauge("object_store_alone", state["is_alone"])
    for member, is_up in state["members"].items():
        yield gauge("object_store_connected", is_up, member=member)


def database_space(_settings: Settings) -> Iterator[Sample]:
    if paths := [path for pattern in DATABASE_DIRECTORIES for path in glob.glob(pattern)]:
        yield gauge("database_free_bytes", min(node.usage(path)["space"]["free"] for path in paths))


def disk_budget(_settings: Settings) -> Iterator[Sample]:
    """Names each file system by a directory, because this service's sandbox has other mount points."""
    paths = {os.stat(path).st_dev: path for path in reversed(protected_paths())}
    for path in paths.values():
        if reserve_bytes(path):
            yield gauge("disk_room_bytes", room_bytes(path), path=path)
            yield gauge("disk_size_bytes", shutil.disk_usage(path).total, path=path)


def updates(_settings: Settings) -> Iterator[Sample]:
    if time.monotonic() < _NOT_BEFORE:
        return
    for package in _security_updates(apt_state()):
        yield gauge("patch_pending", 1, name=f"update of {package}")
    if reboot_reasons():
        yield gauge("patch_pending", 1, name="reboot")
    elif restartable_units():
        yield gauge("patch_pending", 1, name="restart of services")


@functools.lru_cache(maxsize=1)
def _security_updates(_apt_state: str) -> list[str]:
    return [update.name for update in pending() if update.security]
