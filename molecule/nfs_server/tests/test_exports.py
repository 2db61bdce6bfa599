"""A volume is added while a client writes. The scenario `storage` has the faults of a filer."""

import json

from tests.scenario import converge, only_long
from tests.storage import Node, no_file_lost, writing

VOLUME = "/srv/volumes/volume1"
EXPORTED = "/srv/exports/volume1"
SECOND = {
    "id": "volume2",
    "filer": "nfs1",
    "device": "/dev/ubdc",
    "export": "/srv/exports/volume2",
    "quota_gigabytes": 1,
    "state": "active",
}


@only_long
def test_exports_change_under_a_live_mount(client: Node, filer: Node) -> None:
    since = filer.host.check_output("systemctl show --property ActiveEnterTimestampMonotonic nfs-server")
    described = [*client.host.ansible.get_variables()["volumes"], SECOND]
    with writing(client, "number-files", f"{VOLUME}/numbers") as writer:
        result = converge("nfs_server", "--extra-vars", json.dumps({"volumes": described}))
        assert result.returncode == 0, result.stdout[-4000:]
        writer.goes_on()
        assert "/srv/exports/volume2" in filer.host.check_output("exportfs -s")
        assert (
            client.host.run("ls /srv/volumes/volume2/.").rc != 0
        )  # the application owns it, and root is mapped to nobody
        assert "/srv/volumes/volume2 " in client.host.check_output("grep nfs4 /proc/mounts")
    number = no_file_lost(writer, filer, f"{EXPORTED}/numbers")
    print(f"{number} files, longest gap {writer.longest_gap():.1f} s")
    assert (
        filer.host.check_output("systemctl show --property ActiveEnterTimestampMonotonic nfs-server") == since
    )
