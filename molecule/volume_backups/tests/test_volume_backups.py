"""Repositories and uploads are restored from backups, including backups taken during pushes."""

import re
import time
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest
from volumes import (
    GIT,
    HG,
    VOLUME,
    as_application,
    bulkhead,
    converge,
    findings,
    heads,
    on_node,
    push,
    pushing,
    rebuild,
    recover,
)

from tests.scenario import only_long, wait_until

RESTORED = "/var/tmp/restored"


@pytest.fixture(scope="module", autouse=True)
def volume() -> None:
    as_application(
        f"cd {VOLUME} && mkdir -p repositories media && echo 'a photo' > media/photo.jpg"
        f" && {{ [ -d {GIT} ] || git init -q --bare --initial-branch=main {GIT}; }}"
        f" && {{ [ -d {HG} ] || hg init {HG}; }}"
    )
    push(2)
    wait_until(lambda: findings() == {}, 180, "the first backup follows the first converge")


@pytest.fixture(autouse=True)
def nothing_restored() -> Iterator[None]:
    yield
    on_node("worker1", f"rm -rf {RESTORED} {VOLUME}/.restored")


def now() -> str:
    """Returns the current second, and waits until it has passed."""
    at = datetime.now(UTC)
    time.sleep(1.1)  # people type times in whole seconds
    return f"{at:%Y-%m-%d %H:%M:%S} UTC"


def test_backup_during_pushes_has_intact_repositories() -> None:
    times = []
    with pushing():
        for _ in range(3):
            times.append(now())
            output = bulkhead("volumes.backup", "volume1", "--yes")
            assert "backup1 has the backup of volume1" in output
    seen = set()
    for at in times:
        # It checks each repository, and fails if one is damaged.
        output = bulkhead("volumes.restore", "volume1", "--to", at, "--into", RESTORED, "--yes")
        assert "2 repositories in it are intact" in output
        seen.add(heads(RESTORED))
        on_node("worker1", f"rm -rf {RESTORED}")
    assert len(seen) == 3


def test_lost_volume_is_restored_to_a_point_in_time() -> None:
    before = heads(VOLUME)
    as_application(f"echo short-lived > {VOLUME}/media/deleted.jpg")
    bulkhead("volumes.backup", "volume1", "--yes")
    at = now()
    as_application(f"rm {VOLUME}/media/deleted.jpg")
    bulkhead("volumes.backup", "volume1", "--yes")
    on_node("worker1", f"rm -rf {VOLUME}/repositories {VOLUME}/media")
    # An empty volume must not become the next backup.
    assert "is empty" in bulkhead("volumes.backup", "volume1", "--yes", code=4)
    output = bulkhead("volumes.restore", "volume1", "--to", at, "--yes")
    assert "which has no files" in output
    assert heads(VOLUME) == before
    assert as_application(f"cd {VOLUME}/media && cat photo.jpg deleted.jpg") == "a photo\nshort-lived"
    # Everything belongs to the application again.
    push(1)


def test_one_repository_is_restored_beside_the_live_one_and_then_replaces_it() -> None:
    before = heads(VOLUME)
    bulkhead("volumes.backup", "volume1", "--yes")
    as_application(f"rm -rf {GIT}/objects/pack {GIT}/objects/??")
    output = bulkhead("volumes.restore", "volume1", "repositories/17", "--yes")
    (place,) = re.findall(r"sudo (\S+/volume-backup place)", output)
    assert "The previous version is" in on_node("worker1", place)
    assert heads(VOLUME) == before
    as_application(f"git --git-dir {GIT} fsck --connectivity-only")


def test_a_filer_backs_up_its_own_disk() -> None:
    photo = "/srv/exports/volume2/media/photo.jpg"
    on_node("nfs1", f"echo nfs1 | install -D -o 640 -g 640 -m 0600 /dev/stdin {photo}")
    bulkhead("volumes.backup", "volume2", "--yes")
    on_node("nfs1", f"rm -r {photo}")
    assert "which has no files" in bulkhead("volumes.restore", "volume2", "--yes")
    assert on_node("nfs1", f"stat -c '%u %a' {photo} && cat {photo}") == "640 600\nnfs1"


