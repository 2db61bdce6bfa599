"""Busy threads, slow clients and hung requests, through a load balancer that checks the server's health.

The pool `web` has 8 threads; `api` has 2, a queue of 1 s and no buffer. Requests time out after 15 s,
and bodies are limited to 2 MB.
"""

import csv
import json
import shlex
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest
from releases import Cluster

from bulkhead.cluster.connections import Result
from bulkhead.config.inventory import Host
from bulkhead.operations.releases.manifest import Release
from bulkhead.status.facts import probe_hosts
from tests.scenario import wait_until

testinfra_hosts = ["local://"]
THREADS = 8
SHOW = """
import socket
link = socket.socket(socket.AF_UNIX)
link.connect("{}")
link.sendall(b"show stat\\n")
print(link.makefile().read())
"""


def answered(result: Result) -> str:
    return result.stdout.split()[1] if result.stdout else result.stderr


def statistics(told: str) -> Iterator[dict[str, str]]:
    return csv.DictReader(told.removeprefix("# ").splitlines())


def health(cluster: Cluster) -> str:
    """How the load balancer sees the server."""
    output = cluster.connections.run(
        cluster.builder, f"python3 -c {shlex.quote(SHOW.format('/run/haproxy/admin.sock'))}"
    ).stdout
    rows = {(row["pxname"], row["svname"]): row for row in statistics(output)}
    return rows["pool_web", "app1"]["status"]


def crowd(cluster: Cluster, count: int, path: str) -> list[str]:
    """The responses to this many concurrent requests."""
    client = f"curl --silent --output /dev/null --write-out '%{{http_code}}\\n' 'http://127.0.0.1:8080{path}'"
    script = f"for client in $(seq {count}); do {client} & done; wait"
    return cluster.connections.run(cluster.builder, script).stdout.split()


@contextmanager
def held(cluster: Cluster, host: Host) -> Iterator[None]:
    """During the block, requests for /hold get no response, and slow clients stay slow."""
    cluster.connections.run(host, "touch /run/hold")
    try:
        yield
    finally:
        cluster.connections.run(host, "rm /run/hold")


@pytest.mark.usefixtures("serving")
def test_requests_wait_while_all_threads_are_busy_and_the_server_stays_up(cluster: Cluster) -> None:
    with ThreadPoolExecutor() as clients:
        with held(cluster, cluster.app):
            busy = clients.submit(crowd, cluster, 2 * THREADS, "/hold")
            wait_until(
                lambda: queue(cluster, "queue:web", "BACKEND", "qcur") == THREADS, 40, "half of them wait"
            )
            short = clients.submit(crowd, cluster, THREADS, "/")
            before = queue(cluster, "checks:web", "BACKEND", "hrsp_2xx")
            wait_until(lambda: queue(cluster, "checks:web", "BACKEND", "hrsp_2xx") > before + 3, 40, "checks")
            assert health(cluster) == "UP"
            assert not short.done()
            status = probe_hosts(cluster.inventory, cluster.connections, [cluster.app])["app1"].busy["web"]
            assert status.waiting == 2 * THREADS
        assert short.result() == ["200"] * THREADS
        assert busy.result() == ["200"] * 2 * THREADS


def waiting(cluster: Cluster) -> int:
    return queue(cluster, "queue:web", "BACKEND", "qcur")


def queue(cluster: Cluster, backend: str, row_of: str, field: str) -> int:
    """The counters of the server's request queue."""
    output = cluster.node(f"python3 -c {shlex.quote(SHOW.format('/run/request-queue/admin.sock'))}").stdout
    rows = {(row["pxname"], row["svname"]): row for row in statistics(output)}
    return int(rows[backend, row_of][field])


@pytest.mark.parametrize("way", ["send", "read"])
@pytest.mark.usefixtures("serving")
def test_slow_clients_take_no_thread(cluster: Cluster, way: str) -> None:
    cluster.connections.put(
        cluster.builder, Path(__file__).parent / "slow_clients.py", "/run/slow_clients.py"
    )
    program = f"python3 /run/slow_clients.py {5 * THREADS} {way} /run/hold"
    with ThreadPoolExecutor() as pool:
        with held(cluster, cluster.builder):
            slow = pool.submit(cluster.connections.run, cluster.builder, program)
            wait_until(lambda: connections(cluster) >= 5 * THREADS, 40, "the slow clients are connected")
            wait_until(lambda: working(cluster) == 0, 150, "none of them has a thread")
            assert answered(cluster.get("/")) == "200"
            assert not slow.done()
        assert json.loads(slow.result().stdout) == ([200] * 5 * THREADS if way == "send" else [])


