"""Clients push while the filers fail. They see a pause, keep their locks, and lose no acknowledged write."""

from contextlib import ExitStack

import pytest
from pair import CLIENT, ETCD, EXPORT, MOUNT, RECOVERY_SECONDS, Pair, cut_off

from bulkhead.errors import RefusedError
from tests.alert_faults import assert_series_exist, query
from tests.lab_operator import bulkhead, findings, on, status
from tests.scenario import stays, wait_until
from tests.storage import writing

testinfra_hosts = ["local://"]

PAUSE_SECONDS = 30  # docs/storage.md
FAULTS = ("kill", "freeze", "partition")
REFUSED = RefusedError.exit_code


def test_alerts_find_their_metrics(pair: Pair) -> None:
    assert_series_exist("filer_pair")


def test_live_pair_switches_there_and_back(pair: Pair) -> None:
    with pair.clients("switchover") as clients:
        # A process of an operator must not keep the volume mounted.
        on(pair.primary.name, f"systemd-run --collect --working-directory={EXPORT} sleep 600")
        for _ in range(2):
            boot = on(pair.primary.name, "cat /proc/sys/kernel/random/boot_id")
            pair.fail_over()
            clients.go_on()
            assert on(pair.standby.name, "cat /proc/sys/kernel/random/boot_id") == boot
        assert "already the primary" in bulkhead("filers.failover", pair.primary.name, "--yes")
    assert clients.pause() < PAUSE_SECONDS


def test_switchover_loses_no_reply(pair: Pair) -> None:
    """A client repeats a rename without a reply, and the second one fails. The pushes keep it too busy to
    read replies at once."""
    with pair.clients("switchovers during renames"), ExitStack() as stack:
        writers = [
            stack.enter_context(writing(CLIENT, "rename-file", name, f"{MOUNT}/renames-{name}"))
            for name in "abcd"
        ]
        for _ in range(6):
            pair.fail_over()
            for writer in writers:
                assert writer.host.service(writer.unit).is_running
                writer.goes_on()


@pytest.mark.parametrize("fault", FAULTS)
def test_primary_continues_without_its_standby(pair: Pair, fault: str) -> None:
    primary = pair.primary
    with pair.clients(f"{fault} of the standby") as clients, pair.fault(fault, pair.standby):
        wait_until(lambda: pair.state(primary)["peer_disk"] == "Outdated", 60, "the primary runs alone")
        clients.go_on()
        assert ("filer_not_replicated", "volume2") in findings()
    assert pair.primary is primary
    assert clients.pause() < PAUSE_SECONDS


@pytest.mark.parametrize("fault", FAULTS)
def test_standby_takes_over_from_a_failed_primary(pair: Pair, fault: str) -> None:
    old, new = pair.primary, pair.standby
    with pair.clients(f"{fault} of the primary", crashes=1) as clients, pair.fault(fault, old):
        wait_until(lambda: pair.state(new)["peer_role"] == "Unknown", 60, "the standby has lost its peer")
        hints = {finding["code"]: finding["hint"] for finding in status()["findings"]}
        assert hints["filer_no_primary"] == f"bulkhead filers.failover {new.name}"
        seconds = pair.fail_over(new.name)
        print(f"\nthe command took {seconds:.1f} s")
        clients.go_on()
        if fault == "partition":
            state = pair.state(old)
            assert state["is_suspended"]
            assert not state["has_address"]
        assert seconds < PAUSE_SECONDS
    assert pair.primary is new


def test_primary_without_peer_and_etcd_stays_frozen(pair: Pair) -> None:
    primary = pair.primary
    with pair.clients("partition without a failover", crashes=1) as clients:
        with cut_off(primary, ETCD):
            clients.go_on()  # etcd alone is not needed
            with cut_off(primary, pair.standby.address):
                wait_until(lambda: pair.state(primary)["is_suspended"], 60, "the primary is frozen")
                count = clients.count()
                wait_until(lambda: not pair.state(primary)["has_address"], 60, "it releases the address")
                stays(lambda: clients.count() == count, 5, "no write is acknowledged")
        clients.go_on()
    assert pair.primary is primary


def test_stale_copy_is_refused(pair: Pair) -> None:
    primary, standby = pair.primary, pair.standby
    with pair.clients("standby, then primary", crashes=1) as clients:
        standby.podman("kill")
        wait_until(lambda: pair.state(primary)["peer_disk"] == "Outdated", 60, "the primary runs alone")
        clients.go_on()
        with pair.fault("kill", primary):
            standby.boot()
            alert = f'ALERTS{{alertname="FilerNoPrimary", host="{standby.name}", alertstate="firing"}}'
            wait_until(lambda: query(alert), RECOVERY_SECONDS, "the alert fires", poll_seconds=3)
            wait_until(
                lambda: pair.state(standby).get("disk") == "Consistent", RECOVERY_SECONDS, "DRBD is up"
            )
            assert "stale" in bulkhead("filers.failover", "--yes", exit_code=REFUSED)
            # DRBD's handler refuses too.
            assert "refused" in on(standby.name, "drbdadm primary volume2 || echo refused")
    assert pair.primary is primary


def test_pair_returns_by_itself_after_a_power_failure(pair: Pair) -> None:
    primary = pair.primary
    with pair.clients("power failure", crashes=1):
        for node in pair.nodes:
            node.podman("kill")
        for node in pair.nodes:
            node.boot()
    assert pair.primary is primary


def test_primary_serves_without_its_disk_until_that_is_replaced(pair: Pair) -> None:
    old = pair.primary
    with pair.clients("disk failure of the primary") as clients:
        on(old.name, "drbdsetup detach --force 0")
        clients.go_on()
        assert ("filer_not_replicated", "volume2") in findings()
        pair.fail_over()
        clients.go_on()
        bulkhead("filers.failover", old.name, "--yes", exit_code=REFUSED)
        # A new disk: nothing at its start, and no metadata at its end.
        zeros = "dd if=/dev/zero of=/dev/ubdb bs=1M conv=fsync"
        on(old.name, f"{zeros} count=16 && {zeros} seek=511 count=1")
        old.podman("stop")
        old.boot()
        restarts = "systemctl show --value --property=NRestarts filer-drbd"
        wait_until(lambda: int(on(old.name, restarts)) > 3, 60, "DRBD keeps waiting for its disk")
        bulkhead("converge", "filers")


def test_copies_are_identical_after_the_faults(pair: Pair) -> None:
    on(pair.primary.name, "drbdadm verify volume2 && drbdsetup wait-sync 0")
    wait_until(
        lambda: pair.state(pair.primary)["connection"] == "Connected", RECOVERY_SECONDS, "the comparison"
    )
    assert on(pair.primary.name, "grep -o 'oos:[0-9]*' /proc/drbd") == "oos:0"
    assert "Online verify done" in on(pair.primary.name, "dmesg | tail -n 20 | tr -s ' '")
