"""With `job_queue: true`, Valkey keeps jobs when its memory is full and when all members restart."""

import json
from collections.abc import Iterator

import pytest
from cache import MEMBERS, ask, converge, on_node, primary, run, succeeded, wait_until_healthy

from tests.scenario import only_long, wait_until

pytestmark = only_long
JOBS = "redis.Redis.from_url(url[:-1] + '1?ssl_cert_reqs=required', decode_responses=True)"


@pytest.fixture(scope="module", autouse=True)
def persistent() -> Iterator[None]:
    wait_until_healthy()
    variables = json.dumps({"valkey_persistent": True, "valkey_data_megabytes": 32})
    assert succeeded(converge("--limit", "caches", "--extra-vars", variables))
    wait_until_healthy()
    ask("cache.flushdb()")
    yield
    assert succeeded(converge("--limit", "caches"))


def test_a_full_memory_refuses_writes_and_evicts_no_job() -> None:
    ask(f"{JOBS}.rpush('waiting', 'job')")
    filled = run("[cache.set(number, 'x' * 1_000_000) for number in range(60)]")
    assert "maxmemory" in filled.stderr
    ask("cache.flushdb()")
    assert ask(f"{JOBS}.lpop('waiting')") == "job"


def test_partitioned_primary_refuses_jobs_before_it_steps_down() -> None:
    old, others = primary(), "{ 198.18.25.41, 198.18.25.81, 198.18.25.82 }"  # etcd and the members
    rules = (
        "add table ip partition; add chain ip partition in { type filter hook input priority -10; }; "
        f"add rule ip partition in iif != lo ip saddr {others} drop"
    )
    push = "/usr/local/lib/bulkhead/valkey-member call RPUSH partitioned job"
    pushes = f"for _ in $(seq 100); do {push} >/dev/null || break; sleep 0.2; done 2>&1"
    try:
        error = on_node(old, f"nft '{rules}' && {pushes}")
    finally:
        on_node(old, "nft delete table ip partition")
    assert "NOREPLICAS" in error
    wait_until_healthy()


def test_jobs_survive_a_crash_of_all_members_and_the_cache_does_not() -> None:
    ask(f"cache.set('stale', 1), {JOBS}.rpush('urgent', 'job')")
    for member in MEMBERS:
        written = "grep -rl urgent /var/lib/valkey/appendonlydir | wc -l"
        wait_until(
            lambda member=member, written=written: on_node(member, written) != "0", 20, "it is on disk"
        )
    for member in MEMBERS:
        on_node(
            member, "systemctl kill --signal=KILL valkey-server; systemctl stop valkey-server valkey-watch"
        )
    # A rebuilt member must not become the primary, or the other one would copy its empty data.
    on_node(MEMBERS[0], "rm -r /var/lib/valkey/appendonlydir")
    for member in MEMBERS:
        on_node(member, "systemctl start --no-block valkey-server")
    wait_until_healthy()
    assert ask(f"cache.get('stale'), {JOBS}.lpop('urgent')") == "(None, 'job')"
