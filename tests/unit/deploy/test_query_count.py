"""Django's queries, counted by the pools' workers in a real Gunicorn."""

import re
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from bulkhead.node.http_client import Connection
from tests import loopback
from tests.gunicorn_service import ROOT, SECONDS, Pool, installed
from tests.scenario import LONG

pytestmark = pytest.mark.real_programs


@pytest.fixture(scope="module", params=["django52", "django42", "django61"] if LONG else ["django52"])
def gunicorn(request, tmp_path_factory):
    program = installed(tmp_path_factory.mktemp("release") / "venv")
    locked = (ROOT / f"tests/schema/requirements/{request.param}.txt").read_text()
    pins = re.findall(r"(?m)^(?:django|asgiref|sqlparse)==\S+", locked)
    uv = Path(sys.executable).with_name("uv")
    loopback.run(uv, "pip", "install", "--no-deps", "--python", program.with_name("python"), *pins)
    return program


@pytest.fixture(scope="module", params=[("gunicorn_worker", "wsgi"), ("asgi_worker", "asgi")], ids=str)
def pool(gunicorn, request, tmp_path_factory):
    worker, entry = request.param
    settings = {"threads": 4, "worker_connections": 5, "pythonpath": str(ROOT)}
    directory = tmp_path_factory.mktemp("pool")
    with closing(Pool(gunicorn, directory, worker, f"tests.query_site:{entry}", **settings)) as started:
        started.start("one")
        started.switch("one")
        yield started


def get(pool, path, **headers):
    """The status, the body, and the number and time of queries as the load balancers read them."""
    with closing(Connection(str(pool.directory / "web.sock"), seconds=SECONDS)) as connection:
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        queries, milliseconds = response.getheader("X-Bulkhead-Queries").split(",")[-2:]
        return response.status, response.read().decode(), int(queries), int(milliseconds)


def test_concurrent_requests_count_their_own_queries_in_all_databases(pool):
    counts = [0, 1, 876, 40] * 5
    with ThreadPoolExecutor(4) as clients:
        responses = list(clients.map(lambda count: get(pool, f"/queries/{count}")[:3], counts))
    assert responses == [(200, "1" * count, count) for count in counts]


def test_time_is_that_of_the_queries(pool):
    assert get(pool, "/slow")[3] > 0
    assert get(pool, "/queries/0")[3] == 0


def test_failed_query_counts_and_raises_its_own_error(pool):
    assert get(pool, "/failing")[:3] == (409, "", 1)


def test_stream_is_complete_and_counts_until_its_headers(pool):
    assert get(pool, "/stream")[:3] == (200, "111", 1)


def test_client_cannot_set_the_count(pool):
    assert get(pool, "/queries/2?X-Bulkhead-Queries=7,7", **{"X-Bulkhead-Queries": "7,7"})[2] == 2
