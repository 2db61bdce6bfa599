"""Hosts are added, replaced and removed while the site serves. The tests share one cluster."""

from unittest.mock import Mock

import pytest

from bulkhead.cluster.aws import Aws
from bulkhead.cluster.cloud_model import Plan
from bulkhead.cluster.patroni import PSQL
from bulkhead.config import inventory
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.commands.cloud import run as cloud
from bulkhead.operations.skeleton.machine import STARTED
from tests.lab_operator import (
    RECOVERY_SECONDS,
    STATE,
    add_to_inventory,
    bulkhead,
    create_machines,
    delete_from_inventory,
    destroy,
    findings,
    healthy_status,
    killed,
    on,
    take_backup,
)
from tests.load import Load
from tests.packages import NEEDS_REBOOT, offer_upgrade
from tests.scenario import wait_until

REFUSED = RefusedError.exit_code
DATA_TIERS = ("databases", "brokers", "caches", "witnesses")
RUNNING_UNITS = "systemctl list-units --state=active --type=service,socket,timer --plain --no-legend"


def primary() -> str:
    return str(healthy_status()["database"]["leader"])


def standby() -> str:
    return min({host.name for host in inventory.load().hosts("databases")} - {primary()})


def address_of(host: str) -> str:
    return inventory.load().host(host).node_address


def hosts_that_mention(address: str) -> list[str]:
    """etcd reads its file of founding members only while it has no data."""
    search = f"grep -rlsFw --exclude=etcd-founding {address} /etc /var/lib/postgresql/*/*/pg_hba.conf || true"
    return [f"{host}: {files}" for host in inventory.load().everyone if (files := on(host, search))]


def test_unsafe_removals_and_dry_runs_change_nothing() -> None:
    for hosts in ("db1", "db1,db2", "lb1", "app1,app2", "builder1"):
        bulkhead("host.remove", hosts, "--yes", exit_code=REFUSED)
    bulkhead("host.replace", "builder1", "--yes", exit_code=REFUSED)  # it has the only backups
    bulkhead("host.remove", "app7", "--yes", exit_code=SettingsError.exit_code)
    bulkhead("host.replace", "db1", "--dry-run")
    assert not findings()


@pytest.mark.step(name="replacements")
def test_filer_is_added_and_patched() -> None:
    # A snapshot cannot have a host with its own kernel. It has no volumes, whose clients would need one too.
    add_to_inventory("nfs1", "198.18.39.71", ["filers"], lab_kernel="own", node_memory_megabytes=384)
    create_machines()
    bulkhead("host.add", "nfs1", "--yes")
    boot = on("nfs1", STARTED)
    offer_upgrade(lambda script: on("nfs1", script), NEEDS_REBOOT)
    bulkhead("patch", "nfs1", "--yes")
    assert on("nfs1", STARTED) != boot


@pytest.mark.step(name="replacements")
def test_dead_host_of_every_tier_is_replaced(load: Load) -> None:
    dead = ("lb1", "app1", primary(), "builder1", "nfs1")
    names = ",".join(dead)
    with load.counted(f"crash of {names}"):
        destroy(*dead)
    with load.counted(f"host.replace {names}") as counts:
        bulkhead("host.replace", names, "--yes", exit_code=REFUSED)  # no machine yet
        known_hosts = STATE / "known_hosts"
        old_keys = known_hosts.read_text()
        create_machines()
        new_keys = known_hosts.read_text()
        known_hosts.write_text(old_keys)
        assert "ssh-keygen -f" in bulkhead("host.replace", names, "--yes", exit_code=SettingsError.exit_code)
        known_hosts.write_text(new_keys)
        bulkhead("host.replace", names, "--yes")
    take_backup()  # the old ones were on builder1
    healthy_status()
    assert not counts.failed


