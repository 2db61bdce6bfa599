"""HTTP behaviour as clients and the application see it: routing, TLS, headers, health checks, queues."""

from __future__ import annotations

import http.client
import json
import socket
import ssl
import time

import pytest
from haproxy_nodes import (
    MARKS,
    PUBLIC1,
    PUBLIC2,
    PUBLIC6,
    Client,
    Host,
    container,
    log,
    now,
    release,
    servers,
    wait_until,
)

WEB, API = 8001, 8002
SILENT_SECONDS = 8


@pytest.mark.parametrize(
    ("path", "headers", "port"),
    [
        ("/", {}, WEB),
        ("/apiary", {}, WEB),
        ("/api/x", {}, API),
        ("/api/x?y=/", {}, API),
        ("/", {"Host": "api.example"}, API),
        ("/", {"Host": "API.example:443"}, API),
        ("/", {"Host": "api.example."}, API),
        ("/", {"Host": "Api.Example.:443"}, API),
        ("/", {"X-Kind": "it's#1"}, API),
        ("/", {"X-Kind": "it's#2"}, WEB),
    ],
)
def test_the_most_specific_route_wins(client: Client, path: str, headers: dict[str, str], port: int) -> None:
    assert client.get(path, headers).said["port"] == port


@pytest.mark.parametrize("address", [PUBLIC1, PUBLIC2])
def test_both_addresses_serve(client: Client, address: str) -> None:
    assert client.get(address=address).status == 200


def test_an_ipv6_address_serves(lb2: Host) -> None:
    """From the other host: the controller has no address in that network."""
    lb2.check_output("ip address replace fd00:18:12::12/64 dev eth0 nodad")
    program = (
        "import http.client, ssl; context = ssl.create_default_context(cafile='/etc/bulkhead/pki/ca.crt'); "
        f"c = http.client.HTTPSConnection('[{PUBLIC6}]', context=context); c.request('GET', '/'); "
        "print(c.getresponse().status)"
    )
    assert lb2.check_output("python3 -c %s", program) == "200"


@pytest.mark.parametrize("port", ["", ":80"])
@pytest.mark.parametrize("name", ["forge.example", "[fd00::1]"])
def test_plain_http_is_redirected(name: str, port: str) -> None:
    connection = http.client.HTTPConnection(PUBLIC1, timeout=10)
    connection.request("POST", "/path?query=1", headers={"Host": name + port})
    response = connection.getresponse()
    assert (response.status, response.getheader("Location")) == (308, f"https://{name}/path?query=1")


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (
            "GET /log?{id} HTTP/1.1",
            {"event": "request", "path": "/log", "version": "HTTP/1.1", "status": 200},
        ),
        (
            f"GET /log?{'q' * 5000}{{id}} HTTP/1.1",
            {"event": "request", "path": "/log", "version": "HTTP/1.1"},
        ),
        ("{id}", {"event": "refused", "status": 400, "error": ""}),
    ],
    ids=["short", "long", "unreadable"],
)
def test_the_log_has_each_request(client: Client, lb1: Host, line: str, expected: dict[str, object]) -> None:
    since = now(lb1)
    with (
        socket.create_connection((PUBLIC1, 443), timeout=20) as plain,
        client.context.wrap_socket(plain, server_hostname=PUBLIC1) as connection,
    ):
        port = connection.getsockname()[1]
        connection.sendall(f"{line.format(id=port)}\r\nHost: x\r\nConnection: close\r\n\r\n".encode())
        while connection.recv(65536):
            pass
    [entry] = wait_until(
        "the log", lambda: [entry for entry in log(lb1, since) if entry["client_port"] == port]
    )
    assert entry | expected == entry
    assert entry["time"] > since.replace(" ", "T")[:-3]


def test_the_log_has_a_failed_handshake(lb1: Host) -> None:
    since = now(lb1)
    with socket.create_connection((PUBLIC1, 443), timeout=20) as connection:
        port = connection.getsockname()[1]
        connection.sendall(b"this is no TLS")
        while connection.recv(65536):
            pass
    [entry] = wait_until(
        "the log", lambda: [entry for entry in log(lb1, since) if entry["client_port"] == port]
    )
    assert (entry["event"], entry["error"]) == ("failed_handshake", "SSL handshake failure")
    assert entry["time"] > since.replace(" ", "T")[:-3]


