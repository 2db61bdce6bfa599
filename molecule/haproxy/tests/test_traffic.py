"""Request ids, the separate request log, and the meter that summarises it."""

import json
import subprocess

from haproxy_nodes import Client, node, wait_until

testinfra_hosts = ["local://"]


def summary(pool):
    return json.loads(node("lb1").check_output("cat /run/haproxy-meter/summary.json"))["pools"][pool]


def test_hsts_is_on_by_default(client: Client) -> None:
    assert client.get("/").headers["strict-transport-security"] == "max-age=300"


def test_a_response_has_the_id_under_which_the_request_is_logged(client: Client) -> None:
    response = client.get("/traced", {"X-Request-ID": "mine"})
    request_id = response.headers["x-request-id"]
    assert response.received("X-Request-ID") == [request_id]
    command = ["bulkhead", "logs", "load_balancers", "--request", request_id]
    output = wait_until("the log line", lambda: subprocess.check_output(command, text=True))
    assert "GET /traced 200 web/" in output
    assert request_id not in node("lb1").check_output("journalctl --all --since -5min -t haproxy-log")


def test_the_meter_counts_requests_across_its_own_restart(client: Client) -> None:
    def requests():
        return sum(count for _, count in summary("api")["latencies"])

    before = requests()
    for _ in range(20):
        assert client.get("/api/").status == 200
    wait_until("the meter has counted them", lambda: requests() >= before + 20)
    node("lb1").check_output("systemctl restart haproxy-meter")
    wait_until("the summary", lambda: node("lb1").file("/run/haproxy-meter/summary.json").exists)
    wait_until("the meter has read them again", lambda: requests() >= 20)
    metrics = node("lb1").file("/var/lib/prometheus/node-exporter/bulkhead-requests.prom").content_string
    assert 'bulkhead_request_duration_seconds_count{pool="api"}' in metrics
