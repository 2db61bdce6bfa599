"""A converge leaves the repositories on the hosts that have the backups."""

import os
import subprocess
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from cluster_fakes import HOSTS, inventory

from bulkhead.cluster import backup_hosts
from bulkhead.cluster.connections import Connections
from bulkhead.config.backup_hosts import choose
from bulkhead.config.inventory import Host
from bulkhead.errors import UnreachableError

THREE = ["a", "b", "c"]


@pytest.mark.parametrize(
    ("groups", "in_use", "expected"),
    [
        ({"builders": ["new", *THREE], "databases": THREE}, ["a", "b"], ["a", "b"]),
        ({"builders": THREE, "databases": THREE[::-1]}, ["a", "b"], ["a", "b"]),
        ({"builders": ["new", "old"], "databases": THREE}, ["old"], ["old"]),
        ({"builders": ["new"], "databases": ["a"]}, ["a"], ["a"]),
        ({"builders": THREE, "databases": THREE}, ["c"], ["c", "a"]),  # grown from one host
        ({"builders": THREE, "databases": THREE}, ["removed", "c"], ["c", "a"]),
        ({"builders": ["new"], "databases": THREE}, ["a-bucket"], ["new"]),
        ({"backups": ["named"], "builders": THREE, "databases": THREE}, ["a", "b"], ["named"]),
    ],
)
def test_repositories_stay(groups: dict[str, list[str]], in_use: list[str], expected: list[str]) -> None:
    assert choose(lambda group: groups.get(group, []), in_use) == expected


class Disks(Connections):
    """Each host's files are in a directory of its name. A host without one is down."""

    def __init__(self, root: Path) -> None:
        super().__init__()
        self.root = root

    def write(self, host: str, path: str, text: str, at: int) -> None:
        file = Path(f"{self.root}/{host}{path}")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        os.utime(file, (at, at))

    def run(self, host: Host, command: str, **_: Any) -> Any:
        if not (self.root / host.name).exists():
            raise UnreachableError(host.name, "timed out")
        local = command.replace(" /", f" {self.root / host.name}/")
        return SimpleNamespace(
            stdout=subprocess.run(["sh", "-c", local], capture_output=True, text=True, check=True).stdout
        )


@pytest.mark.real_programs
def test_newest_record_names_the_repositories(tmp_path: Path) -> None:
    disks, cluster = Disks(tmp_path), inventory({**HOSTS, "builders": ["lb1"]})
    (tmp_path / "lb1").mkdir()
    assert backup_hosts.variables(cluster, disks) == {}
    disks.write("db2", backup_hosts.RECORD, "lb1\n", at=1)
    assert backup_hosts.variables(cluster, disks) == {}
    disks.write("db3", backup_hosts.RECORD, "db2\ndb1\n", at=2)
    assert backup_hosts.variables(cluster, disks) == {"kept_backup_hosts": ["db2", "db1"]}
    assert backup_hosts.variables(inventory({**HOSTS, "backups": ["lb1"]}), disks) == {}


@pytest.mark.real_programs
def test_backups_are_found_after_the_loss_of_all_database_hosts(tmp_path: Path) -> None:
    disks, cluster = Disks(tmp_path), inventory({**HOSTS, "builders": ["lb1", "lb2"]})
    for at, builder in enumerate(["lb1", "lb2"]):
        disks.write(
            builder, f"{backup_hosts.DIRECTORY}/backup/{cluster.environment_name}/backup.info", "", at
        )
    assert backup_hosts.variables(cluster, disks) == {"kept_backup_hosts": ["lb2"]}
