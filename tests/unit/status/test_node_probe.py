"""How the probe parses a broker's list of the queues that need it. Uses a fake API without TLS."""

import http.client
import http.server
import json
import re
import threading
import urllib.parse
from collections.abc import Iterator
from typing import Any

import pytest

from bulkhead.node import http_client, probing
from bulkhead.node.brokers import probe

REASON = "There are quorum queues that would lose their quorum if the target node is shut down"


def entry(name: str, host: str = "forge") -> dict[str, str]:
    readable = f"queue '{name}' in vhost '{host}'"
    return {"readable_name": readable, "name": name, "virtual_host": host, "type": "rabbit_quorum_queue"}


def failed(*queues: dict[str, Any]) -> dict[str, Any]:
    return {"status": "failed", "reason": REASON, "queues": list(queues)}


class Api(http.server.BaseHTTPRequestHandler):
    code = 200
    body: Any = None
    requested: str

    def do_GET(self) -> None:
        type(self).requested = self.path
        body = json.dumps(self.body).encode()
        self.send_response(self.code)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_arguments: Any) -> None:
        pass


@pytest.fixture
def api(monkeypatch: pytest.MonkeyPatch) -> Iterator[type[Api]]:
    class One(Api):
        pass

    server = http.server.HTTPServer(("127.0.0.1", 0), One)
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()

    plain = http_client.Connection("127.0.0.1", server.server_port, seconds=10)
    monkeypatch.setattr(probing, "tls_context", lambda: None)
    monkeypatch.setattr(http_client, "Connection", lambda *_, **__: plain)
    yield One
    server.shutdown()
    server.server_close()


def critical() -> list[str]:
    return probe.critical(
        {
            "node_address": "127.0.0.1",
            "virtual_host": "forge",
            "secrets": {"rabbitmq_operator_password": [{"name": "operator", "password": "a-word"}]},
        }
    )


def test_broker_without_critical_queues(api: type[Api]) -> None:
    api.body = {"status": "ok"}
    assert critical() == []
    assert api.requested == "/api/health/checks/node-is-quorum-critical"


@pytest.mark.parametrize(
    ("listed", "names"),
    [
        ([entry("mail"), entry("default")], ["default", "mail"]),
        ([entry("mail"), entry("default", host="other")], ["mail"]),
        # As RabbitMQ 4.0.5 lists the metadata store.
        (
            [
                entry("mail"),
                {**entry("rabbitmq_metadata"), "virtual_host": "(not applicable)", "type": "process"},
            ],
            ["mail"],
        ),
    ],
)
def test_critical_queues(listed: list[dict[str, Any]], names: list[str], api: type[Api]) -> None:
    api.code, api.body = 503, failed(*listed)
    assert critical() == names


@pytest.mark.parametrize(
    ("code", "body", "message"),
    [
        (404, {"error": "Object Not Found", "reason": "Not Found"}, "Not Found"),
        (503, failed(), "lose their quorum"),
        (401, {"error": "not_authorized"}, "password"),
    ],
)
def test_unreadable_response_is_an_error(
    code: int, body: dict[str, Any], message: str, api: type[Api]
) -> None:
    api.code, api.body = code, body
    with pytest.raises(RuntimeError, match=message):
        critical()


@pytest.mark.parametrize(("count", "requests", "with_history"), [(100, 1, 100), (2000, 3, 1)])
def test_history_is_requested_for_one_page_of_queues_at_most(
    count: int, requests: int, with_history: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    names = [f"q.{number}" for number in range(count)]
    paths = []

    def manage(_settings: Any, path: str) -> Any:
        paths.append(path)
        query = dict(urllib.parse.parse_qsl(path.partition("?")[2]))
        matching = [{"name": name} for name in names if re.search(query.get("name", ""), name)]
        if "disable_stats" in query:
            return matching
        size = int(query["page_size"])
        return {"items": matching[:size], "page_count": -(-len(matching) // size)}

    monkeypatch.setattr(probe, "manage", manage)
    queues = probe.queues({"virtual_host": "forge", "history": (600, 10), "queues": ["q.7", "missing"]})
    assert [queue["name"] for queue in queues] == names
    assert (len(paths), sum("counted" not in queue for queue in queues)) == (requests, with_history)
