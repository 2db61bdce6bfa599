"""A pair with the other operations."""

import json
import re

from pair import CLIENT, EXPORT, MOUNT, RECOVERY_SECONDS, Pair

from bulkhead.errors import FailedError, RefusedError
from tests.abandoned import wait_for_progress
from tests.forge import Forge, Person
from tests.lab_operator import INVENTORY, bulkhead, create_machines, destroy, healthy_status, on, status
from tests.scenario import wait_until
from tests.storage import AS_THE_APPLICATION
from tests.trees import Tree, pushing

testinfra_hosts = ["local://"]

REFUSED = RefusedError.exit_code


def write(name: str) -> None:
    on(CLIENT.name, f"echo {name} | {AS_THE_APPLICATION} dd of={MOUNT}/{name} conv=fsync")


def test_repositories_move_to_the_pair_and_survive_a_failover(
    pair: Pair, forge: Forge, alice: Person
) -> None:
    trees = [Tree(forge, alice, kind, "https") for kind in ("git", "hg")]
    assert {tree.sql("r.volume") for tree in trees} == {"volume1"}
    volumes = INVENTORY / "group_vars/all/volumes.yml"
    volumes.write_text(volumes.read_text().replace("state: active", "state: read_only", 1))
    bulkhead("converge", "--limit", "app1")
    with pushing(trees):
        bulkhead("volumes.evacuate", "volume1", "--yes")
        assert {tree.sql("r.volume") for tree in trees} == {"volume2"}
        wait_for_progress(trees)
        pair.fail_over()
        wait_for_progress(trees)
    for tree in trees:
        tree.prove()


def test_converge_after_a_failover_changes_nothing(pair: Pair) -> None:
    if pair.primary.name == "nfs1":
        pair.fail_over()
    assert " 0 changed" in bulkhead("converge", "filers")
    roles = {row["name"]: row["role"] for row in healthy_status()["filers"]}
    assert roles == {"nfs1": "standby", "nfs2": "primary"}


def test_pair_that_the_inventory_lacks_is_left_alone(pair: Pair) -> None:
    volumes = INVENTORY / "group_vars/all/volumes.yml"
    described = volumes.read_text()
    volumes.write_text(re.sub(r" +(peer|address): .*\n", "", described))
    try:
        assert "is in a pair" in bulkhead("converge", "filers", exit_code=FailedError.exit_code)
    finally:
        volumes.write_text(described)
    write("still-exported")


def test_patch_reboots_both_filers_in_turn(pair: Pair) -> None:
    with pair.clients("patch") as clients:
        bulkhead("patch", "filers", "--reboot", "--yes")
    assert clients.pause() < 30  # docs/storage.md


def test_primary_is_replaced_while_passwords_rotate(pair: Pair) -> None:
    old = pair.primary.name
    with pair.clients("host.replace") as clients:
        bulkhead("host.remove", old, "--yes", exit_code=REFUSED)
        bulkhead("host.replace", old, "--yes")
        bulkhead("host.replace", pair.standby.name, "--yes", exit_code=REFUSED)
        destroy(old)
        create_machines()
        bulkhead("secrets", "--rotate")
        bulkhead("host.replace", old, "--yes")
        pair.wait_until_in_sync()
        pair.fail_over(old)
        clients.go_on()


def test_backups_follow_the_primary_and_recover_restores_both_filers(pair: Pair) -> None:
    for name in ("first", "second"):
        pair.fail_over()
        write(name)
        bulkhead("volumes.backup", "volume2", "--yes")
        assert json.loads(on(pair.primary.name, "cat /var/lib/bulkhead-volume-backup/volume2.json"))["stores"]
    assert any(row["volume"] == "volume2" and row["last"] for row in status()["volume_backups"])
    destroy("nfs1", "nfs2")
    create_machines()
    CLIENT.podman("kill")  # its mount is of the lost file system
    CLIENT.boot()
    bulkhead("recover", "--yes")
    assert on(CLIENT.name, f"{AS_THE_APPLICATION} cat {MOUNT}/first {MOUNT}/second").split() == [
        "first",
        "second",
    ]
    healthy_status()


def test_stale_copy_serves_if_the_operator_accepts_the_loss(pair: Pair) -> None:
    lost, stale = pair.primary, pair.standby
    on(stale.name, "systemctl stop filer-drbd")
    write("given-up")
    with pair.fault("kill", lost):
        on(stale.name, "systemctl start filer-drbd")
        assert "--accept-data-loss" in bulkhead("filers.failover", "--yes", exit_code=REFUSED)
        pair.fail_over("--accept-data-loss")
        assert "given-up" not in on(stale.name, f"ls {EXPORT}")
    wait_until(lambda: pair.state(lost).get("role") == "Secondary", RECOVERY_SECONDS, "DRBD is up")
    assert not pair.state(lost)["is_serving"]
    # As in docs/storage.md.
    discard = "drbdadm disconnect volume2; drbdadm connect --discard-my-data volume2"
    on(lost.name, f"systemctl stop filer-watch; {discard}; systemctl start filer-watch")