def test_interrupted_addition_continues_and_live_hosts_are_removed(load: Load) -> None:
    new = {"app3": "198.18.39.23", "lb3": "198.18.39.13"}
    names = ",".join(new)
    add_to_inventory("app3", new["app3"], ("app_servers", "workers"))
    add_to_inventory("lb3", new["lb3"], ["load_balancers"])
    create_machines()
    with load.counted(f"host.add {names}, killed and repeated") as adding:
        killed("host.add", names, "--yes", when=lambda: "request-buffer" in on("app3", RUNNING_UNITS))
        bulkhead("host.add", names, "--yes")
    releases = {host["host"]: host["current"] for host in healthy_status()["releases"]}
    assert releases["app3"] == releases["app2"]

    with load.counted(f"host.remove {names}") as removing:
        bulkhead("host.remove", names, "--yes")
        assert not [line for line in on("app3", RUNNING_UNITS).splitlines() if line.startswith("journal-")]
        assert "keepalived" not in on("lb3", RUNNING_UNITS)
        delete_from_inventory(*new)
        bulkhead("host.remove", names, "--yes")
    destroy(*new)
    healthy_status()
    assert not [line for address in new.values() for line in hosts_that_mention(address)]
    assert not adding.failed
    assert not removing.failed


@pytest.mark.step(name="quorums")
def test_dead_member_that_left_the_inventory_is_reported_and_removed(load: Load) -> None:
    old = standby()
    address = address_of(old)
    with load.counted(f"crash of {old}"):
        destroy(old)
    delete_from_inventory(old)
    add_to_inventory("db5", "198.18.39.45", DATA_TIERS)
    create_machines()
    expected = {("member_not_in_inventory", old), ("host_not_member", "db5")}
    wait_until(lambda: expected <= findings(), RECOVERY_SECONDS, f"status reports {expected}", poll_seconds=3)
    with load.counted(f"host.remove of the dead {old}, with db5 in its place") as counts:
        bulkhead("host.add", "db5", "--yes", exit_code=REFUSED)
        bulkhead("host.remove", old, "--yes")
    slots = on(primary(), f"{PSQL} postgres --command 'SELECT slot_name FROM pg_replication_slots'").split()
    assert old not in slots
    assert not hosts_that_mention(address)
    assert not counts.failed


@pytest.mark.step(name="replacements")
def test_cloud_replace_drains_and_joins(load: Load, monkeypatch: pytest.MonkeyPatch) -> None:
    """The lab's containers stand in for the provider's machines."""
    provider = Mock(spec=Aws, **{"replacement.return_value": Plan([])})
    provider.carry_out.side_effect = lambda *_: (destroy("app2"), create_machines())
    monkeypatch.setattr(cloud, "described", Mock())
    monkeypatch.setattr(cloud, "Aws", lambda *_: provider)
    monkeypatch.setattr(cloud, "write_inventory", Mock())
    with load.counted("cloud.replace app2") as counts:
        cloud.replace("app2", yes=True, dry_run=False)
    healthy_status()
    assert provider.carry_out.called
    assert not counts.failed


@pytest.mark.step(name="quorums")
def test_quorums_grow_to_five_and_shrink_to_three(load: Load) -> None:
    add_to_inventory("db6", "198.18.39.46", DATA_TIERS)
    add_to_inventory("db7", "198.18.39.47", DATA_TIERS)
    create_machines()
    with load.counted("host.add db6,db7") as growing:
        bulkhead("host.add", "db6,db7", "--yes")
    healthy_status()
    with load.counted("host.remove db6,db7"):
        bulkhead("host.remove", "db6,db7", "--yes")
        running = on("db6", RUNNING_UNITS)
        assert not [name for name in ("patroni", "postgres", "etcd", "rabbitmq", "valkey") if name in running]
        variables = inventory.load().variables
        secrets = f"-e {variables['postgres_backup_key']} -e {variables['postgres_replication_password']}"
        assert on("db6", f"grep -rlsF {secrets} /etc /var/lib/postgresql /var/lib/bulkhead || true") == ""
        assert on("db6", "find /etc/bulkhead /var/lib/postgresql -name node.key -o -name PG_VERSION") == ""
        delete_from_inventory("db6", "db7")
        assert "Downtime:" in bulkhead("host.remove", "db6,db7", "--yes")
    destroy("db6", "db7")
    healthy_status()
    assert not growing.failed
