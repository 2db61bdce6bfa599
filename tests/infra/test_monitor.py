"""The monitors scrape every target. Changes nothing, so it runs on live hosts too."""

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.monitors import monitors_of
from bulkhead.config.inventory import Inventory
from bulkhead.config.monitoring import targets_of
from bulkhead.node.waiting import poll_until


def test_every_target_is_up(inventory: Inventory) -> None:
    expected = targets_of(inventory)
    with Connections() as connections:
        monitors = monitors_of(inventory, connections)

        def scraped() -> set[tuple[str, str]]:
            results = [monitor.prometheus("query", query="up == 1")["result"] for monitor in monitors]
            return set.intersection(
                *({(row["metric"]["host"], row["metric"]["job"]) for row in rows} for rows in results)
            )

        # An earlier test may have restarted a service since the last scrape.
        assert poll_until(scraped, expected.__eq__, seconds=60, poll_seconds=3) == expected
