"""The HTTP client of the programs on hosts, against servers on loopback."""

import contextlib
import socket
import threading

import pytest

from bulkhead.node.http_client import Connection

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"


@contextlib.contextmanager
def server(path, *responses):
    """Accepts one connection, and stays silent after the last response."""
    requests = []

    def serve():
        with listener.accept()[0] as client, contextlib.suppress(ConnectionError):
            for response in responses:
                requests.append(client.recv(1000))
                client.sendall(response)
            while client.recv(1000):
                pass

    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(path))
        listener.listen()
        threading.Thread(target=serve, daemon=True).start()
        yield Connection(str(path), seconds=10 if responses else 0.1), requests


def test_connection_is_kept_only_on_request(tmp_path):
    with server(tmp_path / "s", OK, OK) as (connection, requests):
        assert connection.fetch("/a", keep_alive=True).text == "ok"
        assert connection.fetch("/b", body="").status == 200
        assert connection.sock is None
    assert [request.split()[:2] for request in requests] == [[b"GET", b"/a"], [b"POST", b"/b"]]


def test_stream_of_events_is_not_read(tmp_path):
    with server(tmp_path / "s", b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n") as (
        connection,
        _,
    ):
        assert connection.fetch("/").body == b""


@pytest.mark.parametrize(("responses", "error"), [([b"SSH-2.0\r\n"], ConnectionError), ([], TimeoutError)])
def test_every_failure_is_an_os_error(tmp_path, responses, error):
    with server(tmp_path / "s", *responses) as (connection, _), pytest.raises(error):
        connection.fetch("/", keep_alive=True)
    assert connection.sock is None
