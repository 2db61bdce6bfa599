"""A switchover lets running requests finish before it holds connections and stops the primary."""

from collections.abc import Callable

import pytest
from clock_fake import Clock
from cluster_fakes import inventory

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.haproxy import RuntimeApi
from bulkhead.cluster.lock import Actions
from bulkhead.config.inventory import Host
from bulkhead.operations.tiers.databases.members import DRAIN_SECONDS, Members
from bulkhead.operations.tiers.load_balancers.hold import HOLD_SECONDS, SHOW_PROGRESS, hold

IDLE = "0x1: key=forwarded use=0 exp=0 shard=0 conn_cur=0\n"
BUSY = "0x1: key=forwarded use=1 exp=0 shard=0 conn_cur=1\n"


@pytest.mark.parametrize(
    ("table_at", "expected_seconds"),
    [
        pytest.param(lambda _: IDLE, 0, id="idle"),
        pytest.param(lambda seconds: BUSY if seconds < 3 else IDLE, 3, id="slow request"),
        pytest.param(lambda _: BUSY, DRAIN_SECONDS, id="long poll"),
    ],
)
def test_connections_are_held_after_running_requests_have_responded(
    table_at: Callable[[float], str], expected_seconds: float, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    first_sent: dict[str, float] = {}

    def commands(_api: RuntimeApi, host: Host, *sent: str) -> list[str]:
        seconds = clock.monotonic()
        for command in sent:
            first_sent.setdefault(command, seconds)
        table = table_at(seconds) if host.name == "lb2" else IDLE
        return [table if command == SHOW_PROGRESS else "" for command in sent]

    monkeypatch.setattr(RuntimeApi, "commands", commands)
    connections = Connections()
    with Members(inventory(), connections, Actions(connections, None)).clients_held():
        assert first_sent[hold("requests", HOLD_SECONDS)] == 0
        assert first_sent[hold("connections", HOLD_SECONDS)] == pytest.approx(expected_seconds, abs=0.1)
