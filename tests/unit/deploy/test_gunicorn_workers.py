"""The pools' workers in a real Gunicorn: which release gets a request, and how each release stops."""

import itertools
import signal
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from bulkhead.node.release.instances import move
from tests.gunicorn_service import Pool, installed
from tests.websocket import WebSocket

pytestmark = pytest.mark.real_programs
STAYS = {"X-Bulkhead-Stays-Open": "60"}


@pytest.fixture(scope="session")
def gunicorn(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return installed(tmp_path_factory.mktemp("release") / "venv")


@pytest.fixture
def processes() -> int:
    return 1


@pytest.fixture
def asgi(gunicorn: Path, tmp_path: Path, processes: int, request: pytest.FixtureRequest) -> Iterator[Pool]:
    """Two request slots in each process. Its parameter is the drain deadline."""
    pool = Pool(
        gunicorn, tmp_path, "asgi_worker", "live:application",
        workers=processes, worker_connections=2, timeout=3, asgi_disconnect_grace_period=3,
        graceful_timeout=getattr(request, "param", 20),
    )  # fmt: skip
    yield pool
    pool.close()


@pytest.fixture
def wsgi(gunicorn: Path, tmp_path: Path, processes: int) -> Iterator[Pool]:
    pool = Pool(
        gunicorn, tmp_path, "gunicorn_worker", "example:application",
        workers=processes, threads=2, worker_connections=2, timeout=3, graceful_timeout=20,
    )  # fmt: skip
    yield pool
    pool.close()


@pytest.fixture(params=["asgi", "wsgi"])
def pool(request: pytest.FixtureRequest, processes: int) -> Any:
    return request.getfixturevalue(request.param)


def lower(headers: dict[str, str]) -> dict[str, str]:
    return {name.lower(): value for name, value in headers.items()}


def test_a_release_gets_requests_when_it_is_current(pool: Pool) -> None:
    pool.start("old")
    with ThreadPoolExecutor() as clients:
        early = clients.submit(pool.ask, "/")
        time.sleep(1.5)  # long enough for a response
        assert not early.done()
        pool.switch("old")
        assert early.result()[0] == 200
    pool.start("new")
    assert {lower(pool.ask("/")[1])["x-release"] for _ in range(20)} == {"old"}


@pytest.mark.parametrize("processes", [2])
def test_flips_back_and_forth_lose_no_request(pool: Pool) -> None:
    """Each POST has a length of its own, which the application returns."""
    numbers, done, served = itertools.count(1), threading.Event(), []

    def post() -> str:
        number = next(numbers)
        status, headers, body = pool.ask("/upload", body="x" * number)
        assert (status, body) == (200, str(number))
        return lower(headers)["x-served-by"]

    def client() -> None:
        while not done.wait(0.01):
            served.append(post())

    for instance in ("old", "new", "new-next"):
        pool.start(instance)
    pool.switch("old")
    with ThreadPoolExecutor() as threads:
        clients = [threads.submit(client) for _ in range(3)]
        try:
            for instance in ("new", "old", "new", "new-next", "new", "old"):
                pool.switch(instance)
                assert {post() for _ in range(20)} == {instance}
        finally:
            done.set()
    assert [client.exception() for client in clients] == [None] * 3
    assert {"old", "new"} <= set(served)


def test_health_checks_keep_their_session_to_themselves(pool: Pool) -> None:
    pool.start("old")
    pool.switch("old")
    cookies = [pool.ask("/session", headers={"X-Bulkhead-Check": "1"})[2] for _ in range(3)]
    assert cookies == ["", "csrf=1; session=2", "csrf=1; session=2"]
    assert pool.ask("/session")[2] == ""


def test_the_old_release_serves_until_its_successor_accepts(pool: Pool) -> None:
    pool.start("old")
    pool.switch("old")
    move(pool.directory / "current", "new")
    assert {lower(pool.ask("/")[1])["x-release"] for _ in range(20)} == {"old"}


def test_only_probes_get_the_release_header(pool: Pool) -> None:
    pool.start("one")
    pool.switch("one")
    assert "x-bulkhead-release" not in lower(pool.ask("/")[1])
    assert lower(pool.ask("/", headers={"X-Bulkhead-Probe": "1"})[1])["x-bulkhead-release"] == "one"


def test_queries_are_unknown_without_django(pool: Pool) -> None:
    pool.start("one")
    pool.switch("one")
    assert lower(pool.ask("/")[1])["x-bulkhead-queries"] == "-1,-1"


def test_the_old_release_finishes_its_requests_and_loses_none(pool: Pool) -> None:
    pool.start("old")
    pool.switch("old")
    pool.start("new")
    with ThreadPoolExecutor() as clients:
        slow = clients.submit(pool.ask, "/slow?seconds=2")
        time.sleep(0.5)  # until it has started
        pool.switch("new")
        pool.signal("old", signal.SIGTERM)
        responses = [pool.ask("/") for _ in range(200)]
        assert [status for status, _, _ in responses if status != 200] == []
        status, headers, body = slow.result()
    assert (status, lower(headers)["x-release"], body) == (200, "old", "done\n")
    pool.ended("old")
    assert lower(pool.ask("/")[1])["x-release"] == "new"


def test_hung_request_restarts_its_process_without_failing_others(asgi: Pool) -> None:
    asgi.start("one")
    asgi.switch("one")
    before = lower(asgi.ask("/")[1])["x-process"]
    asgi.ask("/hang", seconds=0.5)  # gives up, as the request queue does
    with ThreadPoolExecutor() as clients:
        slow = clients.submit(asgi.ask, "/slow?seconds=12")
        asgi.wait(lambda: lower(asgi.ask("/")[1])["x-process"] != before, "replaced")
        status, headers, _ = slow.result()
    assert status == 200
    assert lower(headers)["x-process"] == before
    assert "GET /hang" in asgi.log("one")
    assert "cancelled" in asgi.log("one")


def test_websockets_move_to_the_next_release(asgi: Pool) -> None:
    asgi.start("old")
    asgi.switch("old")
    clients = [WebSocket(asgi.connect(), "/live/chat") for _ in range(20)]
    assert {client.ask("hello") for client in clients} == {"old hello"}
    asgi.start("new")
    asgi.switch("new")
    assert {client.ask("hello") for client in clients} == {"old hello"}  # so a revert closes none
    asgi.signal("old", signal.SIGTERM)
    assert {client.closed() for client in clients} == {1012}
    asgi.ended("old")
    assert "a websocket ended with 1012" in asgi.log("old")
    assert "the application has shut down" in asgi.log("old")
    assert WebSocket(asgi.connect(), "/live/chat").ask("hello") == "new hello"


@pytest.mark.parametrize("asgi", [5], indirect=True)
def test_a_stream_ends_at_the_drain_deadline(asgi: Pool) -> None:
    asgi.start("old")
    asgi.switch("old")
    with ThreadPoolExecutor() as clients:
        stream = clients.submit(asgi.ask, "/live/events?seconds=60", headers=STAYS)
        time.sleep(0.5)  # until it has started
        asgi.signal("old", signal.SIGTERM)
        asgi.ended("old")
        assert "whole" not in stream.result()[2]
    # Gunicorn kills a process that is still there at the deadline.
    assert "the application has shut down" in asgi.log("old")


def test_websockets_and_streams_use_no_request_slot(asgi: Pool) -> None:
    asgi.start("one")
    asgi.switch("one")
    held = [WebSocket(asgi.connect(), "/live/chat") for _ in range(10)]
    with ThreadPoolExecutor(20) as clients:
        streams = [clients.submit(asgi.ask, "/live/events?seconds=5", headers=STAYS) for _ in range(5)]
        (asgi.directory / "hold").touch()
        busy = [clients.submit(asgi.ask, "/hold") for _ in range(2)]
        time.sleep(1)  # until both slots are taken
        late = clients.submit(asgi.ask, "/")
        time.sleep(1)  # long enough for a response
        assert not late.done()
        (asgi.directory / "hold").unlink()
        assert late.result()[0] == 200
        assert [request.result()[0] for request in busy] == [200, 200]
        assert {request.result()[2][-14:] for request in streams} == {"\ndata: whole\n\n"}
    assert {client.ask("still there") for client in held} == {"one still there"}


def test_asking_for_a_stream_does_not_bypass_the_slots(asgi: Pool) -> None:
    asgi.start("one")
    asgi.switch("one")
    (asgi.directory / "hold").touch()
    with ThreadPoolExecutor(20) as clients:
        crowd = [clients.submit(asgi.ask, "/hold", headers=STAYS) for _ in range(10)]
        asgi.wait(lambda: "holding" in asgi.log("one"), "busy")
        status, headers, _ = asgi.ask("/", headers={"X-Bulkhead-Stays-Open": "1"})
        assert (status, lower(headers)["x-bulkhead-reason"]) == (503, "queue_timeout")
        assert asgi.log("one").count("holding") == 1
        assert asgi.ask("/readyz", headers={"X-Bulkhead-Check": "1"})[0] == 200
        assert asgi.ask("/")[0] == 200  # from the queue
        (asgi.directory / "hold").unlink()
        assert {request.result()[0] for request in crowd} == {200}
    assert "Traceback" not in asgi.log("one")


def test_abandoned_stream_does_not_kill_its_process(wsgi: Pool) -> None:
    """The stream is older than the timeout, and notices its closed connection at the next write."""
    wsgi.start("one")
    wsgi.switch("one")
    with wsgi.connect() as client:
        client.sendall(b"GET /ticks HTTP/1.1\r\nHost: x\r\n\r\n")
        received = b""
        while received.count(b"tick") < 3:
            received += client.recv(1000)
    wsgi.wait(lambda: "ticks stopped" in wsgi.log("one") or "No response" in wsgi.log("one"), "stopped")
    assert "No response" not in wsgi.log("one")


def test_the_application_sees_the_clients_connection(pool: Pool) -> None:
    pool.start("one")
    pool.switch("one")
    headers = {"X-Bulkhead-Connection": "192.0.2.1 4000 192.0.2.9 8001", "X-Forwarded-Proto": "https"}
    assert pool.ask("/who", headers=headers)[2] == "192.0.2.1 8001 https -"


def test_long_urls_are_accepted(pool: Pool) -> None:
    """Sign-in with SAML and long filters have them."""
    pool.start("one")
    pool.switch("one")
    assert pool.ask(f"/?{'q' * 14000}")[0] == 200
