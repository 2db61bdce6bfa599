"""Helpers that query the hosts of the scenario's cluster and wait for them."""

import os
import subprocess
import time
from collections.abc import Callable
from functools import cache
from pathlib import Path

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.etcd import Etcd
from bulkhead.cluster.lock import KEY
from bulkhead.config.inventory import Inventory, load
from bulkhead.node.etcd_gateway import encode
from bulkhead.operations.commands.drills.load import Load, everything
from bulkhead.operations.skeleton.containers import Nodes
from bulkhead.status.facts import gather
from bulkhead.status.report import View
from bulkhead.status.view import view
from tests.scenario import wait_until

BOOT_SECONDS = 60
RESPONSE_SECONDS = 8  # longer than the load's longest response
# Two cores run the whole cluster, its users and the operation under test. At full pace the users take one
# core, and requests are then lost because the machine is overloaded.
PACE = 0.3
PASSWORD = "a-long-enough-one"  # for the account that the tests create
SSH_CONFIG = Path(os.environ["BULKHEAD_STATE"]) / "ssh_config"
# Hosts that tests have drained, and queues that are unserved as a result. Findings about them are ignored.
aside: set[str] = set()


def ssh(host: str, command: str, *, given: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["ssh", "-F", str(SSH_CONFIG), host, command],
        input=given,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


def on_node(host: str, command: str, *, given: str = "") -> str:
    result = ssh(host, command, given=given)
    assert result.returncode == 0, f"{host}: {command}: {result.stderr}"
    return result.stdout.strip()


def users(inventory: Inventory, token: str, pace: float = PACE) -> Load:
    """Every kind of request, at both public addresses."""
    return Load(inventory, everything(inventory.public_addresses, writes=True, pace=pace), token=token)


def wait_for_load(load: Load) -> None:
    wait_until(lambda: load.asked["kept"] > 20 * PACE, 60, "the load has started")


def require_nothing_lost(load: Load) -> None:
    """The error includes the hosts' logs from the first loss, because the hosts are gone when it is read."""
    if not load.losses:
        return
    loss = load.losses[0]
    command = (
        "journalctl --utc --quiet --no-hostname --output=short-precise"
        f" --since=@{loss.at - 3:.0f} --until=@{loss.finished + 1:.0f}"
        # Skip successful requests and logins, which are most of a journal.
        """ | grep -vE '"level": "info"|"event": "|sshd|sudo|systemd-logind|session-.*scope'"""
        # A traceback is one long line, with the exception at its end.
        r" | cut -c 8- | sed -E 's/^(.{250}).+(.{250})$/\1 ... \2/' | tail -n 40"
    )
    with Connections() as fresh:
        journals = fresh.map_hosts(
            environment().everyone.values(),
            lambda host: f"{host.name}:\n{fresh.run(host, command, check=False).stdout}",
            timeout_seconds=30,  # a host that was broken on purpose may never respond
        )
    lines = [load.summary, "journals around the first loss:", *map(str, journals.values())]
    raise AssertionError("\n".join(lines))


def api_token() -> str:
    """The API token of the forge's account `writer`."""
    manage = "sudo /usr/local/lib/bulkhead/release run python manage.py"
    on_node("app1", f"{manage} forge_account writer", given=f"{PASSWORD}\n")
    return on_node("app1", f"{manage} forge_token writer")


environment = cache(load)
connections = Connections()  # shared by all polls: logging in to every host takes as long as a poll


def status() -> View:
    """Returns the view of `bulkhead status` without starting a process, because tests poll often."""
    seen = view(environment(), gather(environment(), connections))
    if seen.unreachable:
        # The connection to a restarted host is stale. New logins on all hosts would make the next poll late.
        connections.close(*seen.unreachable)
    return seen


def current_problems() -> dict[str, str]:
    """Findings of `bulkhead status` with their fixes, and any running operation. Ignores `aside`."""
    seen = status()
    problems = {
        finding.what: finding.hint
        for finding in seen.findings
        if not any(name in finding.what for name in aside)
    }
    return problems | ({seen.operation: ""} if seen.operation else {})


def wait_until_healthy(seconds: float, *, except_fixed_by: str | None = None) -> None:
    """Waits until the cluster is healthy, and prints each finding with the time it appeared."""
    started = time.monotonic()
    history: list[tuple[float, str]] = []

    def is_healthy() -> bool:
        problems = current_problems()
        summary = "; ".join(problems) or "healthy"
        if not history or history[-1][1] != summary:
            history.append((time.monotonic() - started, summary))
        return all(except_fixed_by and hint.startswith(except_fixed_by) for hint in problems.values())

    try:
        # Each poll starts a program on every host, which slows down the hosts that are recovering.
        wait_until(is_healthy, seconds, "the cluster is healthy", poll_seconds=1)
    finally:
        print("bulkhead status:", *(f"{at:5.1f} s  {summary}" for at, summary in history), sep="\n  ")


def fail_back(fab: Callable[..., subprocess.CompletedProcess[str]], seconds: float) -> None:
    """Only after a fault of a load balancer. After anything else, a VIP that has moved fails the test."""
    wait_until_healthy(seconds, except_fixed_by="bulkhead lb.")
    result = fab("lb.failback", "--drain-deadline=2", "--yes")
    assert result.returncode == 0, result.stdout + result.stderr


def free_lock(inventory: Inventory) -> None:
    """Frees a killed controller's lock at once. Its lease lasts a minute; test_lock waits for that."""
    with Connections() as fresh:
        Etcd(inventory, fresh).calls(("kv/deleterange", {"key": encode(KEY)}))


def start(nodes: Nodes, host: str) -> None:
    """Starts the host and waits until it responds."""
    nodes.start(host)
    wait_until(lambda: ssh(host, "true").returncode == 0, BOOT_SECONDS, f"{host} accepts SSH")