def test_http2_is_negotiated_with_a_large_upload_window(client: Client) -> None:
    """Builds the frames of one request by hand: the standard library has no HTTP/2."""
    window = 0
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=ssl.DER_cert_to_PEM_cert(client.context.get_ca_certs(True)[0]))
    context.set_alpn_protocols(["h2", "http/1.1"])
    head = bytes([0x82, 0x87, 0x84, 0x41, len(PUBLIC1)]) + PUBLIC1.encode()  # GET, https, /, authority
    with (
        socket.create_connection((PUBLIC1, 443), timeout=10) as plain,
        context.wrap_socket(plain, server_hostname=PUBLIC1) as connection,
    ):
        assert connection.selected_alpn_protocol() == "h2"
        settings = b"\0\0\0\4\0\0\0\0\0"
        headers = len(head).to_bytes(3, "big") + b"\1\5\0\0\0\1" + head  # END_STREAM, END_HEADERS, stream 1
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + settings + headers)
        stream = connection.makefile("rb")
        while frame := stream.read(9):
            payload = stream.read(int.from_bytes(frame[:3], "big"))
            if frame[3] == 4 and payload:  # SETTINGS
                values = {payload[at : at + 2]: payload[at + 2 : at + 6] for at in range(0, len(payload), 6)}
                window = int.from_bytes(values[b"\0\4"], "big")
            if frame[3] == 1:
                assert payload[0] == 0x88  # :status 200
                # With 64 KiB a distant client would wait for 16 window updates for each megabyte.
                assert window >= 2**20
                return
        pytest.fail("no HEADERS frame came")


def test_old_tls_is_refused() -> None:
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.minimum_version, context.maximum_version = ssl.TLSVersion.TLSv1, ssl.TLSVersion.TLSv1_1
    context.set_ciphers("ALL:@SECLEVEL=0")
    with (
        socket.create_connection((PUBLIC1, 443), timeout=10) as plain,
        pytest.raises(ssl.SSLError),
        context.wrap_socket(plain),
    ):
        pass


def test_client_cannot_spoof_forwarding_headers(client: Client) -> None:
    lies = {
        "X-Forwarded-For": "203.0.113.66",
        "X-Forwarded-Proto": "http",
        "X-Forwarded-Host": "evil.example",
        "X_Forwarded_For": "203.0.113.66",
        "Forwarded": "for=203.0.113.66",
        "X-Real-IP": "203.0.113.66",
        "X-Request-ID": "mine",
    }
    response = client.get("/", lies)
    assert response.received("X-Forwarded-For") == ["198.18.12.1"]
    assert response.received("X-Forwarded-Proto") == ["https"]
    assert response.received("X-Request-ID") not in ([], ["mine"])
    assert "203.0.113.66" not in json.dumps(response.said)
    assert "evil.example" not in json.dumps(response.said)


CDN_PROGRAM = """
import http.client, json, ssl, sys
context = ssl.create_default_context(cafile='/etc/bulkhead/pki/ca.crt')
connection = http.client.HTTPSConnection('198.18.12.102', context=context, timeout=10)
for forwarded in sys.argv[1:]:
    connection.request('GET', '/from-cdn', headers={'X-Forwarded-For': forwarded})
    print(dict(json.load(connection.getresponse())['headers'])['x-forwarded-for'])
"""


def test_a_trusted_proxy_names_the_client_of_each_request(back1: Host, lb2: Host) -> None:
    """The proxy appends to what the client sent, and reuses its connection for other clients."""
    since = now(lb2)
    clients = back1.check_output(
        "python3 -c %s %s %s %s %s",
        CDN_PROGRAM,
        "10.0.0.1, 203.0.113.7",
        "2001:db8::7",
        "nonsense",
        "203.0.113.8",
    ).split()
    assert clients == ["203.0.113.7", "2001:db8::7", "198.18.12.21", "203.0.113.8"]
    wait_until(
        "the log",
        lambda: (
            [line["client_address"] for line in log(lb2, since) if line.get("path") == "/from-cdn"] == clients
        ),
    )


@pytest.mark.usefixtures("well")
def test_idle_streams_do_not_count_as_load(client: Client, lb1: Host, back1: Host, back2: Host) -> None:
    since = now(lb1)
    lb1.check_output(f"{MARKS} drain back2")
    streams = [client.connect() for _ in range(6)]
    for stream in streams:
        stream.request("GET", "/stream", headers={"Accept": "text/event-stream"})
    responses = [stream.getresponse() for stream in streams]
    lb1.check_output(f"{MARKS} ready back2")
    wait_until("both get requests", lambda: len({client.get().said["server"] for _ in range(4)}) == 2)
    release(back1, back2)
    assert all(response.read().endswith(b"tick\n") for response in responses)
    lines = wait_until("the log", lambda: [line for line in log(lb1, since) if line.get("path") == "/stream"])
    assert (lines[0]["backend"], lines[0]["server"]) == ("pool_web", "back1")


PROXY_PROGRAM = """
import socket, ssl
context = ssl.create_default_context(cafile='/etc/bulkhead/pki/ca.crt')
plain = socket.create_connection(('198.18.12.101', 443), timeout=10)
plain.sendall(b'PROXY TCP4 203.0.113.9 198.18.12.101 4444 443\\r\\n')
secure = context.wrap_socket(plain, server_hostname='198.18.12.101')
secure.sendall(b'GET / HTTP/1.0\\r\\n\\r\\n')
print(secure.makefile().read())
"""


def test_proxy_protocol_is_accepted_only_from_a_trusted_upstream(back1: Host, back2: Host) -> None:
    named = back2.run("python3 -c %s", PROXY_PROGRAM)
    assert '["x-forwarded-for", "203.0.113.9"]' in named.stdout.lower()
    stranger = back1.run("python3 -c %s", PROXY_PROGRAM)
    assert stranger.rc != 0
    assert "203.0.113.9" not in stranger.stdout


