"""What a step can do. To add an operation, write a function and add a line to OPERATIONS."""

from __future__ import annotations

import time
from collections.abc import Sequence
from datetime import UTC, datetime
from random import Random

from tests.scenario import wait_until
from tests.sequence.cluster import RECOVERY_SECONDS, Cluster, Release
from tests.sequence.steps import Operation, Step

BACKUP_HOST = "builder1"
# Database hosts are named by role, so that a replay hits the same role.
HOST_KINDS = (("lb1", "lb2"), ("app1", "app2"), ("primary",), ("standby",), (BACKUP_HOST,))


def deploy(cluster: Cluster) -> None:
    edition_file = cluster.state_directory / "journal/edition"
    edition = int(edition_file.read_text()) + 1
    edition_file.write_text(f"{edition}\n")
    cluster.bulkhead("deploy", "--app=journal", "--bake", "0", "--yes")
    cluster.previous_release = cluster.release
    cluster.release = Release(cluster.deployed_release_id(), edition)
    cluster.is_rolled_back = False


def rollback(cluster: Cluster) -> None:
    target = cluster.previous_release
    assert target
    # A second rollback in a row has to name its release.
    cluster.bulkhead("rollback", "--app=journal", *([target.id] if cluster.is_rolled_back else []), "--yes")
    cluster.previous_release, cluster.release = cluster.release, target
    cluster.is_rolled_back = True


def rotate(cluster: Cluster) -> None:
    cluster.bulkhead("secrets", "--rotate")
    cluster.bulkhead("converge")


def switchover(cluster: Cluster) -> None:
    old_primary = cluster.primary()
    cluster.bulkhead("db.switchover", "--yes")
    assert cluster.primary() != old_primary, f"{old_primary} is still the primary"


def patch(cluster: Cluster, host: str) -> None:
    cluster.bulkhead("patch", cluster.resolve(host), "--reboot", "--drain-deadline=2", "--yes")


def kill(cluster: Cluster, host: str) -> None:
    """Cuts a host's power, and boots it once the site accepts writes without it."""
    host = cluster.resolve(host)
    cluster.run("podman", "kill", cluster.containers.container(host))
    cluster.wait_for_write()
    _boot_hosts(cluster)
    if host in cluster.hosts("load_balancers"):
        _fail_back(cluster)


def recreate(cluster: Cluster, host: str) -> None:
    """Replaces a host by an empty one with only a converge, as operators did before `host.replace`."""
    host = _erase(cluster, host)
    cluster.bulkhead("converge")
    if host in cluster.hosts("load_balancers"):
        _fail_back(cluster)
    if host in cluster.hosts("app_servers"):
        for own in cluster.applications:
            name = own.inventory.application_name
            cluster.bulkhead("deploy", own.release.id, "--app", name, "--bake", "0", "--yes")
    if host == BACKUP_HOST:
        first_backup(cluster)


def replace(cluster: Cluster, host: str) -> None:
    host = _erase(cluster, host)
    cluster.bulkhead("host.replace", host, "--yes")
    if host == BACKUP_HOST:
        first_backup(cluster)


def rejoin(cluster: Cluster, host: str) -> None:
    """Takes a live host out of the cluster, and adds it again. Only application servers can be removed."""
    host = cluster.resolve(host)
    cluster.bulkhead("host.remove" if host in cluster.hosts("app_servers") else "host.replace", host, "--yes")
    cluster.wait_for_write()
    cluster.bulkhead("host.add", host, "--yes")


def backup(cluster: Cluster) -> None:
    def is_idle() -> bool:
        repositories = cluster.status()["backups"]
        return bool(repositories) and not any(repository["running"] for repository in repositories)

    # A converge or a restore starts a backup of its own, and db.backup refuses to run beside it.
    wait_until(is_idle, RECOVERY_SECONDS, "no backup is running", poll_seconds=2)
    cluster.bulkhead("db.backup", "--yes")


def first_backup(cluster: Cluster) -> None:
    """Takes the backup before which no step restores."""
    backup(cluster)
    cluster.model.earliest_target = time.time()


def restore(cluster: Cluster, position: str) -> None:
    """Restores to a position in the sequence: 3.25 is a quarter of the way through step 3."""
    index, fraction = divmod(float(position), 1)
    start, end = cluster.step_starts[int(index) : int(index) + 2]
    target = start + fraction * (end - start)
    while (later := max(own.model.restorable_time(target) for own in cluster.applications)) > target:
        target = later
    started = time.time()
    cluster.bulkhead(
        "db.restore", "--all-apps", "--to", f"{datetime.fromtimestamp(target, UTC):%F %T.%f} UTC", "--yes"
    )
    for own in cluster.applications:
        own.wait_for_write()
        own.model.record_restore(target, started)


def _erase(cluster: Cluster, host: str) -> str:
    """Puts an empty machine in the host's place. Returns the host's name."""
    host = cluster.resolve(host)
    cluster.run("podman", "rm", "--force", "--time=0", cluster.containers.container(host))
    cluster.wait_for_write()
    _boot_hosts(cluster)
    return host


def _boot_hosts(cluster: Cluster) -> None:
    """Creates missing containers, starts stopped ones, and waits for SSH."""
    cluster.run("ansible-playbook", "lab/create.yml")


def _fail_back(cluster: Cluster) -> None:
    cluster.bulkhead("lb.failback", "--drain-deadline=2", "--yes")


def any_host(random: Random, _earlier: Sequence[Step]) -> str:
    return random.choice(random.choice(HOST_KINDS))


def redundant_host(random: Random, _earlier: Sequence[Step]) -> str:
    return random.choice(random.choice([kind for kind in HOST_KINDS if BACKUP_HOST not in kind]))


def earlier_position(random: Random, earlier: Sequence[Step]) -> str:
    """Returns a position since the last loss of the backups. Step 0 is the initial backup."""
    erasures = (Step("recreate", BACKUP_HOST), Step("replace", BACKUP_HOST))
    losses = [number for number, step in enumerate(earlier, 1) if step in erasures]
    return f"{random.randint(max(losses, default=0), len(earlier))}.{random.randrange(100):02}"


# Operations that converge every host take longest, so they have the lowest weights.
OPERATIONS = {
    "deploy": Operation(deploy, weight=3),
    "rollback": Operation(rollback, weight=3, requires="deploy"),
    "rotate": Operation(rotate, weight=1),
    "switchover": Operation(switchover, weight=3),
    "patch": Operation(patch, weight=3, choose_argument=any_host),
    "kill": Operation(kill, weight=4, choose_argument=any_host),
    "recreate": Operation(recreate, weight=1, choose_argument=any_host),
    "replace": Operation(replace, weight=1, choose_argument=any_host),
    "rejoin": Operation(rejoin, weight=1, choose_argument=redundant_host),
    "backup": Operation(backup, weight=3),
    "restore": Operation(restore, weight=3, choose_argument=earlier_position),
}
