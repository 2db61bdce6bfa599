"""What the monitors scrape, and who else can read it. These tests change nothing."""

import json
import shlex

import pytest
from monitoring import SCRAPE_SECONDS, assert_all_targets_up, monitors, query

from bulkhead.config import inventory
from bulkhead.node.waiting import poll_until
from tests.lab_operator import on
from tests.sequence.site import Site

PORTS = {"db1": (9100, 9127, 9187), "lb1": (9100,), "builder1": (9090, 9093, 9094, 9100)}
# With TLS 1.3, a client learns that its certificate was refused only when it reads.
CLIENT = """
import json, socket, ssl, sys
PKI = "/etc/bulkhead/pki/"
context = ssl.create_default_context(cafile=PKI + "ca.crt")
if sys.argv[1] == "certificate":
    context.load_cert_chain(PKI + "node.crt", PKI + "node.key")
def is_accepted(address, port):
    with context.wrap_socket(socket.create_connection((address, port), 30), server_hostname=address) as tls:
        tls.settimeout(3)
        try:
            tls.recv(1)
        except ssl.SSLError:
            return False
        except TimeoutError:
            return True
print(json.dumps([is_accepted(*endpoint) for endpoint in json.loads(sys.argv[2])]))
"""


def test_every_monitor_scrapes_every_target() -> None:
    assert_all_targets_up()


def test_exporters_can_read_their_services() -> None:
    with monitors() as (monitor, _):
        for metric in ("pg_up", "pgbouncer_up"):
            assert {labels["host"] for labels in query(monitor, f"{metric} == 1")} == {"db1", "db2", "db3"}
        errors = (
            '{__name__=~"pg_exporter_(last_scrape|user_queries_load)_error|node_textfile_scrape_error"} > 0'
        )
        assert query(monitor, f"{errors} or pg_scrape_collector_success == 0") == []


@pytest.mark.parametrize(
    ("client", "credentials", "expected"),
    [("app2", "certificate", True), ("app1", "certificate", False), ("app2", "anonymous", False)],
    ids=["monitor", "other host", "anonymous"],
)
def test_only_monitors_are_accepted(client: str, credentials: str, expected: bool) -> None:
    cluster = inventory.load()
    endpoints = [(cluster.host(host).node_address, port) for host, ports in PORTS.items() for port in ports]
    output = on(client, shlex.join(["python3", "-c", CLIENT, credentials, json.dumps(endpoints)]))
    assert dict(zip(endpoints, json.loads(output), strict=True)) == dict.fromkeys(endpoints, expected)


@pytest.mark.parametrize("host", PORTS)
def test_nothing_else_listens(host: str) -> None:
    address = inventory.load().host(host).node_address
    sockets = on(
        host, "ss --no-header --listening --tcp --udp --numeric -e | grep -w uid:$(id -u prometheus)"
    )
    assert {line.split()[4] for line in sockets.splitlines()} == {f"{address}:{port}" for port in PORTS[host]}


def test_slow_statement_is_reported_without_its_constants() -> None:
    site = Site(inventory.load())
    assert site.request("GET", "/slow-query", site.addresses[0]) == {}
    slow = "pg_statement_seconds_total / pg_statement_calls_total > 0.4"
    with monitors() as (monitor, _):
        statements = poll_until(
            lambda: query(
                monitor, f'pg_statement_info{{query=~".*pg_sleep.*"}} and on (host, queryid) {slow}'
            ),
            seconds=SCRAPE_SECONDS,
            poll_seconds=3,
        )
        assert {labels["query"] for labels in statements} == {"SELECT pg_sleep($1), $2"}
        assert query(monitor, "count by (host) (pg_statement_calls_total) > 50") == []


@pytest.mark.parametrize(
    ("arguments", "refusal"),
    [
        ("-d journal -c 'SELECT 1'", "pg_hba.conf rejects"),
        ("-d postgres -c 'SELECT rolpassword FROM pg_authid'", "permission denied"),
        ("-h /run/pgbouncer -p 6432 -d pgbouncer -c RELOAD", "admin access needed"),
    ],
)
def test_exporter_has_no_further_permissions(arguments: str, refusal: str) -> None:
    assert refusal in on("db1", f"cd / && ! runuser -u prometheus -- psql -X {arguments}")
