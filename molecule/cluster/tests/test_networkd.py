"""Restarts networkd on an active load balancer, as an upgrade of the systemd package does."""

import time

from breaking import on_node, require_nothing_lost, users, wait_for_load
from watching import Owners

from bulkhead.config.inventory import Inventory
from bulkhead.operations.skeleton.containers import Nodes
from tests.scenario import only_soak, stays, wait_until

BEGIN_SECONDS = 10
LASTS_SECONDS = 3  # time to check stability: several times as long as an election


@only_soak  # the scenario `keepalived` restarts networkd
def test_networkd_restart_moves_no_vip_and_loses_no_request(
    inventory: Inventory, nodes: Nodes, token: str
) -> None:
    address = next(vip for vip in inventory.virtual_addresses if vip.kind == "public")
    processes = {host.name: nodes.process(host.name) for host in inventory.hosts("load_balancers")}
    owners = Owners(processes, inventory.virtual_addresses)
    with users(inventory, token) as load, owners:
        wait_for_load(load)
        wait_until(lambda: len(owners.now(address.name)) == 1, BEGIN_SECONDS, f"{address.name} has an owner")
        (owner,) = owners.now(address.name)
        assert on_node(owner, "systemctl is-active systemd-networkd") == "active"
        started = time.monotonic()
        on_node(owner, "sudo systemctl restart systemd-networkd")
        stays(lambda: not owners.moved(), LASTS_SECONDS, "no address moves")
    print(f"networkd restarted on {owner}:\n{owners.summary(started)}\n{load.summary}")
    require_nothing_lost(load)
