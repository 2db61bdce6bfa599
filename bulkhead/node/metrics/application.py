"""Collectors for the application: its release, services, logins and tasks, and its public addresses."""

from __future__ import annotations

import ssl
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from bulkhead.node.application import health, task_metrics
from bulkhead.node.application.process import RUNS
from bulkhead.node.brokers.login import broker_login
from bulkhead.node.caches.login import cache_login
from bulkhead.node.databases.login import database_login
from bulkhead.node.files import PKI
from bulkhead.node.http_client import Connection
from bulkhead.node.load_balancers.dns_lookup import may_resolve_to
from bulkhead.node.load_balancers.probe import dns_failover
from bulkhead.node.metrics.gauges import Sample, gauge
from bulkhead.node.object_stores.login import uploads_login
from bulkhead.node.probing import Settings
from bulkhead.node.release import host
from bulkhead.node.release.listing import listing

LOGINS = {login.__name__: login for login in (database_login, broker_login, cache_login, uploads_login)}

RUNNING = "active/running"
# Status messages to systemd (docs/workers.md).
HOLDS_LEASE, NO_BROKER = "holds the lease", "no broker"
ENDPOINT_SECONDS = 5
COOKIES = health.Cookies()


def pools(settings: Mapping[str, Mapping[str, Any]]) -> Iterator[Sample]:
    for name, pool in settings.items():
        yield gauge("pool_min_healthy", pool.get("min_healthy", 1), pool=name)


def release(settings: Settings) -> Iterator[Sample]:
    this_host = host.load()
    report = listing(this_host)
    yield gauge("release_info", 1, release=report["current"] or "")
    if settings["is_worker"]:
        yield gauge("worker_drained", report["drained"] is not None)
    is_behind = bool(report.get("behind"))
    yield gauge("deploy_missed", is_behind)
    if is_behind or not report["current"]:
        return
    wanted = this_host.wanted
    for service in this_host.services:
        kind, name = service.kind, service.name
        # Of any release: during a deploy, two run side by side.
        releases = [release for release, state in report[kind][name]["running"].items() if state == RUNNING]
        statuses = [report["said"].get(service.unit(release), "") for release in releases]
        if service in wanted:
            yield gauge("service_up", bool(releases), kind=kind, name=name)
        if kind == "queues" and statuses:
            yield gauge(
                "worker_connected", not all(text.startswith(NO_BROKER) for text in statuses), queue=name
            )
        if kind in ("beat", "singles"):
            is_held = any(text == RUNS or text.startswith(HOLDS_LEASE) for text in statuses)
            yield gauge("lease_held", is_held, kind=kind, name=name)
    if report["drained"] is None:
        yield from _timers(report["timers"], settings["host"])


def _timers(timers: Mapping[str, Any], this_host: str) -> Iterator[Sample]:
    for name, timer in timers.items():
        last = timer["last"] or {}
        is_unfinished = last.get("host") == this_host and "said" not in last
        yield gauge("timer_enabled", timer["waits"], timer=name)
        yield gauge("timer_interrupted", is_unfinished and not timer["runs"], timer=name)


def logins(settings: Settings) -> Iterator[Sample]:
    """The probes read the application's settings on every run, so they follow a rotation."""
    for probe in settings["probes"]:
        reason = LOGINS[probe](settings)
        yield gauge("login_refused", reason is not None, service=probe.removesuffix("_login"))


def tasks(settings: Settings) -> str:
    return task_metrics.exposition(settings["group"])


def endpoints(settings: Settings) -> Iterator[Sample]:
    """Requests the readiness path through every public address, as `bulkhead status` does."""
    # The directory, because the system's bundle takes longer to load than the requests.
    context = ssl.create_default_context(
        cafile=PKI + "ca.crt",
        capath=ssl.get_default_verify_paths().capath,
        cadata=settings.get("ca_certificate") or None,
    )
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # an operator's CA may lack extensions that it requires

    serving: dict[str, int | None] = {}  # the status, by address

    def check(endpoint: Mapping[str, str]) -> list[Sample]:
        started = time.monotonic()
        status = _status(endpoint["address"], settings["path"] or health.ANY_PAGE, context, settings)
        is_up = status is not None and health.is_good(status, stated=bool(settings["path"]))
        if is_up:
            serving[endpoint["address"]] = status
        return [
            gauge("endpoint_up", is_up, name=endpoint["name"]),
            gauge("endpoint_response_seconds", round(time.monotonic() - started, 4), name=endpoint["name"]),
        ]

    with ThreadPoolExecutor() as pool:
        for samples in pool.map(check, settings["addresses"]):
            yield from samples
        # The site is up while any load balancer serves on its own address.
        results = list(pool.map(check, settings.get("hosts", [])))
    for endpoint, (is_up, _) in zip(settings.get("hosts", []), results, strict=True):
        yield gauge("host_endpoint_up", is_up.value, **is_up.labels)
        if name := settings["public_name"]:
            yield gauge("dead_host_in_dns", not is_up.value and _is_in_dns(name, endpoint), **is_up.labels)
    if results:
        is_up, seconds = min(results, key=lambda samples: (-samples[0].value, samples[1].value))
        yield from (gauge(sample.name, sample.value, name="public") for sample in (is_up, seconds))
    if settings.get("waives_page"):
        yield gauge("front_page_waived", 1)
    elif serving:
        address, status = serving.popitem()
        status = _status(address, health.ANY_PAGE, context, settings) if settings["path"] else status
        if status and (status < 400 or status == 404):
            yield gauge("front_page_found", status < 400)


def _is_in_dns(name: str, endpoint: Mapping[str, str]) -> bool:
    published = dns_failover({}).get("published")
    return endpoint["name"] in published if published else may_resolve_to(name, endpoint["address"])


def _status(address: str, path: str, context: ssl.SSLContext, settings: Settings) -> int | None:
    name = settings["public_name"] or address
    headers = {"Host": health.host_header(name), "User-Agent": "bulkhead-metrics"}
    headers |= settings.get("headers", {}) | ({"Cookie": COOKIES.header} if COOKIES.header else {})
    connection = Connection(address, settings["port"], seconds=ENDPOINT_SECONDS, tls=context, name=name)
    try:
        response = connection.fetch(path, headers, max_bytes=1 << 20)
    except OSError:
        return None
    COOKIES.update(response.status, response.headers.items())
    return response.status
