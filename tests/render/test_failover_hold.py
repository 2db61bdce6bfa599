"""Requests wait on the load balancer for the database's next primary, with the hosts' version of HAProxy."""

import json
import shutil
from pathlib import Path

import pytest
from haproxy_render import filters
from test_haproxy import POOL, inputs, write

from bulkhead.node.load_balancers import request_log
from bulkhead.operations.tiers.load_balancers.hold import awaiting_response

NODE = [{"name": "node", "address": "127.0.0.1"}]  # the name in the certificate
STATUSES = {
    "before": 200,
    "health check": 200,
    "static file": 500,
    "prefers no wait": 500,
    "beyond the limit": 500,
    "held": [200, 200],
}

BLOG = {
    "suffix": "-blog",
    "names": ["blog.example", "*.blog.example"],
    "check_host": "blog.example",
    **dict.fromkeys(("redirected_names", "file_urls", "health_check_paths"), ()),
    **dict.fromkeys(("login", "maintenance_file", "holds_reads", "uploads", "valkey_port")),
}

pytestmark = pytest.mark.real_programs


@pytest.fixture
def lose_primary(checker, checked_directory: Path):
    def run(*options: str, **variables: object) -> dict[str, object]:
        case = "".join(["hold", *options])
        variables = inputs(
            {"web": {**POOL, "port": 8101}},
            NODE,
            NODE,
            haproxy_public_addresses=["127.0.0.1"],
            haproxy_internal_addresses=["127.0.0.1"],
            haproxy_postgres_servers=NODE,
            haproxy_rabbitmq_servers=[],
            haproxy_health_check_paths=["/readyz"],
            haproxy_file_urls=["/static/"],
            haproxy_failover_hold_requests=2,
            **variables,
        )
        if variables.get("haproxy_sites"):
            variables["haproxy_pools"].append({**variables["haproxy_pools"][0], "name": "blog.web"})
        write(checked_directory, case, variables)
        if "--stall" in options:
            second = "    server second 127.0.0.2:1 verifyhost node\n"
            file = checked_directory / case / "haproxy.cfg"
            file.write_text(
                file.read_text().replace("frontend postgres_rep", f"{second}frontend postgres_rep")
            )
        (checked_directory / case / "maps/maintenance-blog.map").touch()
        shutil.copy(Path(__file__).with_name("lost_primary.py"), checked_directory / case)
        result = checker("python3", f"/x/{case}/lost_primary.py", f"/x/{case}", *options)
        assert result.returncode == 0, result.stderr[-3000:]
        return json.loads(result.stdout)

    return run


def test_writes_wait(lose_primary) -> None:
    assert lose_primary() == {**STATUSES, "read": 500, "fetch": 500}


def test_reads_wait_on_request(lose_primary) -> None:
    assert lose_primary("--holds-reads", haproxy_failover_holds_reads=True) == STATUSES


def test_requests_pass_after_the_time_limit_and_their_wait_is_logged(lose_primary) -> None:
    results = lose_primary("--for-good", haproxy_failover_hold_seconds=5)
    assert results["after the time limit"] == [500, 500]
    held = results["log"][1]
    assert held["milliseconds_request"] >= held["milliseconds_held"] - 1 > 2000  # both are rounded
    assert held["milliseconds_held"] <= request_log.latency(held) <= held["milliseconds_total"] + 1


def test_pooled_sessions_are_closed_with_the_primary(lose_primary) -> None:
    assert lose_primary("--pooled", "7432", haproxy_pgbouncer_port=7432) == {"closed": True}


def test_stalled_primary_keeps_its_sessions_until_it_is_replaced(lose_primary) -> None:
    assert lose_primary("--stall", "7432", haproxy_postgres_port=7432, haproxy_failover_holds_reads=True) == {
        "connects early": False,
        "held": 200,
        "connects later": True,
        "closed": False,
        "check": "1;paused=0;failover=1",
        "closed when replaced": True,
    }


def test_switchover_waits_for_running_requests_but_not_for_streams_or_held_ones(lose_primary) -> None:
    counts = {stage: awaiting_response(table) for stage, table in lose_primary("--progress").items()}
    assert counts == {"idle": 0, "running": 1, "one streaming, one held": 0, "finished": 0}


def test_last_query_count_reaches_the_log_but_not_the_client(lose_primary) -> None:
    assert lose_primary("--queries") == {"log": [[876, 1500], [-1, -1], [-1, -1]], "client": [None] * 3}


def test_pause_holds_one_site_and_then_gives_the_maintenance_page(lose_primary):
    assert lose_primary("--pause", haproxy_sites=[BLOG]) == {
        "held": [200, 200],
        "other site": 200,
        "checks": ["1;paused=0;failover=0", "1;paused=1;failover=0"],
        "beyond the number": 503,
        "beyond the time": 503,
    }


def test_second_site_has_its_own_names_login_and_share_of_connections(lose_primary):
    share = filters.haproxy_public_connections([], 8, pages=True) // 2
    statuses = lose_primary(
        *("--sites", str(share)),
        haproxy_public_names=["www.blog.example"],
        haproxy_sites=[BLOG | {"login": {"user": "team"}}],
        haproxy_site_passwords={"-blog": "secret"},
        haproxy_memory_megabytes=8,
    )
    assert statuses == {
        "no login": [200, 401],
        "subdomains": [401, 200, 200, 200],
        "full": [200, 503],
        "stuck": [200],
    }