def connections(cluster: Cluster) -> int:
    return len(cluster.node("ss -Htn state established '( sport = :8001 )'").stdout.splitlines())


def working(cluster: Cluster, pool: str = "web") -> int:
    """Requests that Gunicorn is handling."""
    return queue(cluster, f"queue:{pool}", "gunicorn", "scur")


def test_hung_request_times_out_and_the_others_of_its_process_finish(
    cluster: Cluster, serving: Release
) -> None:
    before = cluster.pids("api", serving.id)
    with ThreadPoolExecutor() as clients:
        started = time.monotonic()
        hung = clients.submit(cluster.ask, "/api/slow?seconds=600", 8002)
        time.sleep(11)  # so that the second one is still running when the first times out
        other = clients.submit(cluster.ask, "/api/slow?seconds=6", 8002)
        assert answered(hung.result()) == "504"
        assert time.monotonic() - started >= 15
        assert answered(other.result()) == "200"
    wait_until(lambda: not set(before) & set(cluster.pids("api", serving.id)), 30, "its process has exited")
    wait_until(lambda: len(cluster.pids("api", serving.id)) == len(before), 30, "the process is replaced")
    assert answered(cluster.ask("/", 8002)) == "200"


@pytest.mark.usefixtures("serving")
def test_queued_request_times_out_after_the_pools_limit(cluster: Cluster) -> None:
    with ThreadPoolExecutor() as clients, held(cluster, cluster.app):
        busy = [clients.submit(cluster.ask, "/api/hold", 8002) for _ in range(2)]
        wait_until(lambda: working(cluster, "api") == 2, 40, "both threads are busy")
        late = cluster.ask("/", 8002)
        assert answered(late) == "503"
        assert "x-bulkhead-reason: queue_timeout" in late.stdout.lower()
        del busy


@pytest.mark.usefixtures("serving")
@pytest.mark.parametrize("client", ["192.0.2.7", "2001:db8::7"])
def test_application_sees_the_forwarded_client_address(cluster: Cluster, client: str) -> None:
    response = cluster.ask("/who", 8001, f"--header 'X-Forwarded-For: {client}'")
    assert response.stdout.splitlines()[-1] == f"{client} 8001 https {client}"
    assert cluster.ask("/who", 8001).stdout.splitlines()[-1] == "198.18.16.61 8001 https -"


@pytest.mark.parametrize("framing", ["", "--header 'Transfer-Encoding: chunked'"])
@pytest.mark.usefixtures("serving")
def test_bodies_arrive_up_to_the_limit_of_their_pool(cluster: Cluster, framing: str) -> None:
    def upload(size: int, port: int) -> Result:
        cluster.connections.run(cluster.builder, f"truncate --size={size} /run/body")
        return cluster.ask("/upload", port, f"--header Expect: --data-binary @/run/body {framing}")

    limit = 2 * 1024 * 1024
    assert upload(limit, 8002).stdout.endswith(f"\n{limit}")
    refused = upload(limit + 1, 8002)
    assert answered(refused) == "413"
    assert "x-bulkhead-reason: too_large" in refused.stdout.lower()
    assert upload(limit + 1, 8001).stdout.endswith(f"\n{limit + 1}")


@pytest.mark.usefixtures("serving")
def test_burst_of_quick_requests_is_queued(cluster: Cluster) -> None:
    """Five times as many as the pool could serve in its queue timeout at one second each."""
    with ThreadPoolExecutor() as clients, held(cluster, cluster.app):
        burst = clients.submit(cluster.ask, "/api/hold?[1-12]", 8002, "--parallel --parallel-immediate")
        wait_until(lambda: queue(cluster, "queue:api", "BACKEND", "qmax") >= 10, 40, "ten requests wait")
    assert "queue_full" not in burst.result().stdout


@pytest.mark.usefixtures("serving")
def test_long_urls_and_large_headers_are_accepted(cluster: Cluster) -> None:
    cookie = f"--header 'Cookie: a={'x' * 14000}'"
    assert answered(cluster.ask(f"/?{'q' * 14000}", 8001)) == "200"
    assert answered(cluster.ask("/", 8001, cookie)) == "200"
    # hg sends the heads of a repository in many headers.
    heads = " ".join(f"--header 'X-HgArg-{number}: {'h' * 1000}'" for number in range(28))
    assert answered(cluster.ask("/", 8001, heads)) == "200"
