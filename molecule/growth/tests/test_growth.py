"""One host grows to three, and tiers move to hosts of their own. The tests share one cluster."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from bulkhead.config import inventory
from bulkhead.errors import RefusedError
from tests.health_checked_site import HealthCheckedSite
from tests.lab_operator import (
    add_to_inventory,
    bulkhead,
    create_machines,
    delete_from_group,
    healthy_status,
    on,
    use_editable_inventory,
)
from tests.load import Counts, Load

TIERS = ("load_balancers", "app_servers", "workers", "databases", "brokers", "caches")
RUNNING_UNITS = "systemctl list-units --state=active --type=service,socket --plain --no-legend"


@pytest.fixture(autouse=True)
def editable_inventory(monkeypatch: pytest.MonkeyPatch) -> None:
    use_editable_inventory(monkeypatch)


@contextmanager
def under_load(title: str) -> Iterator[Counts]:
    with HealthCheckedSite(inventory.load()).checking() as site, Load(site).running() as load:
        load.wait_until_steady()
        with load.counted(title) as counts:
            yield counts


def notices() -> set[str]:
    return {notice["code"] for notice in healthy_status()["notices"]}


def move(host: str, tier: str) -> None:
    """Both runs of the removal. The successor is in the inventory already."""
    bulkhead("host.remove", host, "--tier", tier, "--yes")
    delete_from_group(host, tier)
    bulkhead("host.remove", host, "--tier", tier, "--yes")


def test_one_host_has_no_redundancy() -> None:
    assert "no_redundancy" in notices()
    bulkhead("lb.drain", "host1", "--yes", exit_code=RefusedError.exit_code)


def test_one_host_is_patched_with_downtime() -> None:
    assert "Downtime" in bulkhead("patch", "--reboot", "--yes")
    healthy_status()


def test_one_host_grows_to_three() -> None:
    with under_load("host.add host2,host3") as counts:
        add_to_inventory("host2", "198.18.46.12", TIERS)
        add_to_inventory("host3", "198.18.46.13", TIERS)
        create_machines()
        bulkhead("host.add", "host2,host3", "--yes")
    assert "no_redundancy" not in notices()
    assert not counts.failed


def test_primary_moves_to_its_own_host() -> None:
    old, new = healthy_status()["database"]["leader"], "db1"
    add_to_inventory(new, "198.18.46.41", ["databases"])
    create_machines()
    with under_load(f"databases: {old} to {new}") as counts:
        move(old, "databases")
    healthy_status()
    assert not [unit for unit in ("patroni", "etcd") if unit in on(old, RUNNING_UNITS)]
    assert not counts.failed


def test_worker_moves_to_a_host_that_serves_no_users() -> None:
    groups = ["workers", "load_balancers"]
    add_to_inventory("worker1", "198.18.46.31", groups, accepts_public_traffic=False)
    create_machines()
    with under_load("workers: host3 to worker1") as counts:
        move("host3", "workers")
    report = healthy_status()
    assert [address["name"] for address in report["addresses"]] == ["host1", "host2", "host3"]
    assert "journal-queue-" in on("worker1", RUNNING_UNITS)
    assert "journal-queue-" not in on("host3", RUNNING_UNITS)
    assert not counts.failed
