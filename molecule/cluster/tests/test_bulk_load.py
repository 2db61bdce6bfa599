"""The PostgreSQL primary is lost during a bulk load, when every standby is far behind."""

import json
import time
from threading import Thread
from typing import Any

import pytest
from breaking import PACE, on_node, require_nothing_lost
from test_failures import WRITES_WITHIN_SECONDS, Writer, repositories

from bulkhead.config.inventory import Inventory
from bulkhead.operations.commands.drills.load import Load, everything
from bulkhead.status.outside import client_context
from tests.bulk_load import leave_standbys_behind
from tests.scenario import only_long, wait_until

pytestmark = pytest.mark.step(name="failover")


@only_long  # the scenario `three_hosts` kills the primary's host
def test_no_committed_row_and_no_reader_is_lost_in_a_bulk_load(
    nodes: Any, inventory: Inventory, public_addresses: Any, fab_healthy: Any, token: str, outside: Any
) -> None:
    leader = json.loads(fab_healthy("status", "--json").stdout)["database"]["leader"]
    standbys = [host.node_address for host in inventory.hosts("databases") if host.name != leader]
    addresses = [vip.address for vip in public_addresses]
    writer = Writer(f"https://{addresses[0]}", token, client_context(inventory))
    thread = Thread(target=writer.run, daemon=True)
    thread.start()
    try:
        wait_until(lambda: len(writer.acknowledged) >= 10, 30, "the first rows")
        leave_standbys_behind(on_node, leader, standbys)
        with Load(inventory, everything(addresses, pace=PACE)) as readers:
            nodes.kill(leader)
            killed = time.monotonic()
            wait_until(
                lambda: writer.written_at[-1] > killed + 1, WRITES_WITHIN_SECONDS, f"writes without {leader}"
            )
    finally:
        writer.stop.set()
        thread.join(timeout=30)
    lost = set(writer.acknowledged) - repositories(outside, addresses[0])
    print(f"{leader} lost: {len(writer.acknowledged)} rows acknowledged, {len(lost)} lost; {readers.summary}")
    assert lost == set()
    require_nothing_lost(readers)
