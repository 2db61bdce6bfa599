"""Filers: each volume is mounted and served, to the hosts that serve repositories and to nobody else."""

import pytest
import testinfra.host

testinfra_hosts = ["ansible://filers"]


@pytest.fixture(autouse=True)
def skip_standby(host: testinfra.host.Host) -> None:
    if host.run("grep ro:Secondary/ /proc/drbd").rc == 0:
        pytest.skip("the standby of a pair serves nothing")


def test_every_volume_is_on_its_own_disk(host: testinfra.host.Host) -> None:
    variables = host.ansible.get_variables()
    for volume in variables["volumes"]:
        if variables["inventory_hostname"] in (volume.get("filer"), volume.get("peer")):
            assert host.mount_point(volume["export"]).exists, volume["id"]
            assert host.mount_point(volume["export"]).filesystem == "ext4"


def test_volumes_are_exported_only_to_the_applications_hosts(host: testinfra.host.Host) -> None:
    variables = host.ansible.get_variables()
    groups = variables["groups"]
    clients = {*groups[variables["app_servers_group"]], *groups.get(variables["workers_group"], [])}
    exported = host.check_output("exportfs -s").split("\n")
    served = [
        volume["export"]
        for volume in variables["volumes"]
        if variables["inventory_hostname"] in (volume.get("filer"), volume.get("peer"))
        and volume["state"] != "retired"
    ]
    assert sorted({line.split()[0] for line in exported}) == sorted(served)
    assert len(exported) == len(served) * len(clients)
    assert all("root_squash" in line and ",sync" in line.replace("(", ",") for line in exported)


def test_nfs_4_2_and_nothing_older(host: testinfra.host.Host) -> None:
    versions = host.check_output("cat /proc/fs/nfsd/versions").split()
    assert "+4.2" in versions
    assert {"+2", "+3", "+4.0", "+4.1"}.isdisjoint(versions)
