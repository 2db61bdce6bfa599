"""Helpers that use the scenario's cache as the application and operators do, and stop and start its hosts."""

import json
import os
import subprocess
from functools import cache, partial
from itertools import pairwise
from pathlib import Path
from typing import Any, Self

import testinfra
import yaml

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import load
from bulkhead.operations.skeleton.containers import Nodes
from bulkhead.status.audit import Audit
from bulkhead.status.facts import probe_hosts
from bulkhead.status.host_facts import Facts
from bulkhead.status.tiers.caches import caches
from tests import scenario
from tests.scenario import wait_until

STATE = Path(os.environ["BULKHEAD_STATE"])
SECRETS = STATE / "inventory/group_vars/all/secrets.yml"
MEMBERS = ("cache1", "cache2")
# A dead primary is replaced when its lease has expired. Then the load balancer has to detect the new one.
FAILOVER_SECONDS = 20

# Hosts of applications trust the cluster's CA.
PYTHON = "SSL_CERT_FILE=/etc/bulkhead/pki/ca.crt python3"
CLIENT = """
import redis, sys
url = open("/root/cache-url").read()
cache = redis.Redis.from_url(url, socket_timeout=2, socket_connect_timeout=2, decode_responses=True)
try:
    print(eval(sys.argv[1]))
except redis.RedisError as error:
    sys.exit(f"{type(error).__name__}: {error}")
"""

# One client for all writes. It prints when it has written, and each error.
WRITER = """
import redis, time
cache = redis.Redis.from_url(open("/root/cache-url").read(), socket_timeout=2, socket_connect_timeout=2)
while True:
    try:
        cache.incr("writes")
        print("wrote", time.monotonic(), flush=True)
    except redis.RedisError as error:
        print("error", type(error).__name__, flush=True)
    time.sleep(0.1)
"""

environment = cache(load)
connections = Connections()
converge = partial(scenario.converge, "valkey")


def run(expression: str) -> Any:
    """The result of an expression with `cache`, on the application's host."""
    return testinfra.get_host("ansible://db1").run(f"{PYTHON} -c %s %s", CLIENT, expression)


def ask(expression: str) -> str:
    result = run(expression)
    assert result.rc == 0, result.stderr
    return str(result.stdout).strip()


def serves() -> bool:
    return bool(run("cache.set('alive', 1)").rc == 0)


class Writes:
    """The writes of a client that writes continuously from the application's host."""

    def __enter__(self) -> Self:
        command = f"systemd-run --quiet --collect --unit=cache-writer env {PYTHON} -c %s"
        testinfra.get_host("ansible://db1").check_output(command, WRITER)
        return self

    def __exit__(self, *_: object) -> None:
        on_node("db1", "systemctl stop cache-writer.service")

    def times(self) -> list[float]:
        """The times of its writes."""
        lines = on_node("db1", "journalctl --boot --unit=cache-writer --output=cat").splitlines()
        return [float(line.split()[1]) for line in lines if line.startswith("wrote ")]

    def longest_pause(self) -> float:
        return max(later - earlier for earlier, later in pairwise(self.times()))


def on_node(member: str, command: str) -> str:
    return str(testinfra.get_host(f"ansible://{member}").check_output(command)).strip()


def seen(member: str) -> dict[str, Any]:
    """The member's reported state, or nothing."""
    try:
        return dict(json.loads(on_node(member, "/usr/local/lib/bulkhead/valkey-member status")))
    except (AssertionError, RuntimeError):  # Valkey or its host is down
        return {}


def primary() -> str:
    (name,) = (member for member in MEMBERS if seen(member).get("leads"))
    return name


def is_healthy() -> bool:
    members = [seen(member) for member in MEMBERS]
    return [member.get("leads") for member in members].count(True) == 1 and all(
        member.get("in_sync") for member in members
    )


def wait_until_healthy() -> float:
    wait_until(is_healthy, 60, "one primary and one synchronized replica")
    return wait_until(serves, 20, "the application can write")


def podman(action: str, member: str) -> None:
    Nodes("bulkhead-valkey").inject(member, action)


def findings() -> list[str]:
    """The cache findings of `bulkhead status`."""
    nodes = probe_hosts(environment(), connections, environment().hosts("caches"), patient=True)
    audit = Audit(environment(), Facts(seconds=0, nodes=nodes, responses={}))
    caches(audit)
    return [finding.what for finding in audit.findings]


def secrets() -> dict[str, Any]:
    return dict(yaml.safe_load(SECRETS.read_text()))


def succeeded(done: subprocess.CompletedProcess[str]) -> bool:
    assert done.returncode == 0, done.stdout[-4000:]
    return True