@pytest.mark.usefixtures("well")
def test_unready_server_gets_no_requests_until_it_is_ready(client: Client, lb1: Host, back1: Host) -> None:
    assert {client.get().said["server"] for _ in range(6)} == {"back1", "back2"}
    back1.check_output("touch /run/sample/unready")
    wait_until("back1 is down", lambda: servers(lb1)["pool_web/back1"] == "DOWN")
    assert {client.get().said["server"] for _ in range(6)} == {"back2"}
    back1.check_output("rm /run/sample/unready")
    wait_until("back1 is up", lambda: servers(lb1)["pool_web/back1"] == "UP")
    wait_until("back1 serves", lambda: client.get().said["server"] == "back1")


@pytest.mark.usefixtures("primary_on_back2")
def test_dead_server_fails_no_read(client: Client, back1: Host) -> None:
    back1.check_output("systemctl stop sample")
    responses = [client.get() for _ in range(10)]
    assert [response.status for response in responses] == [200] * 10
    assert {response.said["server"] for response in responses} == {"back2"}


@pytest.mark.usefixtures("well")
def test_unresponsive_server_is_marked_down_within_the_documented_time(lb1: Host) -> None:
    """As after a loss of power: nothing refuses a connection. roles/haproxy/defaults names the time."""
    container("back1", "pause")
    started = time.monotonic()
    try:
        wait_until("back1 is down", lambda: servers(lb1)["pool_web/back1"] == "DOWN")
        assert time.monotonic() - started < SILENT_SECONDS + 4  # a busy machine polls late
    finally:
        container("back1", "unpause")


@pytest.mark.usefixtures("well")
def test_maintenance_page_is_served_when_all_servers_are_down(
    client: Client, lb1: Host, back1: Host, back2: Host
) -> None:
    since = now(lb1)
    for back in (back1, back2):
        back.check_output("touch /run/sample/unready")
    wait_until(
        "both are down",
        lambda: {servers(lb1)["pool_web/back1"], servers(lb1)["pool_web/back2"]} == {"DOWN"},
    )
    response = client.get("/maintained")
    assert response.status == 503
    assert int(response.headers["retry-after"]) > 0
    assert b"maintenance" in response.body
    line = wait_until(
        "the log", lambda: [entry for entry in log(lb1, since) if entry.get("path") == "/maintained"]
    )[0]
    assert (line["reason"], line["server"]) == ("maintenance", "<NOSRV>")


def test_many_large_mercurial_headers_are_forwarded(client: Client) -> None:
    """hg sends them in headers, all in one request."""
    heads = {f"X-HgArg-{number}": "h" * 1000 for number in range(1, 29)}
    assert client.get("/", heads).received("X-HgArg-28") == ["h" * 1000]


@pytest.mark.usefixtures("well")
def test_queue_timeout_on_a_server_returns_the_overload_page(client: Client, lb1: Host) -> None:
    since = now(lb1)
    full = client.get("/full?status=503&X-Bulkhead-Reason=queue_timeout&X-Bulkhead-Queued=1234")
    own = client.get("/own?status=503")
    assert (full.status, own.status) == (503, 503)
    assert b"Too busy at the moment" in full.body
    assert b"server" in own.body
    assert not [name for name in full.headers if name.lower().startswith("x-bulkhead")]
    logged = wait_until(
        "the log",
        lambda: (
            len(
                by_path := {
                    entry["path"]: entry
                    for entry in log(lb1, since)
                    if entry.get("path") in ("/full", "/own")
                }
            )
            == 2
            and by_path
        ),
    )
    assert (logged["/full"]["reason"], logged["/own"]["reason"]) == ("queue_timeout", "")
    assert logged["/full"]["milliseconds_queue"] >= 1234


@pytest.mark.usefixtures("well")
def test_request_that_a_server_could_not_handle_is_retried(client: Client, lb1: Host) -> None:
    since = now(lb1)
    response = client.get("/gone?status=425&X-Bulkhead-Reason=no_answer")
    assert response.status == 502
    line = wait_until(
        "the log", lambda: [entry for entry in log(lb1, since) if entry.get("path") == "/gone"]
    )[0]
    assert line["retries"] == 1


def test_server_refuses_a_client_without_a_cluster_certificate(back1: Host) -> None:
    """Mutual TLS: a server accepts only clients that have a certificate, such as a load balancer."""
    program = (
        "import http.client, ssl; c = http.client.HTTPSConnection('198.18.12.21', 8001, "
        "context=ssl._create_unverified_context()); c.request('GET', '/'); print(c.getresponse().status)"
    )
    assert back1.run("python3 -c %s", program).rc != 0


def test_tcp_pool_forwards_connections() -> None:
    with socket.create_connection((PUBLIC1, 2222), timeout=10) as connection:
        stream = connection.makefile("rw")
        assert stream.readline().strip() in ("back1", "back2")
        stream.write("hello\n")
        stream.flush()
        assert stream.readline() == "hello\n"
