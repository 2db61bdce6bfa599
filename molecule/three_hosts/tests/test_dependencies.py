"""A stalled or lost dependency delays requests, and takes no healthy server out of service."""

import shlex
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from bulkhead.config import inventory
from bulkhead.operations.skeleton.containers import Nodes
from tests.lab_operator import findings, healthy_status, on
from tests.load import FAILING_SECONDS, clients_at, visitors
from tests.scenario import only_long, shortened, wait_until
from tests.sequence.site import Site

HOSTS = ("host1", "host2", "host3")
STALL_SECONDS = 6
SLEEP = "SELECT pg_sleep(18)"
SLEEPERS = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"


def others(host):
    return [name for name in HOSTS if name != host]


def query(host, statement):
    return on(host, f"cd / && runuser -u postgres -- psql -XAtc {shlex.quote(statement)} journal")


def cache_primary():
    return next(cache["name"] for cache in healthy_status()["caches"] if cache["role"] == "primary")


def ejected_servers(balancer, since):
    lines = on(balancer, f"journalctl --namespace='*' --unit haproxy --output cat --since @{since:.0f}")
    return {host for host in HOSTS if f"pool_web/{host} is DOWN" in lines}


@contextmanager
def frozen(host, units):
    on(host, f"systemctl kill --signal=STOP {units}")
    try:
        yield
    finally:
        on(host, f"systemctl kill --signal=CONT {units}")


def stall_patroni(host):
    kill = "systemctl kill --kill-whom=main patroni --signal"
    on(host, f"{kill} STOP; sleep {STALL_SECONDS}; {kill} CONT")


def stall_host(host):
    nodes = Nodes.of(inventory.load())
    nodes.freeze(host)
    time.sleep(STALL_SECONDS)  # the fault itself
    nodes.thaw(host)


@pytest.mark.parametrize("stall", shortened([stall_patroni, stall_host], [stall_patroni]))
def test_stalled_primary_keeps_its_connections(stall):
    primary = healthy_status()["database"]["leader"]
    if stall is stall_host and cache_primary() == primary:  # a frozen cache does close its connections
        on(primary, "systemctl restart valkey-server")
        wait_until(lambda: cache_primary() != primary, 60, "the cache has another primary")
    code = f"import os, psycopg; psycopg.connect(os.environ['DATABASE_URL']).execute('{SLEEP}')"
    with ThreadPoolExecutor() as pool:
        session = pool.submit(
            on, others(primary)[0], f'/usr/local/lib/bulkhead/release run python -c "{code}"'
        )
        wait_until(lambda: query(primary, SLEEPERS), 60, "the query")
        with visitors(stall.__name__, clients_at(others(primary))) as visits:
            stall(primary)
        assert healthy_status()["database"]["leader"] == primary
        session.result()
    assert visits.failed() == []


@only_long
def test_requests_wait_for_the_caches_next_primary():
    primary = cache_primary()
    clients, started = clients_at(HOSTS), time.time()
    with (
        frozen(primary, "valkey-watch valkey-server"),
        visitors("the cache's primary is frozen", clients) as visits,
    ):
        pass
    assert visits.failed(after=FAILING_SECONDS) == []
    assert ejected_servers(primary, started) == set()


@only_long
def test_jobs_are_queued_while_a_broker_is_frozen():
    healthy_status()
    clients, started = clients_at(HOSTS), time.time()
    assert not any(clients["jobs"]() for _ in range(12))  # so that the servers have connections to lose
    with (
        frozen("host1", "rabbitmq-server"),
        visitors("a broker is frozen", clients) as visits,
    ):
        pass
    assert visits.failed(after=FAILING_SECONDS) == []
    assert ejected_servers("host1", started) == set()


@only_long
def test_server_that_alone_cannot_reach_the_database_leaves_the_pool():
    healthy_status()
    chain = "add table ip broken; add chain ip broken out { type filter hook output priority 0; }"
    rule = "add rule ip broken out meta skuid journal tcp dport 5432 reject with tcp reset"
    started = time.time()
    on("host3", f"nft '{chain}; {rule}'")
    try:
        with visitors("one server is broken", clients_at(HOSTS)):
            wait_until(lambda: ejected_servers("host1", started) == {"host3"}, 60, "it has left the pool")
    finally:
        on("host3", "nft delete table ip broken")


def test_other_pages_work_while_the_front_page_fails_everywhere():
    primary, site, started = healthy_status()["database"]["leader"], Site(inventory.load()), time.time()
    query(primary, "ALTER TABLE entries_photo RENAME TO missing")
    try:
        wait_until(lambda: ejected_servers("host1", started) == {*HOSTS}, 60, "all checks fail")
        assert site.request("POST", "/rows/0", site.addresses[0])
        assert ("endpoint_failing", "host1") in findings()
    finally:
        query(primary, "ALTER TABLE missing RENAME TO entries_photo")
    healthy_status()
