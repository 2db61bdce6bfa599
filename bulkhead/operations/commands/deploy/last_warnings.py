"""`bulkhead app.warnings`: the warnings that deploys only count, from the ledger."""

from bulkhead.cluster import history
from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory
from bulkhead.operations.releases import known_warnings
from bulkhead.operations.skeleton.operation import print_line


def show(inventory: Inventory, connections: Connections) -> None:
    by_topic = known_warnings.latest(history.past_operations(inventory, connections))
    if not any(by_topic.values()):
        print_line("The ledger has no warnings of the last deploy.")
    for topic, warnings in by_topic.items():
        if warnings:
            print_line("\n  ".join([f"About the {topic}:", *warnings]))
        if warnings and topic == known_warnings.SETTINGS:
            print_line(f"  For the fixes, run: {inventory.command_line('app.check')}")
