"""The filer freezes, restarts and dies while clients write and push. No acknowledged write is lost."""

import json
import time

from tests.scenario import converge, only_long
from tests.storage import Node, no_file_lost, no_push_lost, writing
from tests.trees import WORDS

FROZEN_SECONDS = 20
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


def test_filer_freeze_restart_and_crash_lose_no_write(client: Node, other_client: Node, filer: Node) -> None:
    """Two clients wait and then continue. Neither loses a file or a push."""
    with (
        writing(client, "number-files", f"{VOLUME}/numbers", crashes=1) as numbers,
        writing(client, "push-commits", "hg", f"{VOLUME}/hg", crashes=1) as hg,
        writing(other_client, "push-commits", "git", f"{VOLUME}/git", crashes=1) as git,
    ):
        writers = (numbers, hg, git)

        def wait_for_progress(after: str) -> None:
            started = time.monotonic()
            for writer in writers:
                writer.goes_on(120)
            print(f"all had gone on {time.monotonic() - started:.1f} s after the filer was {after}")

        filer.podman("pause")
        time.sleep(FROZEN_SECONDS)  # the guarantee covers this duration
        filer.podman("unpause")
        wait_for_progress("thawed")
        assert min(writer.longest_gap() for writer in writers) > FROZEN_SECONDS - 5  # or nothing was frozen

        filer.host.check_output("systemctl restart nfs-server")
        wait_for_progress("restarted")

        filer.podman("kill")
        filer.boot()
        wait_for_progress("killed and booted")
    print(f"{no_file_lost(numbers, filer, f'{EXPORTED}/numbers')} files were acknowledged")
    for kind, writer in (("hg", hg), ("git", git)):
        number = no_push_lost(writer, filer, f"{EXPORTED}/{kind}", WORDS[kind])
        print(f"{number} pushes were acknowledged ({kind})")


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
