"""A slow page is found in one step. A table lock makes the page slow, so nothing is deployed or written."""

import json
import shlex
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from bulkhead.cluster.connections import cluster
from bulkhead.cluster.monitors import monitors_of
from bulkhead.config import inventory
from bulkhead.dashboard import data
from bulkhead.dashboard.panels import PAGES
from bulkhead.node.load_balancers.haproxy_meter import METRICS
from bulkhead.status.outside import Connection, client_context
from tests.lab_operator import bulkhead, healthy_status, on, status
from tests.scenario import wait_until

LOCK = "BEGIN; LOCK entries_row; SELECT pg_sleep(4); COMMIT"
PATH = "GET /rows"


def get(path):
    """The response's headers. The request tries to set its own count."""
    environment = inventory.load()
    name, address = environment.variables["public_names"][0], environment.public_addresses[0]
    with closing(Connection(address, name, client_context(environment), timeout_seconds=30)) as connection:
        connection.request("GET", path, headers={"Host": name, "X-Bulkhead-Queries": "77,77"})
        response = connection.getresponse()
        response.read()
    assert response.status == 200
    return response.headers


@pytest.fixture(scope="module")
def slow_response():
    primary = healthy_status()["database"]["leader"]
    command = f"cd / && runuser -u postgres -- psql journal --command {shlex.quote(LOCK)}"
    with ThreadPoolExecutor(1) as background:
        lock = background.submit(on, primary, command)
        while not lock.done():
            started = time.monotonic()
            headers = get("/rows")
            if time.monotonic() - started > 2:
                return headers
            time.sleep(0.2)  # poll interval
    pytest.fail(f"No request waited for the lock: {lock.result()}")


def test_counts_do_not_reach_the_client(slow_response):
    assert [name for name in slow_response if name.lower().startswith("x-bulkhead")] == []


def test_logs_list_the_slow_request_with_its_queries(slow_response):
    fast_id, slow_id = get("/banner")["X-Request-ID"], slow_response["X-Request-ID"]

    def slow_requests():
        lines = bulkhead("logs", "--slower-than", "1.5s", "--since", "5m", "--json").splitlines()
        entries = [json.loads(line) for line in lines if line.startswith("{")]
        return {entry["request_id"]: entry["request"] for entry in entries}

    wait_until(lambda: slow_id in slow_requests(), 20, "the slow request is in the log")
    requests = slow_requests()
    assert fast_id not in requests
    assert requests[slow_id]["queries"] == 1
    assert 1000 < requests[slow_id]["milliseconds_queries"] <= requests[slow_id]["milliseconds_total"]
    assert "queries=1 " in bulkhead("logs", "--request", slow_id)


@pytest.mark.usefixtures("slow_response")
def test_status_names_the_path():
    def queries_by_path():
        return {path["path"]: path["queries"] for pool in status()["traffic"] for path in pool["slow_paths"]}

    wait_until(lambda: queries_by_path().get(PATH) == 1, 20, "status names the path")
    healthy_status()


@pytest.mark.usefixtures("slow_response")
def test_dashboard_names_the_path():
    with cluster() as (environment, connections):
        monitor = monitors_of(environment, connections)[0]

        def queries_by_path():
            panels = data.page(monitor, data.View(PAGES[0], 900), data.clock(monitor).now)["panels"]
            (table,) = [panel for panel in panels if panel["title"] == "Slowest paths"]
            return {path: queries for path, _pool, _mean, queries, *_ in table["rows"]}

        wait_until(lambda: queries_by_path().get(PATH) == 1, 60, "the dashboard names it", poll_seconds=3)


def test_application_cannot_read_the_paths():
    assert on("host1", f"runuser -u journal -- test -r {METRICS} || ls {METRICS}").strip() == str(METRICS)
