"""An archive of 1 GB reaches five hosts, and leaves the controller once."""

import os
import time
from pathlib import Path

import pytest

from bulkhead.cluster.connections import Connections, answers_of
from bulkhead.cluster.lock import locked
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.tiers import ARCHIVE_PORT
from bulkhead.operations.releases.store.distribution import Distribution, Payload
from bulkhead.operations.releases.store.local import file_digest
from tests.scenario import only_long, wait_until

pytestmark = pytest.mark.step(name="deploys")

BYTES = 1_000_000_000
TARGET = "/var/tmp/distribution-test"


@only_long
def test_large_archive_is_uploaded_once_for_five_hosts(inventory: Inventory, tmp_path: Path) -> None:
    # The lab has four application hosts and no firewall, so a load balancer can be the fifth.
    hosts = [
        host for group in ("app_servers", "workers", "load_balancers") for host in inventory.hosts(group)
    ]
    hosts = hosts[:5]
    file = tmp_path / "archive"
    with file.open("wb") as archive:
        for _ in range(1000):
            archive.write(os.urandom(BYTES // 1000))
    payload = Payload(file, file_digest(file), BYTES, TARGET)
    with Connections() as connections, locked(inventory, connections, "distribution test") as actions:

        def on_all(command: str) -> list[str]:
            def run(host: Host) -> str:
                return connections.run(host, command, timeout_seconds=300).stdout.strip()

            return list(answers_of(connections.map_hosts(hosts, run), doing=command).values())

        distribution = Distribution(connections, actions, payload, [host.name for host in hosts])
        listeners = f"ss -Hltne 'sport = :{ARCHIVE_PORT.first}'"
        started = time.monotonic()
        try:
            answers_of(connections.map_hosts(hosts, distribution.deliver), doing="The distribution")
            print(f"\n1 GB reached five hosts in {time.monotonic() - started:.0f} s")
            digests = on_all(f"sha256sum {TARGET} | cut -d' ' -f1")
            assert any(on_all(listeners))
        finally:
            distribution.close()
            file.unlink()
            on_all(f"rm -f {TARGET}")
        wait_until(lambda: not any(on_all(listeners)), 30, "the servers have exited")
    assert digests == [payload.sha256] * 5
    assert (len(distribution.uploaded), len(distribution.fetched)) == (1, 4), distribution.problems