def test_failed_backup_is_a_finding_until_the_next_succeeds() -> None:
    # A restore makes a backup due, which a timer could start during the outage.
    bulkhead("volumes.backup", "--yes")
    on_node("backup1", "systemctl stop restic-rest-server")
    try:
        bulkhead("volumes.backup", "volume1", "--yes", code=4)
        (finding,) = findings().values()
        assert (finding.code, finding.subject) == ("volume_backup_failed", "volume1")
        assert "backup1" in finding.what
        assert "bulkhead logs" in finding.hint
    finally:
        on_node("backup1", "systemctl start restic-rest-server")
    bulkhead("volumes.backup", "volume1", "--yes")
    assert findings() == {}


def test_drill_restores_and_verifies_the_repositories() -> None:
    assert "volume1: restored and verified 2 repositories" in bulkhead("volumes.drill", "volume1", "--yes")


def test_backup_server_requires_a_login_and_stores_no_clear_text() -> None:
    url = "https://198.18.35.71:8433/volume1/config"
    request = f"curl -s -o /dev/null -w '%{{http_code}}' --cacert /etc/bulkhead/pki/ca.crt {url}"
    assert on_node("worker1", request) == "401"
    assert on_node("backup1", "grep -rl 'a photo' /var/lib/pgbackrest || true") == ""


@only_long
def test_a_mass_deletion_is_a_finding_until_it_is_accepted() -> None:
    as_application(f"mkdir {VOLUME}/media/many && cd {VOLUME}/media/many && seq 5000 | xargs touch")
    bulkhead("volumes.backup", "volume1", "--yes")
    as_application(f"rm -r {VOLUME}/media/many")
    bulkhead("volumes.backup", "volume1", "--yes", code=4)
    (hint,) = [finding.hint for finding in findings().values()]
    assert hint.endswith("bulkhead volumes.backup volume1 --accept-deletions")
    bulkhead("volumes.restore", "volume1", "media", "--into", RESTORED, "--yes")
    assert on_node("worker1", f"ls {RESTORED}/media/many | wc -l") == "5000"
    bulkhead("volumes.backup", "--accept-deletions", "--yes", code=2)
    bulkhead("volumes.backup", "volume1", "--accept-deletions", "--yes")
    assert findings() == {}
    assert "skipped" not in bulkhead("volumes.restore", "volume1", "--dry-run")


@only_long
def test_recovery_restores_all_volumes_on_rebuilt_hosts() -> None:
    photo = "/srv/exports/volume2/media/photo.jpg"
    on_node("nfs1", f"echo nfs1 | install -D -o 640 -g 640 -m 0600 /dev/stdin {photo}")
    bulkhead("volumes.backup", "--yes")
    before = heads(VOLUME)
    rebuild("worker1", "nfs1")
    # One upload arrives before the recovery, and gets backed up.
    as_application(f"mkdir {VOLUME}/media && echo early > {VOLUME}/media/early.jpg")
    bulkhead("volumes.backup", "volume1", "--yes", code=4)
    wait_until(lambda: len(findings()) == 2, 180, "both volumes are reported as lost")
    # As right after a converge, when the timer has not fired yet.
    on_node("worker1", "rm -r /var/lib/bulkhead-volume-backup")

    assert recover(datetime(2020, 1, 1, tzinfo=UTC)).count("Skipped") == 2
    assert recover().count("Restored") == 2
    assert heads(VOLUME) == before
    assert as_application(f"cd {VOLUME}/media && cat photo.jpg early.jpg") == "a photo\nearly"
    assert on_node("nfs1", f"stat -c '%u %a' {photo} && cat {photo}") == "640 600\nnfs1"
    assert on_node("worker1", f"find {VOLUME} ! -user forge") == ""
    assert findings() == {}

    push(1)
    pushed = heads(VOLUME)
    assert "Restored" not in recover()
    assert heads(VOLUME) == pushed
    bulkhead("volumes.backup", "--yes")
    assert findings() == {}


def test_a_second_converge_changes_nothing() -> None:
    run = converge()
    assert run.returncode == 0, run.stdout[-4000:]
    assert run.stdout.count("changed=0") == 3, run.stdout[-4000:]
