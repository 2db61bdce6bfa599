"""Websockets and event streams of an ASGI pool, through the load balancer and both proxies of the server.

The pool `live` has 2 request slots, a queue of 3 s and a request timeout of 15 s.
"""

import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from releases import STATE, Cluster
from test_requests import answered, held, queue

from bulkhead.operations.releases.manifest import Release
from tests.scenario import only_long, wait_until

testinfra_hosts = ["local://"]
ROOT = Path(__file__).resolve().parents[3]
STREAMS = 10  # gunicorn_open_streams_max
LIVE = "http://127.0.0.1:8081"


class Chat:
    """A websocket client on the load balancer."""

    def __init__(self, process: "subprocess.Popen[str]") -> None:
        assert process.stdin
        assert process.stdout
        self.input, self.output = process.stdin, process.stdout

    def ask(self, text: str) -> str:
        print(text, file=self.input, flush=True)
        return self.output.readline().strip()

    def closed(self) -> str:
        """The code with which the server closes it."""
        self.input.close()
        return self.output.readline().strip()


@contextmanager
def chat(cluster: Cluster) -> Iterator[Chat]:
    cluster.connections.put(cluster.builder, ROOT / "tests/websocket.py", "/run/websocket.py")
    client = "exec timeout 300 python3 /run/websocket.py 127.0.0.1 8081 /live/chat"
    command = ["ssh", "-F", str(STATE / "ssh_config"), "builder1", client]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        opened = Chat(process)
        assert opened.output.readline() == "101\n"
        try:
            yield opened
        finally:
            process.kill()


def test_websockets_move_to_the_next_release_and_event_streams_finish(
    cluster: Cluster, serving: Release, second: Release
) -> None:
    with chat(cluster) as client:
        assert client.ask("hello") == f"{serving.id} hello"
        cluster.program(f"start {second.id} --fallback {serving.id}")
        cluster.program(f"flip {second.id}")
        cluster.program("revert")
        assert client.ask("hello") == f"{serving.id} hello"
        stream = cluster.stream(5, f"{LIVE}/live/events", "--header 'Accept: text/event-stream'")
        cluster.program(f"switch {second.id}")
        assert client.closed() == "1012"
        response = stream()
    assert f"x-release: {serving.id}" in response.lower()
    assert response.endswith("data: whole\n\n")
    with chat(cluster) as client:
        assert client.ask("hello") == f"{second.id} hello"


@pytest.mark.usefixtures("serving")
def test_idle_websockets_use_no_request_slots(cluster: Cluster) -> None:
    with ExitStack() as stack:
        opened = [stack.enter_context(chat(cluster)) for _ in range(3)]
        assert cluster.get("/live/", LIVE).stdout.endswith("hello\n")
        assert all(client.ask("x").endswith(" x") for client in opened)


@pytest.mark.usefixtures("serving")
def test_application_sees_the_client_address(cluster: Cluster) -> None:
    response = cluster.ask("/live/who", 8003, "--header 'X-Forwarded-For: 192.0.2.7'")
    assert response.stdout.splitlines()[-1] == "192.0.2.7 8003 https 192.0.2.7"


@pytest.mark.parametrize(
    "options",
    ["--header 'Accept: application/json, text/event-stream' --data x", "--header 'Upgrade: websocket'"],
)
@pytest.mark.usefixtures("serving")
def test_no_header_bypasses_the_queue(cluster: Cluster, options: str) -> None:
    with ThreadPoolExecutor() as clients, held(cluster, cluster.app):
        crowd = [clients.submit(cluster.ask, "/live/hold", 8003, options) for _ in range(5)]
        wait_until(lambda: sum(request.done() for request in crowd) >= 3, 12, "three time out in the queue")
    responses = [request.result() for request in crowd]
    assert [answered(response) for response in responses].count("200") == 2
    assert sum("reason: queue_timeout" in response.stdout.lower() for response in responses) == 3


@pytest.mark.usefixtures("serving")
def test_too_many_streams_do_not_affect_pages(cluster: Cluster) -> None:
    with ExitStack() as stack:
        # Earlier tests may have left some open.
        while queue(cluster, "streams:live", "BACKEND", "scur") < STREAMS:
            stack.enter_context(chat(cluster))
        refused = cluster.ask("/live/events?seconds=1", 8003, "--header 'Accept: text/event-stream'")
        assert "x-bulkhead-reason: streams_full" in refused.stdout.lower()
        assert cluster.get("/live/", LIVE).stdout.endswith("hello\n")


@only_long
@pytest.mark.usefixtures("serving")
def test_request_without_a_response_times_out(cluster: Cluster) -> None:
    """Last in this file, because the hung request keeps a slot until its process is replaced."""
    assert " 504 " in cluster.get("/live/slow?seconds=600", LIVE).stdout
    assert cluster.get("/live/", LIVE).stdout.endswith("hello\n")
